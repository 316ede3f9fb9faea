// Package network gives every task its own network namespace, a veth on the node's bridge and an address of the node's subnet.
//
// Attachments have no state file: Open reads what exists on the machine. Every step can be repeated, so that after
// kill -9 at any point Attach completes and Detach removes what is half done. Everything happens in the network
// namespace of the process; two nodes on one machine need two of them.
package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
	"github.com/moby/locker"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/lan"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
)

var _ host.Network = (*Network)(nil)

// Config configures the network of a node.
type Config struct {
	RunDir   string // namespaces are mounted below RunDir/netns; the tasks' resolv.conf is RunDir/resolv.conf
	Instance string // distinguishes this node's links from those of another node
	Log      logr.Logger
	// HostResolvConf is the source of the tasks' resolv.conf; "" means /etc/resolv.conf.
	HostResolvConf string
	// StartDNS gets the address of the bridge, and returns nil if a DNS server answers there from now on: then tasks use only that one. If it
	// fails or is nil, they use the servers of the host.
	StartDNS func(at netip.Addr) error
	// ConfineDNS tells that server whether the task at an address is internal. It may be nil.
	ConfineDNS func(task netip.Addr, internal bool) error
	// IPv6Outbound lets tasks reach IPv6 hosts, once the machine has such an address.
	IPv6Outbound bool
	// ReportIPv6 gets the error for which tasks lack outbound IPv6, or nil, after each attempt. It may be nil.
	ReportIPv6 func(error)
	// DirectAccess lets other machines connect to the addresses of tasks.
	DirectAccess bool
}

// Network is the task network of one node. It is safe for concurrent use.
type Network struct {
	config      Config
	links       *netlink.Handle // for quick requests; a slow one uses a handle of its own
	addresses   *addresses
	locks       *locker.Locker // one Attach or Detach per id at a time
	current     atomic.Pointer[host.NetworkConfig]
	configError atomic.Pointer[error] // of the last Configure, if it failed
	configured  chan struct{}         // closed by the first Configure
	firstTry    sync.Once
	dns         taskDNS
	lan         lan.Links
	attached    attachments
	fences      fences
	hasIPv6     atomic.Bool  // tasks get an IPv6 address
	ipv6Enabled chans.Signal // by SetIPv6Outbound
	sendMTU     atomic.Int32 // of the routes of tasks

	wanted   atomic.Pointer[host.NetworkConfig] // even if it was refused
	overlaps atomic.Pointer[[]v1.Overlap]
	stale    chan struct{} // see lookAgain

	// Guarded by the lock of the configuration.
	vips             map[string]string // by service; nil before SetServices
	routed           *machine          // for which the routes to them were set; nil if they were not
	hasRules         bool              // the routing rules are set
	markedOpen       bool              // connections that are older than the packet rules are marked
	outsidersFailure string            // as it was last logged
	reentryFailure   string
	ipv6Failure      string // likewise
	segmentsFailure  string // likewise
	finsFailure      string // likewise
}

// Open reads the attachments that exist on the machine. It changes nothing, but removes links of ours that belong to no id.
func Open(c Config) (*Network, error) {
	if c.Log.GetSink() == nil {
		c.Log = logr.Discard()
	}
	n := &Network{config: c, addresses: newAddresses(), locks: locker.New(), configured: make(chan struct{}), dns: newTaskDNS(c)}
	n.stale, n.fences.rules.RunDir = make(chan struct{}, 1), c.RunDir
	if err := os.MkdirAll(n.netnsDir(), 0o711); err != nil {
		return nil, fmt.Errorf("open network: %w", err)
	}
	links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open network: netlink: %w", err)
	}
	n.links = links
	if err := n.recover(); err != nil {
		links.Close()
		return nil, fmt.Errorf("open network: %w", err)
	}
	return n, nil
}

// Current returns the present configuration, and false before the first Configure.
func (n *Network) Current() (host.NetworkConfig, bool) {
	if c := n.current.Load(); c != nil {
		return *c, true
	}
	return host.NetworkConfig{}, false
}

