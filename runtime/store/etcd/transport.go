package etcd

import (
	"context"
	"net"
	"net/http"
	"reflect"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// sendUserTimeout is how long etcd's requests to another member may stay unacknowledged. One may be a snapshot, and the other side must have time to
	// write that to a slow disk.
	sendUserTimeout = 15 * time.Second
	// sendKeepAlive is how often the other side is asked whether it is there while it owes an answer.
	sendKeepAlive = 5 * time.Second
)

// limitSilence has etcd's connections to other members end when a machine is gone. Otherwise they last for minutes, and a member that has moved cannot
// learn meanwhile that this one has, too. etcd limits its streams, but not single requests. It has neither a setting for that
// nor a public way to its transport, so this uses private fields; TestConnectionsEnd fails if they change.
// It also applies PeerConfig.Admit. The server must not have started.
func limitSilence(server *etcdserver.EtcdServer, config PeerConfig) {
	t := transportOf(server)
	// etcd calls the others already. RemoveAllPeers waits for its goroutines.
	t.RemoveAllPeers()
	t.Raft = raftReceiver{server}
	sends := (*roundTripper(t, "pipelineRt")).(*http.Transport) // unused until the server starts, or the prober first asks, after proberInterval
	dial := sends.DialContext
	sends.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if t, ok := c.(*net.TCPConn); ok {
			setUserTimeout(t, sendUserTimeout)
			_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: sendKeepAlive, Interval: sendKeepAlive})
		}
		return c, err
	}
	sends.IdleConnTimeout = sendKeepAlive
	config.admitCallees(sends)
	config.admitCallees((*roundTripper(t, "streamRt")).(*http.Transport))
	for _, m := range server.Cluster().Members() {
		if m.ID != server.MemberID() {
			t.AddPeer(m.ID, m.PeerURLs)
		}
	}
}

// raftReceiver turns etcd's errors about a message into responses. etcd's handler panics on any other error.
type raftReceiver struct{ *etcdserver.EtcdServer }

// Process implements rafthttp.Raft.
func (r raftReceiver) Process(ctx context.Context, m *raftpb.Message) error {
	if err := r.EtcdServer.Process(ctx, m); err != nil {
		return raftError{err}
	}
	return nil
}

// raftError says why a message was refused.
type raftError struct{ error }

// WriteTo is the method that rafthttp looks for. It never answers Forbidden, as etcd means to if the message is for a
// member that had this address before: the sender would conclude that it was removed.
func (e raftError) WriteTo(w http.ResponseWriter) {
	http.Error(w, e.Error(), http.StatusInternalServerError)
}

func transportOf(server *etcdserver.EtcdServer) *rafthttp.Transport {
	return (*rafthttp.Transport)(reflect.ValueOf(server).Elem().FieldByName("r").FieldByName("transport").Elem().UnsafePointer())
}

func roundTripper(t *rafthttp.Transport, field string) *http.RoundTripper {
	return (*http.RoundTripper)(reflect.ValueOf(t).Elem().FieldByName(field).Addr().UnsafePointer())
}
