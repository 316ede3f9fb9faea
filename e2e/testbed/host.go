package testbed

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

// Host is a simulated machine.
type Host struct {
	Name     string
	Address  netip.Prefix // of eth0
	NetNS    string       // path of its network namespace
	DataDir  string       // --data-dir; survives Reboot
	RunDir   string       // --run-dir; empty after Reboot
	Instance string       // what a node with this DataDir calls itself, for example in names of cgroups
	network  *Network
	router   *Router // that the host is behind, or nil
}

// AddHost makes a host. Its name has 1 to 8 lower-case letters and digits.
func (b *Network) AddHost(name string) (*Host, error) {
	address := netip.MustParseAddr(gatewayAddr).As4()
	address[3] = byte(firstHost + len(b.hosts))
	return b.addHost(name, nil, netip.PrefixFrom(netip.AddrFrom4(address), subnetBits))
}

func (b *Network) addHost(name string, behind *Router, address netip.Prefix) (*Host, error) {
	for _, h := range b.hosts {
		if h.Name == name {
			return nil, fmt.Errorf("make host %s: there is one", name)
		}
	}
	if !hostName.MatchString(name) || name == switchName || len(b.hosts) == maxHosts {
		return nil, fmt.Errorf("make host %q: bad name, or too many hosts", name)
	}
	h := newHost(b, name)
	h.Address, h.router = address, behind
	b.hosts = append(b.hosts, h)
	if err := errors.Join(os.MkdirAll(h.DataDir, 0o755), os.MkdirAll(h.RunDir, 0o755)); err != nil {
		return nil, err
	}
	if err := h.plug(); err != nil {
		return nil, fmt.Errorf("make host %s: %w", name, err)
	}
	return h, nil
}

func newHost(b *Network, name string) *Host {
	dir := filepath.Join(b.dir, name)
	h := &Host{Name: name, NetNS: b.nsPath(name), DataDir: filepath.Join(dir, "d"), RunDir: filepath.Join(dir, "r"), network: b}
	h.Instance = InstanceOf(h.DataDir)
	return h
}

// InstanceOf returns the name that a node with this data directory uses on its machine.
func InstanceOf(dataDir string) string {
	sum := sha256.Sum256([]byte(dataDir))
	return hex.EncodeToString(sum[:4])
}

// hub returns the other end of the host's cable: the namespace, the name of the bridge in it, and its address.
func (h *Host) hub() (ns, bridge, address string) {
	if h.router != nil {
		return h.router.NetNS, lanName, h.router.lanAddress(1).Addr().String()
	}
	return h.network.nsPath(switchName), switchName, gatewayAddr
}

// plug creates the host's network namespace and its cable to the switch or router.
func (h *Host) plug() error {
	inside, _, err := netif.OpenNamespace(h.NetNS)
	if err != nil {
		return err
	}
	defer inside.Close()
	hub, name, gateway := h.hub()
	sw, err := netif.NamespaceHandle(hub)
	if err != nil {
		return err
	}
	defer sw.Close()
	bridge, err := sw.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find bridge: %w", err)
	}
	ns, err := os.Open(h.NetNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MasterIndex, attrs.Flags = portName(h), bridge.Attrs().Index, net.FlagUp
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerNamespace = "eth0", netlink.NsFd(ns.Fd())
	if err := sw.LinkAdd(veth); err != nil {
		return fmt.Errorf("make cable: %w", err)
	}
	if err := errors.Join(bringUp(inside, "lo", netip.Prefix{}), bringUp(inside, "eth0", h.Address)); err != nil {
		return err
	}
	return inside.RouteAdd(&netlink.Route{Gw: netip.MustParseAddr(gateway).AsSlice()})
}

func portName(h *Host) string { return "port-" + h.Name }