// Configured implements host.Network.
func (n *Network) Configured() <-chan struct{} { return n.configured }

// Close closes the connection to the kernel. Attachments stay.
func (n *Network) Close() {
	n.lan.Close()
	n.links.Close()
}

// recover reads the addresses in use, and removes links that were created but not yet named when an earlier process was killed.
func (n *Network) recover() error {
	ids, err := n.namespaces()
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, id := range ids {
		known[n.linkName(id)] = true
		p, err := readAddress(n.netnsPath(id))
		if err != nil {
			n.config.Log.Error(err, "cannot read an attachment", "id", id)
		} else if p.IsValid() && !n.addresses.adopt(id, p) {
			n.config.Log.Info("two attachments have the same address", "id", id, "address", p.String())
		}
	}
	links, err := netif.List(n.links.LinkList)
	if err != nil {
		return err
	}
	for _, l := range links {
		if isOurs(l) && l.Attrs().Alias == "" && !known[l.Attrs().Name] {
			if err := deleteLink(l); err != nil {
				return err
			}
			n.config.Log.Info("removed a link without a task", "link", l.Attrs().Name)
		}
	}
	return nil
}

// List implements host.Network.
func (n *Network) List(context.Context) ([]string, error) {
	ids, err := n.namespaces()
	if err != nil {
		return nil, fmt.Errorf("list attachments: %w", err)
	}
	links, err := netif.List(n.links.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list attachments: %w", err)
	}
	for _, l := range links {
		if instance, id, ok := parseAlias(l.Attrs().Alias); ok && isOurs(l) && instance == n.config.Instance {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// HostNetwork implements host.Network. Other tasks and other nodes reach tasks in the host's network at the address of the bridge.
func (n *Network) HostNetwork(context.Context) (host.Attachment, error) {
	c, ok := n.Current()
	if !ok {
		return host.Attachment{}, fmt.Errorf("use the host's network: it is not configured: %w", host.ErrNotReady)
	}
	bridge := gateway(c.Subnet)
	return host.Attachment{Address: netip.PrefixFrom(bridge, c.Subnet.Bits()), Gateway: bridge, ResolvConf: n.dns.path}, nil
}

// lock waits until no other operation on key is in progress.
func (n *Network) lock(key string) (unlock func()) {
	n.locks.Lock(key)
	return func() { _ = n.locks.Unlock(key) } // fails only if it is not locked
}

// namespaces returns the ids that have a file in the netns directory, mounted or not.
func (n *Network) namespaces() ([]string, error) {
	entries, err := os.ReadDir(n.netnsDir())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, e := range entries {
		if checkID(e.Name()) == nil {
			ids = append(ids, e.Name())
		}
	}
	return ids, nil
}

// readAddress returns the address of the task in a namespace, if it has one.
func readAddress(path string) (netip.Prefix, error) {
	if !netif.IsNamespace(path) {
		return netip.Prefix{}, nil
	}
	h, err := netif.NamespaceHandle(path)
	if err != nil {
		return netip.Prefix{}, err
	}
	defer h.Close()
	l, err := netif.FindLink(h, taskLink)
	if err != nil || l == nil {
		return netip.Prefix{}, err
	}
	addrs, err := netif.Addresses(h, l)
	if err != nil || len(addrs) == 0 {
		return netip.Prefix{}, err
	}
	return netif.Prefix(addrs[0].IPNet), nil
}

// deleteLink uses a connection of its own: the kernel takes tens of milliseconds to answer, and blocks the connection meanwhile.
func deleteLink(l netlink.Link) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := netif.IgnoreGone(h.LinkDel(l)); err != nil {
		return fmt.Errorf("delete link %s: %w", l.Attrs().Name, err)
	}
	return nil
}

func (n *Network) netnsDir() string           { return filepath.Join(n.config.RunDir, "netns") }
func (n *Network) netnsPath(id string) string { return filepath.Join(n.netnsDir(), id) }
func (n *Network) linkName(id string) string  { return linkName(n.config.Instance, id) }
