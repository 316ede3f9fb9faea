package network

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fsnotify/fsnotify"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/idle"
)

const (
	defaultResolvConf = "/etc/resolv.conf"
	// resolvedConf has the real servers where systemd-resolved puts only 127.0.0.53 into /etc/resolv.conf.
	resolvedConf = "/run/systemd/resolve/resolv.conf"
	noServers    = "# warren: this host's resolv.conf names no server that a task could reach\n"
)

// taskDNS writes the resolv.conf of the tasks, and tests whether they can reach the DNS server of this node. There are too many kinds of firewalls to
// find that out from their rules, so a task tries: the first one after each Configure, and each new one while it fails.
type taskDNS struct {
	config  Config
	path    string // of the tasks' resolv.conf
	onWrite atomic.Pointer[func(path string)]

	probing            sync.Mutex
	succeeded, blocked atomic.Bool
	stale              chan struct{} // wakes WatchDNS
}

func newTaskDNS(c Config) taskDNS {
	c.HostResolvConf = cmp.Or(c.HostResolvConf, defaultResolvConf)
	return taskDNS{config: c, path: filepath.Join(c.RunDir, "resolv.conf"), stale: make(chan struct{}, 1)}
}

// OnResolvConf calls f with the path of the tasks' resolv.conf now, and each time that it was written: some tasks have a file derived from it.
func (n *Network) OnResolvConf(f func(path string)) {
	n.dns.onWrite.Store(&f)
	f(n.dns.path)
}

// UpdateResolvConf writes the tasks' resolv.conf, after the host's servers or the state of the node's DNS server have changed.
func (n *Network) UpdateResolvConf() error {
	defer n.lock("/configure")()
	c := n.current.Load()
	if c == nil {
		return nil // Configure will
	}
	return n.dns.write(gateway(c.Subnet))
}

// resolvConfPoll is the time between two looks at the host's resolv.conf while it cannot be watched.
const resolvConfPoll = 2 * time.Second

// WatchResolvConf updates the tasks' resolv.conf whenever that of the host changes, until ctx ends. It polls while
// others have used up what inotify allows.
func (n *Network) WatchResolvConf(ctx context.Context) {
	var seen []byte
	for err := n.followResolvConf(ctx); err != nil; err = n.followResolvConf(ctx) {
		if seen == nil {
			n.config.Log.Error(err, "cannot watch the host's resolv.conf; polling it instead")
		}
		if now := hostResolvConf(n.dns.config.HostResolvConf); seen == nil || !bytes.Equal(now, seen) {
			seen = append([]byte{}, now...)
			n.refreshResolvConf()
		}
		if !idle.Wait(ctx, resolvConfPoll) {
			return
		}
	}
}

func (n *Network) refreshResolvConf() {
	if err := n.UpdateResolvConf(); err != nil {
		n.config.Log.Error(err, "cannot write the resolv.conf of tasks")
	}
}

