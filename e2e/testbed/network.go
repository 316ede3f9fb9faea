// Package testbed makes hosts on this machine: network namespaces with their own address, data and run directory, joined by a switch.
// Real nodes run in them as ordinary processes. Everything else is shared: kernel, CPU, disk, cgroup tree, /etc, mount table.
//
//	n := testbed.New(t)               // skips without root, or fails where CI=true; cleans up when the test ends
//	h, err := n.AddHost("a")          // 198.51.100.11 in namespace wh-RAND-a, directories below /tmp/w-RAND/a
//	h.Command(ctx, warren, "run").Start()
//	h.Kill(testbed.Warren)            // kill -9 of some kinds of processes, or of all
//	h.Orphans(t, "web-1-1")           // what is left on the machine and belongs to none of these tasks
//	h.Reboot()                        // power off and on: only the data directory is left
//	h.Cut(), h.DropOutgoing()         // disconnected, both ways or one way, until h.Heal()
//	h.ChangeAddress(), h.Pause(testbed.Warren)
//	n.AddRouter("r", testbed.Symmetric) // with hosts behind it: r.AddHost("x")
//
// A test that dies without cleaning up leaves its network behind; the next one on the machine removes it.
package testbed

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	dirPrefix      = "/tmp/w-"        // of a network's directory
	nsPrefix       = "/run/netns/wh-" // of its namespaces, where `ip netns` finds them
	switchName     = "switch"         // the switch's namespace, and the bridge in it
	lockName       = "lock"           // held while the process that made the network lives
	subnetBits     = 24               // of the network between the hosts
	firstHost      = 11               // last byte of the first host's address
	gatewayAddr    = "198.51.100.1"   // the switch's own address and the hosts' default route; nothing is behind it
	lastNewAddress = 255              // changed addresses are below, the first at the top
	maxHosts       = 200 - firstHost
)

var hostName = regexp.MustCompile(`^[a-z][a-z0-9]{0,7}$`) // short, because paths of unix sockets and names of links are

// Network is a switch with hosts. Its methods are for one goroutine; those of different hosts may run concurrently.
type Network struct {
	ID           string // is part of every name of the network
	dir          string
	lock         *os.File
	hosts        []*Host
	newAddresses int // the number of changed addresses

	routers int
}

// New makes a network that is removed when the test ends.
func New(t testing.TB) *Network {
	t.Helper()
	if os.Geteuid() != 0 {
		if os.Getenv("CI") == "true" {
			t.Fatal("needs root to make network namespaces")
		}
		t.Skip("needs root to make network namespaces")
	}
	b, err := Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Errorf("clean up the test bench: %v", err)
		}
	})
	return b
}

// Open makes a network that the caller closes. It first removes the networks of dead processes.
func Open() (*Network, error) {
	if err := removeStale(); err != nil {
		return nil, fmt.Errorf("remove old test benches: %w", err)
	}
	b := &Network{ID: randomID()}
	if err := b.makeDir(); err != nil {
		return nil, fmt.Errorf("make test bench: %w", err)
	}
	if err := b.makeSwitch(); err != nil {
		return nil, fmt.Errorf("make test bench: %w", errors.Join(err, b.Close()))
	}
	return b, nil
}

// Close ends all processes of all hosts and removes every trace of the network. It may be called twice.
func (b *Network) Close() error {
	if b.lock == nil {
		return nil
	}
	var errs []error
	for _, h := range b.hosts {
		errs = append(errs, h.remove())
	}
	errs = append(errs, netif.RemoveNamespace(b.nsPath(switchName)))
	if err := errors.Join(errs...); err != nil {
		return err // the directory stays for another attempt
	}
	if err := os.RemoveAll(b.dir); err != nil {
		return err
	}
	err := b.lock.Close()
	b.lock = nil
	return err
}

// makeDir renames the directory to its final name once the lock is held, so nobody takes it for a dead one.
func (b *Network) makeDir() error {
	tmp, err := os.MkdirTemp("/tmp", ".w-new-")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(tmp, lockName), nil, 0o600); err != nil {
		return err
	}
	if b.lock, err = lockDir(tmp); err != nil {
		return err
	}
	b.dir = dirPrefix + b.ID
	return errors.Join(os.Chmod(tmp, 0o755), os.Rename(tmp, b.dir))
}

// lockDir locks a network's directory. It fails with EWOULDBLOCK while the network's process lives, and with ErrNotExist if dir is no
// network.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (b *Network) makeSwitch() error {
	if err := os.MkdirAll(filepath.Dir(nsPrefix), 0o755); err != nil {
		return err
	}
	ns, _, err := netif.OpenNamespace(b.nsPath(switchName))
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = switchName
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	if err := ns.LinkAdd(bridge); err != nil {
		return fmt.Errorf("make bridge: %w", err)
	}
	return bringUp(ns, switchName, netip.PrefixFrom(netip.MustParseAddr(gatewayAddr), subnetBits))
}

func (b *Network) nsPath(name string) string { return nsPrefix + b.ID + "-" + name }

// bringUp assigns a valid address to a link and turns it on.
func bringUp(ns *netlink.Handle, name string, address netip.Prefix) error {
	l, err := ns.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	if address.IsValid() {
		a, err := netlink.ParseAddr(address.String())
		if err != nil {
			return err
		}
		if err := ns.AddrAdd(l, a); err != nil {
			return fmt.Errorf("add %s to %s: %w", address, name, err)
		}
	}
	return ns.LinkSetUp(l)
}

func randomID() string {
	var b [3]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
