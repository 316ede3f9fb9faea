//go:build e2e

package network

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netns"
)

const phoneProject = `name: phone
services:
  sip: {image: "warren.io/hello:1", ports: ["5060:5060/udp"], environment: {VERSION: "%d"}}
`

// TestServiceThatSpeaksFirstIsUpdated replaces a task before its UDP flow can expire.
func TestServiceThatSpeaksFirstIsUpdated(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m")[0]
	outside, err := c.Network.AddHost("out")
	if err != nil {
		t.Fatal(err)
	}
	listen := func(namespace string, port int) (conn *net.UDPConn) {
		err := netns.Do(namespace, func() (err error) { conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port}); return err })
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	// passes sends a datagram, and reports whether the receiver gets one from the expected sender.
	passes := func(from, to *net.UDPConn, sender, receiver netip.AddrPort) bool {
		_, _ = from.WriteToUDPAddrPort([]byte("?"), receiver)
		_ = to.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		_, seen, _ := to.ReadFromUDPAddrPort(make([]byte, 1))
		return seen == sender
	}
	peer := listen(outside.NetNS, 5070)
	defer peer.Close()
	peerPort, published := netip.AddrPortFrom(outside.Address.Addr(), 5070), netip.AddrPortFrom(m.Address.Addr(), 5060)
	for version := range 3 {
		m.Apply(fmt.Sprintf(phoneProject, version), "--wait")
		task := listen(netNS(c, taskOf(m, "phone-sip")), 5060)
		m.Await("the task and its peer hear each other", func() bool {
			out, back := passes(task, peer, published, peerPort), passes(peer, task, peerPort, published)
			return out && back
		})
		task.Close()
	}
}
