package loadbalancer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
)

// A UDP flow is forgotten after this much silence, as by conntrack: early if its client has sent only one datagram.
const queryTimeout, streamTimeout = 30 * time.Second, 2 * time.Minute

type datagram [1 << 16]byte

var datagrams = sync.Pool{New: func() any { return new(datagram) }}

// udpClient identifies a flow.
type udpClient struct {
	from netip.AddrPort
	// arrival is the control message with the address that the client has used. Replies have to come from there.
	arrival string
}

type udpFlow struct {
	*net.UDPConn
	task backend
}

// udpProxy serves one port, with a socket towards a task for each client.
type udpProxy struct {
	port   *ipv6Port
	socket *net.UDPConn
	quota  quota

	mu    sync.Mutex
	flows map[udpClient]*udpFlow
}

func (p *ipv6Proxy) listenUDP(port *ipv6Port, number int) error {
	socket, err := net.ListenUDP("udp6", &net.UDPAddr{Port: number})
	if err != nil {
		return err
	}
	if err := reportArrivals(socket); err != nil {
		return errors.Join(err, socket.Close())
	}
	port.socket = socket
	u := &udpProxy{port: port, socket: socket, quota: p.flows, flows: map[udpClient]*udpFlow{}}
	go func() {
		defer u.closeFlows()
		for {
			err := receive(socket, func(data []byte, client udpClient) { u.forward(p.ctx, data, client) })
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				delay.Sleep(p.ctx, errorPause)
			}
		}
	}()
	return nil
}

func reportArrivals(socket *net.UDPConn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		refused = errors.Join(
			unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1),
			unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_ALL, 0))
	})
	return errors.Join(err, refused)
}

// receive handles one datagram. It takes a buffer only when one has arrived, since thousands of sockets may be waiting.
func receive(socket *net.UDPConn, handle func([]byte, udpClient)) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Read(func(fd uintptr) bool {
		_, _, failure = unix.Recvfrom(int(fd), nil, unix.MSG_PEEK)
		return !errors.Is(failure, unix.EAGAIN)
	})
	if err := errors.Join(err, failure); err != nil {
		return err
	}
	data, _ := datagrams.Get().(*datagram)
	defer datagrams.Put(data)
	control := make([]byte, unix.CmsgSpace(unix.SizeofInet6Pktinfo))
	n, controlSize, _, from, err := socket.ReadMsgUDPAddrPort(data[:], control)
	if err == nil {
		handle(data[:n], udpClient{from, string(control[:controlSize])})
	}
	return err
}

// forward sends a datagram to the client's task, or to another one if that has left.
func (u *udpProxy) forward(ctx context.Context, data []byte, client udpClient) {
	u.mu.Lock()
	defer u.mu.Unlock()
	to, flow, timeout := u.port.targets.Load(), u.flows[client], streamTimeout
	if flow != nil && !slices.Contains(to.backends, flow.task) {
		_ = flow.Close()
		flow = nil
	}
	if flow == nil {
		if !u.quota.take() {
			return
		}
		task := to.pick(client.from.Addr())
		socket, err := dialerFor(client.from.Addr()).DialUDP(ctx, "udp4", netip.AddrPort{}, task.addrPort())
		if err != nil {
			u.quota.release()
			return
		}
		flow, timeout = &udpFlow{socket, task}, queryTimeout
		u.flows[client] = flow
		go u.reply(flow, client)
	}
	_ = flow.SetDeadline(time.Now().Add(timeout))
	_, _ = flow.Write(data)
}

// reply passes on what the task sends, until the flow ends.
func (u *udpProxy) reply(flow *udpFlow, client udpClient) {
	defer u.quota.release()
	defer flow.Close()
	send := func(data []byte, _ udpClient) {
		_, _, _ = u.socket.WriteMsgUDPAddrPort(data, []byte(client.arrival), client.from)
	}
	for replies := 0; receive(flow.UDPConn, send) == nil; replies++ {
		if replies > 0 {
			_ = flow.SetDeadline(time.Now().Add(streamTimeout))
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.flows[client] == flow {
		delete(u.flows, client)
	}
}

func (u *udpProxy) closeFlows() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, flow := range u.flows {
		_ = flow.Close()
	}
}
