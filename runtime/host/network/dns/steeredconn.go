package dns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// steeredConn makes a UDP socket to which queries are steered act like one at port 53 of the server's address.
type steeredConn struct {
	net.PacketConn
	replies *net.IPConn
}

// newSteeredServer is NewServer for the descriptors of listenSteered.
func newSteeredServer(files []*os.File) (*Server, error) {
	c, err := net.FilePacketConn(files[replyFile])
	if err != nil {
		return nil, fmt.Errorf("take over the socket for replies: %w", err)
	}
	replies, isRaw := c.(*net.IPConn)
	if !isRaw {
		return nil, errors.Join(errors.New("the DNS server needs a raw socket for replies"), c.Close())
	}
	s, err := NewServer(files[:replyFile])
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	s.steered = &steeredConn{s.UDP, replies}
	return s, nil
}

// LocalAddr implements net.PacketConn.
func (c *steeredConn) LocalAddr() net.Addr {
	return &net.UDPAddr{IP: c.replies.LocalAddr().(*net.IPAddr).IP, Port: port}
}

// WriteTo implements net.PacketConn.
func (c *steeredConn) WriteTo(message []byte, to net.Addr) (int, error) {
	const headerSize = 8
	client := to.(*net.UDPAddr)
	header := make([]byte, headerSize, headerSize+len(message)) // without a checksum, as it crosses no cable
	binary.BigEndian.PutUint16(header, port)
	binary.BigEndian.PutUint16(header[2:], uint16(client.Port))
	binary.BigEndian.PutUint16(header[4:], uint16(headerSize+len(message)))
	var source []byte
	if client.IP.IsLoopback() {
		source = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: loopbackAddress.As4()})
	}
	if _, _, err := c.replies.WriteMsgIP(append(header, message...), source, &net.IPAddr{IP: client.IP}); err != nil {
		return 0, err
	}
	return len(message), nil
}

// mayLoop reports whether forwarding a query could return it to its sender. Those at loopbackAddress come from a
// forwarder like dnsmasq, which may also be the server in the machine's resolv.conf.
func (s *Server) mayLoop(from netip.Addr) bool {
	if s.steered == nil || !from.IsLoopback() {
		return false
	}
	raw, _ := os.ReadFile(s.ResolvConf)
	return slices.ContainsFunc(parseServers(raw, s.forward.upstream.self, port), isOnThisMachine)
}

// isOnThisMachine reports whether a server has the address of a link. systemd-resolved, at 127.0.0.53, has not.
func isOnThisMachine(server netip.AddrPort) bool {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server)) // sends nothing
	if err != nil {
		return false
	}
	defer c.Close()
	source := c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	return server.Addr() == source || server.Addr() == loopbackAddress
}
