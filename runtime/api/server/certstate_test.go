package server

import (
	"context"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// TestRemovedNode: a certificate is valid for 90 days, but useless as soon as its Node is removed: open calls end and new ones are refused. The node
// can still see that it has no objects.
func TestRemovedNode(t *testing.T) {
	c := newCluster(t, nil)
	beats := make(chan error, 1)
	answered := make(chan bool, 100)
	go func() {
		beats <- c.worker.Membership.Heartbeat(t.Context(), each(time.Hour), func([]string) { answered <- true })
	}()
	<-answered
	own := meta.Key{Kind: "Node", Name: "w1"}
	o, err := c.members.mem.Get(t.Context(), own)
	if err != nil {
		t.Fatal(err)
	}
	_, rev, err := c.worker.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	watch := c.worker.Watch(t.Context(), rev)
	touched := o.Clone()
	touched.Meta().Labels = map[string]string{"seen": "yes"}
	commit(t, c.members.mem, store.UpdateOp(touched))
	if b := <-watch; b.Err != nil { // the watch is open from here on
		t.Fatal(b.Err)
	}
	commit(t, c.members.mem, store.Op{Verb: store.Delete, Key: own, Guard: store.Any})
	if err := <-beats; err == nil {
		t.Error("the heartbeat goes on")
	}
	for b := range watch {
		err = b.Err
	}
	if err == nil {
		t.Error("the watch ended without a cause")
	}
	c.dismissed(t, c.worker)
}

// dismissed checks that a worker can do nothing but see that it has no objects.
func (c *cluster) dismissed(t *testing.T, worker *client.Store) {
	t.Helper()
	for what, call := range calls(t.Context(), worker) {
		if !forAWorker[what] || what == "List" || what == "Watch" {
			continue
		}
		if err := call(); !errors.Is(err, store.ErrForbidden) && what != "Reach" || err == nil || what == "Get" && !strings.Contains(err.Error(), "warren reset there") {
			t.Errorf("%s: %v", what, err)
		}
	}
	all, rev, err := worker.List(t.Context())
	if err != nil || len(all) != 0 {
		t.Errorf("it sees %d objects, %v", len(all), err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	watch := worker.Watch(ctx, rev)
	commit(t, c.members.mem, put(aTask("seen", "")))
	if b := <-watch; b.Err != nil || len(b.Changes) != 0 {
		t.Errorf("it is told of %+v", b)
	}
}

// TestNameGivenToAnother: if two machines had the same name, one after the other, only the later one is the node.
func TestNameGivenToAnother(t *testing.T) {
	c := newCluster(t, nil)
	first := c.worker
	c.first = c.keys
	o, err := c.members.mem.Get(t.Context(), meta.Key{Kind: "Node", Name: "w1"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := first.Get(t.Context(), o.Key()); err != nil {
		t.Fatal(err)
	}
	commit(t, c.members.mem, store.DeleteOp(o))
	eventually(t, "the first one is cut off", func() bool { return c.knownConns() == 0 }) // or the new one might be, too
	c.joins(t)
	if _, err := c.worker.Get(t.Context(), meta.Key{Kind: "Node", Name: "w1"}); err != nil {
		t.Errorf("the new one: %v", err)
	}
	c.dismissed(t, first)
	c.impostors(t)
	if _, err := c.worker.Get(t.Context(), meta.Key{Kind: "Node", Name: "w1"}); err != nil {
		t.Errorf("the new one after the old one tried: %v", err)
	}
}

// impostors checks that a machine with the old key is refused as soon as the new one is known.
func (c *cluster) impostors(t *testing.T) {
	t.Helper()
	eventually(t, "the key of the new one is known", func() bool {
		return c.nodes.KeyMismatch(c.shows(t, c.first)) && !c.nodes.KeyMismatch(c.shows(t, c.keys))
	})
}

// shows returns the certificate that a node presents.
func (c *cluster) shows(t *testing.T, n *pki.Node) *x509.Certificate {
	t.Helper()
	shown, err := n.TLS().GetClientCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(shown.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// knownConns returns how many connections with a certificate are open.
func (c *cluster) knownConns() int {
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	return len(c.mux.conns)
}

// TestConnectionsAreForgotten: closed connections are not kept in memory.
func TestConnectionsAreForgotten(t *testing.T) {
	c := newCluster(t, nil)
	if _, err := c.worker.Get(t.Context(), meta.Key{Kind: "Node", Name: "w1"}); err != nil {
		t.Fatal(err)
	}
	if n := c.knownConns(); n != 1 {
		t.Errorf("%d connections are known", n)
	}
	if n := c.CloseConns("w2", func(*x509.Certificate) bool { return false }); n != 0 {
		t.Errorf("%d connections of another node ended", n)
	}
	_ = c.worker.Close()
	eventually(t, "the connection is forgotten", func() bool { return c.knownConns() == 0 })
}

// TestNameOfAManagerGivenToAnother: a replaced manager has to see that it has no tasks, and must see nothing else.
func TestNameOfAManagerGivenToAnother(t *testing.T) {
	c := newCluster(t, nil)
	join := func() *client.Store {
		text, _, err := c.members.Issuer.CreateToken(t.Context(), "", v1.RoleManager, time.Hour, 1)
		token, parseErr := pki.ParseToken(text)
		request, requestErr := pki.NewJoinRequest("m1", token.Pin)
		if err := errors.Join(err, parseErr, requestErr); err != nil {
			t.Fatal(err)
		}
		csr, err := request.CSR()
		params := rpc.JoinParams{Token: text, Name: "m1", Address: "m1:7070", CSR: csr}
		joined, joinErr := c.as(t, request.TLS()).Membership.Join(t.Context(), params)
		dir := t.TempDir()
		saveErr := request.Save(dir, joined.Certificate, nil)
		keys, openErr := pki.OpenNode(dir)
		if err := errors.Join(err, joinErr, saveErr, openErr); err != nil {
			t.Fatal(err)
		}
		return c.as(t, keys.TLS())
	}
	old := join()
	commit(t, c.members.mem, store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Node", Name: "m1"}, Guard: store.Any})
	successor := join()
	eventually(t, "only the successor sees the nodes", func() bool {
		none, _, oldErr := old.List(t.Context())
		all, _, err := successor.List(t.Context())
		return errors.Join(oldErr, err) == nil && len(none) == 0 && len(all) >= 2
	})
	c.dismissed(t, old)
}
