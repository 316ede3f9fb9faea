package loadbalancer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/delay"
)

// ProcessName is the name of the process that serves published ports on IPv6.
const ProcessName = "ipv6"

// exchangeTimeout limits how long a stalled proxy holds up a change of services.
const exchangeTimeout = 3 * time.Second

// On each connection to the process, warren sends all ports, and gets back those that could not be opened.
type (
	portID struct {
		Protocol byte
		Port     uint16
	}
	portConfig struct {
		portID
		Sticky   bool
		Backends []netip.AddrPort
	}
	portFailure struct {
		portID
		InUse bool
		Cause string
	}
)

func (p portID) frontend() frontend { return frontend{protocol: p.Protocol, port: p.Port} }

func (c portConfig) pool() pool {
	w := pool{sticky: c.Sticky}
	for _, at := range c.Backends {
		w.backends = append(w.backends, backend{at.Addr().As4(), at.Port()})
	}
	return w
}

// sendPorts returns when the process sends new clients to these pools only.
func sendPorts(ctx context.Context, runDir string, ports map[frontend]pool) (failures []portFailure, err error) {
	all := make([]portConfig, 0, len(ports))
	for f, w := range ports {
		port := portConfig{portID: portID{f.protocol, f.port}, Sticky: w.sticky}
		for _, t := range w.backends {
			port.Backends = append(port.Backends, t.addrPort())
		}
		all = append(all, port)
	}
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", daemon.SocketPath(runDir, ProcessName))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := errors.Join(c.SetDeadline(time.Now().Add(exchangeTimeout)), json.NewEncoder(c).Encode(all)); err != nil {
		return nil, err
	}
	err = json.NewDecoder(c).Decode(&failures)
	return failures, err
}

// Serve implements `warren ipv6 RUNDIR`.
func Serve(self *daemon.Process, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("want a run directory, not %q", args)
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	path := daemon.SocketPath(args[0], ProcessName)
	_ = os.Remove(path) // of a process that was killed
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	if err := self.Ready(); err != nil {
		return err
	}
	p := &ipv6Proxy{
		ctx: ctx, ports: map[frontend]*ipv6Port{},
		connections: make(quota, maxIPv6Clients), flows: make(quota, maxIPv6Clients),
	}
	for {
		err := p.acceptPorts(l)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the listener was closed
		}
		if err != nil {
			_, _ = fmt.Fprintln(self, "cannot receive ports:", err)
			delay.Sleep(ctx, errorPause)
		}
	}
}

// acceptPorts serves one connection. Taking them in turn keeps an older list from replacing a newer one.
func (p *ipv6Proxy) acceptPorts(l net.Listener) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	defer c.Close()
	var all []portConfig
	if err := json.NewDecoder(c).Decode(&all); err != nil {
		return err
	}
	return json.NewEncoder(c).Encode(p.setAll(all))
}