// Command returns a program that runs in the host's network namespace, with its own PID. The variables WARREN_SERVER, WARREN_DATA_DIR and
// WARREN_RUN_DIR name the host's node, so commands need no flags for them.
func (h *Host) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + h.NetNS, "--", program}, args...)...)
	cmd.Env = append(os.Environ(), "WARREN_SERVER=unix://"+filepath.Join(h.RunDir, "warren.sock"), "WARREN_DATA_DIR="+h.DataDir, "WARREN_RUN_DIR="+h.RunDir)
	// All hosts share the real machine, which none of them may reboot.
	cmd.Env = append(cmd.Env, "WARREN_REBOOT_COMMAND=none", "WARREN_REBOOT_REQUIRED="+h.RebootRequired())
	cmd.WaitDelay = 5 * time.Second // a shim that inherited the output must not block Wait
	return cmd
}

// Do runs f on a thread in the host's network namespace: sockets that f opens belong to the host.
func (h *Host) Do(f func() error) error { return netif.InNamespace(h.NetNS, f) }

// Dial connects from the host.
func (h *Host) Dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = h.Do(func() (err error) { c, err = new(net.Dialer).DialContext(ctx, network, address); return err })
	return c, err
}

// Cut disconnects the host's cable until Heal. Processes keep running.
func (h *Host) Cut() error { return setPort(h, false) }

// Heal undoes Cut, DropOutgoing and DropIncoming.
func (h *Host) Heal() error { return errors.Join(setPort(h, true), h.dropNothing()) }

func setPort(h *Host, up bool) error {
	change := (*netlink.Handle).LinkSetDown
	if up {
		change = (*netlink.Handle).LinkSetUp
	}
	return changePort(h, change)
}

// changePort calls f with the other end of the host's cable.
func changePort(h *Host, f func(*netlink.Handle, netlink.Link) error) error {
	hub, _, _ := h.hub()
	sw, err := netif.NamespaceHandle(hub)
	if err != nil {
		return err
	}
	defer sw.Close()
	l, err := sw.LinkByName(portName(h))
	if err != nil {
		return fmt.Errorf("find port of %s: %w", h.Name, err)
	}
	return f(sw, l)
}

// RebootRequired returns the file that stands for /run/reboot-required on this host.
func (h *Host) RebootRequired() string { return filepath.Join(h.RunDir, "reboot-required") }

// Reboot turns the power off and on. It kills every process and removes what a kernel keeps in memory: namespaces, links, rules, mounts,
// cgroups, and the run directory. The data directory stays. All faults but ChangeAddress are undone. The caller starts the node again.
func (h *Host) Reboot() error {
	if err := h.powerOff(); err != nil {
		return fmt.Errorf("reboot %s: %w", h.Name, err)
	}
	if err := os.Mkdir(h.RunDir, 0o755); err != nil {
		return fmt.Errorf("reboot %s: %w", h.Name, err)
	}
	return h.plug()
}

// remove deletes the host.
func (h *Host) remove() error {
	if err := h.powerOff(); err != nil {
		return fmt.Errorf("remove host %s: %w", h.Name, err)
	}
	return os.RemoveAll(filepath.Dir(h.DataDir))
}

// powerOff ends warren first: all ends at once when the power goes, and warren sees nothing of it.
func (h *Host) powerOff() error {
	if err := (&Disk{h}).Thaw(); err != nil { // nothing that waits for the disk can be killed
		return err
	}
	errs := []error{h.Kill(Warren), h.Kill(), unmountBelow(h.DataDir), unmountBelow(h.RunDir), removeCgroups(h.Instance), removeSockets(h.Instance), h.dropNothing(), h.unplug(), netif.RemoveNamespace(h.NetNS)}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return os.RemoveAll(h.RunDir)
}

// unplug removes the cable at once; the kernel would take its time after the namespace is gone.
func (h *Host) unplug() error {
	if hub, _, _ := h.hub(); !netif.IsNamespace(hub) {
		return nil
	}
	err := changePort(h, (*netlink.Handle).LinkDel)
	if errors.As(err, &netlink.LinkNotFoundError{}) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}
