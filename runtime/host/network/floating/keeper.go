package floating

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/floating/election"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// ProcessName is the name of the keeper, the process that holds addresses as a last resort while warren does not run.
const ProcessName = "floating"

// The keeper tells from the remaining lifetime of an address whether warren renews it. That also works with a warren
// that hangs.
const (
	adoptBelow     = 6 * time.Second
	keeperLifetime = 15 * time.Second // less than warren ever leaves
)

// Serve implements `warren floating INSTANCE`. It returns when the machine has no floating address left.
func Serve(self *daemon.Process, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("want the instance of a node, not %q", args)
	}
	if err := self.Ready(); err != nil {
		return err
	}
	label := netif.FloatingLabel + args[0]
	log := slog.New(slog.NewTextHandler(self, nil))
	var adopted sync.Map
	var elections sync.WaitGroup
	defer elections.Wait() // a handover removes the address before it tells the standby
	for wait := time.Second; delay.Sleep(context.Background(), wait); {
		assigned, err := listAssigned(label)
		if err != nil {
			log.Error("cannot list floating addresses; retrying", "err", err)
			wait = time.Second
			continue
		}
		if len(assigned) == 0 {
			break
		}
		wait = election.Lifetime - adoptBelow
		for _, a := range assigned {
			left := lifetimeOf(a) - adoptBelow
			wait = min(wait, max(left, time.Second))
			if left > 0 {
				continue
			}
			if _, running := adopted.LoadOrStore(addressOf(a), true); running {
				continue
			}
			elections.Go(func() {
				defer adopted.Delete(addressOf(a))
				if err := keep(a); err != nil {
					log.Error("cannot keep a floating address", "address", addressOf(a), "err", err)
				}
			})
		}
	}
	return nil
}

func listAssigned(label string) (assigned []netlink.Addr, err error) {
	all, err := netif.List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
	for _, a := range all {
		if a.Label == label {
			assigned = append(assigned, a)
		}
	}
	return assigned, err
}

func lifetimeOf(a netlink.Addr) time.Duration { return time.Duration(a.ValidLft) * time.Second }

// keep holds an address until another machine takes it, or warren is back. It never takes the address again.
func keep(a netlink.Addr) error {
	m, err := readMachine(a.Label)
	if err != nil {
		return err
	}
	link, err := netlink.LinkByIndex(a.LinkIndex)
	if err != nil {
		return err
	}
	on := uplink{index: a.LinkIndex, name: link.Attrs().Name}
	copy(on.mac[:], link.Attrs().HardwareAddr)
	conn, err := listenARP(on, addressOf(a))
	if err != nil {
		return err
	}
	defer conn.Close()
	k := &keeper{conn: conn, address: addressOf(a), label: a.Label}
	if !k.inCharge() {
		return k.err
	}
	e := election.New(k, on.mac, k.address, time.Now())
	e.SetLastResort(time.Now(), true)
	e.Adopt(time.Now())
	for e.Holding() && k.err == nil {
		if err := conn.SetReadDeadline(e.Due()); err != nil {
			return err
		}
		p, err := conn.receive()
		switch {
		case !k.inCharge():
			return k.err
		case errors.Is(err, os.ErrDeadlineExceeded):
			e.Tick(time.Now())
		case err != nil:
			return fmt.Errorf("receive ARP: %w", err)
		case !m.hasMAC(p.Peer):
			e.Receive(time.Now(), p)
		}
	}
	return k.err
}

// keeper is the link of the keeper's election for one address.
type keeper struct {
	conn    *arpConn
	address netip.Addr
	label   string
	err     error
}

// inCharge reports whether the address is still there, and warren has not renewed it.
func (k *keeper) inCharge() bool {
	var assigned []netlink.Addr
	assigned, k.err = listAssigned(k.label)
	for _, a := range assigned {
		if a.LinkIndex == k.conn.link.index && addressOf(a) == k.address {
			return lifetimeOf(a) <= keeperLifetime
		}
	}
	return false
}

// Send implements election.Link. The election allows for lost packets.
func (k *keeper) Send(p election.Packet) { _ = k.conn.send(p) }

// Hold implements election.Link.
func (k *keeper) Hold() {
	a := assignment(k.conn.link.index, k.address, k.label)
	a.ValidLft = int(keeperLifetime.Seconds())
	k.err = netlink.AddrReplace(nil, a)
}

// Release implements election.Link.
func (k *keeper) Release() { k.err = unassign(k.conn.link.index, k.address, k.label) }

// SuperviseKeeper has the keeper run whenever this machine holds an address, until ctx ends. onRunning gets its
// process ID.
func (a *Addresses) SuperviseKeeper(ctx context.Context, runDir, version string, onRunning func(pid int)) {
	program := daemon.Program{Name: ProcessName, RunDir: runDir, Args: []string{a.Instance},
		Env: []string{"GOMAXPROCS=1"}, Version: version, OnRunning: onRunning}
	for chans.Wait(ctx, a.renewed) {
		_, err := program.Ensure(ctx)
		if err == nil {
			err = daemon.Wait(ctx, runDir, ProcessName)
		}
		if err != nil && ctx.Err() == nil {
			a.Log.Error(err, "floating addresses will expire if warren stops; retrying")
		}
	}
}
