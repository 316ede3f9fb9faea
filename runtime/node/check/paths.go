package check

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/dial"
)

// timeout limits each wait for an answer. A mesh changes to the relay in less.
const timeout = 8 * time.Second

// runningNode is what the node on this machine has told.
type runningNode struct {
	dir      string
	info     rpc.Info
	cluster  *v1.Cluster // nil while it has no store
	problems []string    // in its status
	subnet   netip.Prefix
	ingress  [2]int // its ports
	vips     []*v1.VIP
	closed   []v1.Blockage // status.firewalled
	others   []*v1.Node    // a worker shows none
}

// withNode calls f with a connection to the node that has a run directory.
func withNode(ctx context.Context, dir string, f func(context.Context, *client.Store) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := client.Dial("unix://"+filepath.Join(dir, server.SocketName), client.Options{})
	if err != nil {
		return err
	}
	defer s.Close()
	return f(ctx, s)
}

func askNode(ctx context.Context, dir string) (*runningNode, error) {
	n := &runningNode{dir: dir}
	err := withNode(ctx, dir, func(ctx context.Context, s *client.Store) (err error) {
		if n.info, err = s.Info(ctx); err != nil {
			return err
		}
		all, _, _ := s.List(ctx) // its readiness says why that fails
		for _, o := range all {
			switch o := o.(type) {
			case *v1.Cluster:
				n.cluster = o
			case *v1.VIP:
				n.vips = append(n.vips, o)
			case *v1.Node:
				if o.Metadata.Name != n.info.Node {
					n.others = append(n.others, o)
				} else {
					n.subnet, _ = netip.ParsePrefix(o.Status.Subnet)
					n.ingress = host.IngressPortsOf(o)
					n.problems, n.closed = o.Status.Problems, o.Status.Firewalled
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// inParallel returns the results of f for all items.
func inParallel[T, R any](all []T, f func(T) R) []R {
	out := make([]R, len(all))
	var work sync.WaitGroup
	for i, item := range all {
		work.Go(func() { out[i] = f(item) })
	}
	work.Wait()
	return out
}

// managers connects to each manager, and returns how far their clocks are ahead.
func (e *examination) managers(ctx context.Context) (out []Finding, ahead map[string]time.Duration) {
	all := slices.Concat([]string{e.Manager}, e.Managers, e.identity.Managers)
	all = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(address string) bool { return address == "" })
	ahead = map[string]time.Duration{}
	answers := inParallel(all, func(address string) greeting { return greet(ctx, address) })
	none := !slices.ContainsFunc(answers, func(g greeting) bool { return g.err == nil })
	for i, g := range answers {
		address, remedy := all[i], "warren check   # on the manager; if that finds nothing, allow this TCP port in the network between them"
		switch {
		case g.err == nil:
			out, ahead[address] = append(out, ok("%s answers", address)), g.ahead
			continue
		case errors.Is(g.err, errNoManager):
			remedy = "check the address and the port; a proxy must pass TLS on unchanged"
		case errors.Is(g.err, syscall.ECONNREFUSED):
			remedy = "check the port, and that the manager runs with --listen"
		case errors.As(g.err, new(*net.DNSError)):
			remedy = "check the name, or use the address of the manager"
		}
		out = append(out, warning("%s: %v", address, g.err).try("%s", remedy).failedIf(none || address == e.Manager))
	}
	if e.identity.Cluster == "" {
		return or(out, skipped("to test the connection to a manager: warren check HOST:PORT")), ahead
	}
	return or(out, skipped("the node knows of no other nodes")), ahead
}

// greeting is the answer of a manager.
type greeting struct {
	ahead time.Duration // its clock
	err   error
}

var errNoManager = errors.New("something other than a manager answers")

// greet asks a manager for the time, on the way that a node takes. It cannot verify who answers, and sends nothing that would need that.
func greet(ctx context.Context, address string) greeting {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := dial.FromEnvironment().Dial(ctx, address)
	if err != nil {
		return greeting{err: err}
	}
	defer conn.Close()
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://manager/healthz", nil)
	if err != nil {
		return greeting{err: err}
	}
	answer, err := transport.RoundTrip(request)
	if ctx.Err() != nil {
		return greeting{err: errors.New("it accepts the connection but does not answer")}
	} else if err != nil {
		return greeting{err: errNoManager}
	}
	defer answer.Body.Close()
	there, err := http.ParseTime(answer.Header.Get("Date"))
	if roles := answer.TLS.PeerCertificates[0].Subject.Organization; err != nil || !slices.Contains(roles, v1.RolePrefix+string(v1.RoleManager)) {
		return greeting{err: errNoManager}
	}
	return greeting{ahead: time.Until(there)}
}

// peers connects to each other node, through the tunnels, at the port for images. That also makes the node judge its paths.
func (e *examination) peers(ctx context.Context) []Finding {
	n := e.running
	if n == nil || n.cluster == nil {
		return []Finding{skipped("UDP to other nodes can only be tested while this one runs in their cluster")}
	}
	addresses := e.meshAddresses()
	if len(addresses) == 0 {
		return []Finding{skipped("the node has no tunnels")}
	}
	unanswered := slices.DeleteFunc(inParallel(addresses, func(a netip.Addr) string {
		c, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", netip.AddrPortFrom(a, host.ImagePort).String())
		if err != nil {
			return a.String()
		}
		_ = c.Close()
		return ""
	}), func(address string) bool { return address == "" })
	var usage host.Usage
	if err := withNode(ctx, n.dir, func(ctx context.Context, s *client.Store) (err error) {
		usage, err = s.Host.Usage(ctx)
		return err
	}); err != nil {
		return []Finding{warning("the node does not report its paths: %v", err).try("warrenctl why node/%s", n.info.Node)}
	}
	return e.judgePeers(usage.Peers, unanswered)
}

// meshAddresses returns the addresses of the other nodes. They are read from the tunnels, since a worker shows no other Node.
func (e *examination) meshAddresses() (out []netip.Addr) {
	c, err := wgctrl.New()
	if err != nil {
		return nil
	}
	defer c.Close()
	device, err := c.Device(e.tunnel())
	if err != nil {
		return nil
	}
	for _, p := range device.Peers {
		for _, allowed := range p.AllowedIPs {
			if network := netif.Prefix(&allowed); network.IsSingleIP() {
				out = append(out, network.Addr())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// judgePeers explains the addresses at which no node has answered.
func (e *examination) judgePeers(peers []host.PeerState, unanswered []string) (out []Finding) {
	var silent, relayed []string
	ready := false // one of the silent is
	for _, p := range peers {
		if len(unanswered) > 0 && (p.Silent || p.Handshake.IsZero()) {
			silent = append(silent, p.Name)
			ready = ready || slices.ContainsFunc(e.running.others, func(o *v1.Node) bool { return o.Metadata.Name == p.Name && o.Status.State == v1.NodeReady })
		} else if p.Relayed {
			relayed = append(relayed, p.Name)
		}
	}
	if len(silent) > 0 {
		message := "no UDP gets through to " + strings.Join(silent, ", ")
		if !ready {
			message += ", or nothing runs there"
		}
		out = append(out, warning("%s", message).failedIf(ready || e.identity.IsWorker() && len(silent) == len(peers)).
			try("warren check   # there, too; if it finds no rule, allow UDP ports %d and %d in the network between them", e.MeshPort, e.MeshPort+1))
	}
	if len(unanswered) > len(silent) {
		out = append(out, warning("no images can come from %s: TCP port %d does not answer inside the tunnel", strings.Join(unanswered, ", "), host.ImagePort).
			try("warren check   # there; the node with the subnet 10.0.N.0/24 has the address 10.0.0.N"))
	}
	if len(relayed) > 0 {
		out = append(out, ok("reached through a manager, since there is no direct path: %s", strings.Join(relayed, ", ")))
	}
	return or(out, ok("all other nodes answer through the tunnels"))
}
