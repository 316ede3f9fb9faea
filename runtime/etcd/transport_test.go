package etcd

import (
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// etcd's connections to a machine that is gone end soon, or a member that has moved might not hear for long that others have, too.
func TestConnectionsEnd(t *testing.T) {
	n := newCluster(t, 1).nodes[0]
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	all := transportOf(n.server)
	streams, sends := (*roundTripper(all, "streamRt")).(*http.Transport), (*roundTripper(all, "pipelineRt")).(*http.Transport)
	if streams.DialContext != nil || streams.Dial == nil { //nolint:staticcheck // that is the one of etcd
		t.Error("streams have no time limits")
	}
	c, err := sends.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	err2 := raw.Control(func(fd uintptr) {
		var got int
		got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		if want := int(sendUserTimeout / time.Millisecond); got != want {
			t.Errorf("a connection ends after %d ms of silence, want %d", got, want)
		}
	})
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
}
