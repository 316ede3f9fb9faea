package etcd

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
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
	stream, err := streams.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	defer time.AfterFunc(time.Minute, func() { stream.Close() }).Stop()
	if _, err := stream.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Errorf("a silent stream ends with %v, want a timeout", err)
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

// A refused message causes no panic, and its sender is not told that it was removed.
func TestRefusedRaftMessage(t *testing.T) {
	server := newCluster(t, 1).nodes[0].server
	self := uint64(server.MemberID())
	post := func(to uint64, wantStatus int, wantText string) {
		t.Helper()
		body, err := proto.Marshal(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(self + 1), To: &to})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, rafthttp.RaftPrefix, bytes.NewReader(body))
		r.Header.Set("X-Etcd-Cluster-ID", server.Cluster().ID().String())
		r.Header.Set("X-Server-Version", version.Version)
		w := httptest.NewRecorder()
		server.RaftHandler().ServeHTTP(w, r)
		if w.Code != wantStatus || !strings.Contains(w.Body.String(), wantText) {
			t.Errorf("got %d %q, want %d %q", w.Code, w.Body, wantStatus, wantText)
		}
	}
	post(self, http.StatusNoContent, "")
	post(self+2, http.StatusInternalServerError, "mismatch member")
	server.HardStop()
	post(self, http.StatusInternalServerError, "stopped")
}
