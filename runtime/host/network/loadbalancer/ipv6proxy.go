package loadbalancer

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
)

const (
	// maxIPv6Clients limits the TCP connections of all ports together, and likewise their UDP flows.
	maxIPv6Clients = 4096
	dialTimeout    = 3 * time.Second
	dialAttempts   = 3
	errorPause     = 100 * time.Millisecond
)

// ipv6Proxy passes IPv6 clients of published ports on to the IPv4 addresses of tasks. Packet rules cannot do that.
type ipv6Proxy struct {
	ctx                context.Context
	ports              map[frontend]*ipv6Port
	connections, flows quota
}

// quota has an element for each client.
type quota chan struct{}

func (q quota) take() bool {
	select {
	case q <- struct{}{}:
		return true
	default:
		return false
	}
}

func (q quota) release() { <-q }

// ipv6Port is one published port.
type ipv6Port struct {
	socket  io.Closer
	targets atomic.Pointer[targets]
}

// targets is a pool with its slots.
type targets struct {
	pool
	slots []backend
}

func (t *targets) pick(client netip.Addr) backend {
	if t.sticky {
		return t.slots[crc32.ChecksumIEEE(client.AsSlice())%uint32(len(t.slots))]
	}
	return t.backends[rand.IntN(len(t.backends))]
}

func (t backend) addrPort() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4(t.address), t.port)
}

// setAll opens, updates and closes ports. TCP connections stay with their tasks.
func (p *ipv6Proxy) setAll(all []portConfig) (failures []portFailure) {
	gone := maps.Clone(p.ports)
	for _, c := range all {
		delete(gone, c.frontend())
		err := p.set(c.frontend(), c.pool())
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
			failures = append(failures, portFailure{c.portID, errors.Is(err, unix.EADDRINUSE), err.Error()})
		}
	}
	for f, port := range gone {
		delete(p.ports, f)
		_ = port.socket.Close()
	}
	return failures
}

func (p *ipv6Proxy) set(f frontend, w pool) error {
	port, isOpen := p.ports[f]
	if isOpen && port.targets.Load().equal(w) {
		return nil
	}
	if !isOpen {
		port = &ipv6Port{}
	}
	port.targets.Store(&targets{w, w.assignSlots()})
	if isOpen {
		return nil
	}
	listen := p.listenTCP
	if f.protocol == unix.IPPROTO_UDP {
		listen = p.listenUDP
	}
	if err := listen(port, int(f.port)); err != nil {
		return err
	}
	p.ports[f] = port
	return nil
}

func (p *ipv6Proxy) listenTCP(port *ipv6Port, number int) error {
	l, err := net.ListenTCP("tcp6", &net.TCPAddr{Port: number})
	if err != nil {
		return err
	}
	port.socket = l
	go func() {
		for {
			client, err := l.AcceptTCP()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				delay.Sleep(p.ctx, errorPause)
			case p.connections.take():
				go p.serveTCP(client, port.targets.Load())
			default:
				abort(client)
			}
		}
	}()
	return nil
}

func (p *ipv6Proxy) serveTCP(client *net.TCPConn, to *targets) {
	defer p.connections.release()
	defer client.Close()
	from, _ := client.RemoteAddr().(*net.TCPAddr)
	task, err := to.dial(p.ctx, from.AddrPort().Addr())
	if err != nil {
		abort(client)
		return
	}
	defer task.Close()
	for _, c := range []*net.TCPConn{client, task} {
		_ = c.SetLinger(0) // the kernel aborts them if this process ends, even by kill -9
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		copyStream(task, client)
	}()
	copyStream(client, task)
	<-sent
	for _, c := range []*net.TCPConn{client, task} {
		_ = c.SetLinger(-1) // what is queued has to arrive
	}
}

// dial tries further tasks if the first does not answer: the client's connection is accepted, so it will not retry.
func (t *targets) dial(ctx context.Context, client netip.Addr) (task *net.TCPConn, err error) {
	dialer := dialerFor(client)
	first := slices.Index(t.backends, t.pick(client))
	for i := range min(dialAttempts, len(t.backends)) {
		next := t.backends[(first+i)%len(t.backends)]
		if task, err = dialer.DialTCP(ctx, "tcp4", netip.AddrPort{}, next.addrPort()); err == nil {
			break
		}
	}
	return task, err
}

// copyStream copies one direction, and passes on how it has ended.
func copyStream(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		abort(to, from)
		return
	}
	_ = to.CloseWrite()
}

// abort resets connections, so that their peers do not take a part of the data for the whole.
func abort(all ...*net.TCPConn) {
	for _, c := range all {
		_ = c.SetLinger(0)
		_ = c.Close()
	}
}