// followResolvConf returns nil when ctx ends, and an error if it cannot watch.
func (n *Network) followResolvConf(ctx context.Context) error {
	events, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	defer events.Close()
	for ctx.Err() == nil {
		file := n.dns.config.HostResolvConf
		_ = events.Add(filepath.Dir(file))
		target, err := filepath.EvalSymlinks(file)
		if err != nil {
			target = file // it does not exist now
		}
		for _, place := range []string{filepath.Dir(target), target} { // the file itself may be a mount
			if err := events.Add(place); errors.Is(err, syscall.ENOSPC) {
				return err
			}
		}
		n.refreshResolvConf()
		for changed := false; !changed; {
			select {
			case e := <-events.Events:
				changed = e.Name == file || e.Name == target
			case <-events.Errors: //nolint:errcheck // events were lost
				changed = true
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}

// write names the node's own DNS server, or else the servers of the host. Never both: many programs ask all at once and take the first answer, and
// the host's servers do not know our services.
func (d *taskDNS) write(bridge netip.Addr) error {
	defer chans.Notify(d.stale)
	defer func() {
		if f := d.onWrite.Load(); f != nil {
			(*f)(d.path)
		}
	}()
	content := hostResolvConf(d.config.HostResolvConf)
	if d.config.StartDNS == nil {
		return writeInPlace(d.path, content)
	}
	err := d.config.StartDNS(bridge)
	if err == nil && d.blocked.Load() {
		err = errDNSBlocked
	}
	if err != nil {
		d.config.Log.Error(err, "tasks can resolve external names, but not the names of services", "address", bridge.String())
	} else {
		content = serviceResolvConf(bridge, content)
	}
	return writeInPlace(d.path, content)
}

// serviceResolvConf searches names among our services first, then in the domains of the host. The short timeout makes up for a lost packet.
func serviceResolvConf(bridge netip.Addr, host []byte) []byte {
	domains := []string{"warren"}
	for line := range strings.Lines(string(host)) {
		if fields := strings.Fields(line); len(fields) > 1 && (fields[0] == "search" || fields[0] == "domain") {
			domains = append(domains[:1], fields[1:]...) // the last line counts
		}
	}
	domains = slices.DeleteFunc(domains, func(d string) bool { return d == "." }) // systemd-resolved writes that for none
	return fmt.Appendf(nil, "nameserver %s\nsearch %s\noptions ndots:1 timeout:2 attempts:3\n", bridge, strings.Join(domains, " "))
}

// hostResolvConf returns the host's resolv.conf as tasks can use it.
func hostResolvConf(path string) []byte {
	raw, err := os.ReadFile(path)
	out, servers := taskResolvConf(raw)
	if servers > 0 || path != defaultResolvConf {
		return out
	}
	if err == nil {
		raw, err = os.ReadFile(resolvedConf)
	}
	if alt, n := taskResolvConf(raw); err == nil && n > 0 {
		return alt
	}
	return out
}

// HasNameserverIn reports whether this host uses a DNS server in a network.
func HasNameserverIn(network netip.Prefix) bool {
	return slices.ContainsFunc(nameservers(defaultResolvConf), network.Contains)
}

// nameservers returns the DNS servers of the host, except for those on its loopback.
func nameservers(path string) (all []netip.Addr) {
	for line := range strings.Lines(string(hostResolvConf(path))) {
		if text, ok := strings.CutPrefix(line, "nameserver "); ok {
			if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
				all = append(all, a)
			}
		}
	}
	return all
}

// taskResolvConf keeps the search and options lines, and the servers that a task can reach: it has a loopback of its own, and only IPv4.
func taskResolvConf(raw []byte) (out []byte, servers int) {
	var b bytes.Buffer
	for line := range strings.Lines(string(raw)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		switch fields[0] {
		case "nameserver":
			if a, err := netip.ParseAddr(fields[1]); err == nil && a.Is4() && !a.IsLoopback() && !a.IsUnspecified() {
				fmt.Fprintf(&b, "nameserver %s\n", a)
				servers++
			}
		case "search", "domain", "options":
			fmt.Fprintln(&b, strings.Join(fields, " "))
		}
	}
	if servers == 0 {
		b.WriteString(noServers)
	}
	return b.Bytes(), servers
}

// writeInPlace changes a file without replacing its inode, which running tasks have mounted.
func writeInPlace(path string, content []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(content); err != nil {
		return err
	}
	return f.Truncate(int64(len(content)))
}

var errDNSBlocked = errors.New("a firewall of this machine blocks the DNS queries of tasks: allow DNS, port 53, from " + Bridge +
	"; `warrenctl help networking` explains how to do this with firewalld")

const (
	probeTimeout  = 2 * time.Second
	probeAttempts = 3 // a busy machine may be slow to answer
	probeInterval = time.Second
)

// probe tests from the namespace of a task whether the DNS server at the bridge is reachable, unless that is known. It reports a change.
func (d *taskDNS) probe(path string, bridge netip.Addr) (changed bool) {
	if d.config.StartDNS == nil || d.succeeded.Load() || !d.probing.TryLock() {
		return false
	}
	defer d.probing.Unlock()
	defer chans.Notify(d.stale)
	err := errDNSBlocked
	for try := range probeAttempts {
		if try > 0 {
			time.Sleep(probeInterval) //nolint:forbidigo // between few attempts
		}
		if err = dialDNS(path, bridge); err == nil {
			break
		}
		if _, gone := os.Stat(path); gone != nil || d.config.StartDNS(bridge) != nil {
			return false // the task has ended, or no server runs
		}
	}
	d.succeeded.Store(err == nil)
	return d.blocked.Swap(err != nil) != (err != nil)
}

func dialDNS(path string, bridge netip.Addr) error {
	return netif.InNamespace(path, func() error {
		c, err := net.DialTimeout("tcp4", netip.AddrPortFrom(bridge, 53).String(), probeTimeout)
		if err == nil {
			_ = c.Close()
		}
		return err
	})
}
