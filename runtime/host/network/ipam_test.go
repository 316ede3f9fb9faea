package network

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
)

// node has a subnet of 20 addresses, and is its own disk.
type node struct {
	*AddressPool
	claims  []host.AddressClaim
	saved   []byte
	saves   int
	diskErr error
}

func (n *node) Load() map[string][]byte { return map[string][]byte{poolRecordName: n.saved} }

func (n *node) Save(_ string, data []byte) error {
	if n.diskErr == nil {
		n.saved = data
		n.saves++
	}
	return n.diskErr
}

func address(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 1, byte(i)}) }

// runTask starts and removes a task, and returns the address that it had.
func (n *node) runTask(replica host.Replica) netip.Addr {
	var free []netip.Addr
	for i := range 20 {
		free = append(free, address(i))
	}
	claim := host.AddressClaim{Task: "task", Replica: replica}
	n.SetClaims(append(slices.Clip(n.claims), claim))
	claim.Address, _ = n.Choose(claim.Task, free)
	claim.Attached = true
	n.SetClaims(append(slices.Clip(n.claims), claim))
	n.SetClaims(n.claims)
	return claim.Address
}

func TestChurnTakesNoReservationAndWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{AddressPool: NewAddressPool(), diskErr: syscall.EROFS}
		go n.Persist(t.Context(), n, logr.Discard())
		db, web := n.runTask("db/1"), n.runTask("web/1")
		time.Sleep(2 * saveDelay)
		synctest.Wait()
		n.mu.Lock()
		n.diskErr = nil
		n.mu.Unlock()
		for range 300 {
			if got := n.runTask(""); got == db || got == web {
				t.Fatalf("a job got the reserved address %s", got)
			}
			if got := n.runTask("web/1"); got != web {
				t.Fatalf("web got %s, want %s", got, web)
			}
			time.Sleep(time.Minute)
		}
		synctest.Wait()
		if n.saves != 1 {
			t.Errorf("%d writes, want 1", n.saves)
		}
		rebooted := &node{AddressPool: OpenAddressPool(n, logr.Discard())}
		if got := rebooted.runTask("new/1"); got == db || got == web {
			t.Errorf("after a reboot, another service got the reserved address %s", got)
		}
	})
}

func TestExhaustionTakesOldestReservation(t *testing.T) {
	n := &node{AddressPool: NewAddressPool(), claims: []host.AddressClaim{{Task: "waiting", Replica: "db/1", Address: address(0)}}}
	const reservable = 20 - minUnreserved
	for i := range 50 {
		if got, want := n.runTask(host.ReplicaOf(fmt.Sprint(i), 1)), address(1+i%reservable); got != want {
			t.Fatalf("service %d got %s, want %s", i, got, want)
		}
	}
}

func TestClaimsNeedNoFile(t *testing.T) {
	for _, saved := range []string{"", "null", `{"10.0.1`, `{"10.9.9.9": {"replica": "db/1"}}`} {
		p := OpenAddressPool(&node{saved: []byte(saved)}, logr.Discard())
		p.SetClaims([]host.AddressClaim{
			{Task: "db", Replica: "db/1", Address: netip.MustParseAddr("10.9.9.9")}, // of an earlier subnet
			{Task: "web", Replica: "web/1", Address: address(1)},
		})
		for task, want := range map[string]netip.Addr{"web": address(1), "db": address(2)} {
			if got, _ := p.Choose(task, []netip.Addr{address(1), address(2)}); got != want {
				t.Errorf("with file %q, %s got %s, want %s", saved, task, got, want)
			}
		}
	}
}
