package server

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

type relayedListener struct{ net.Listener }

func (l relayedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return relayedConn{c}, err
}

type relayedConn struct{ net.Conn }

func (relayedConn) RemoteAddr() net.Addr { return relay.NewListener().Addr() }

func TestOnlyUsersComeThroughARelay(t *testing.T) {
	c := newCluster(t, func(c *Config) {
		c.Why = func(ctx context.Context, _ meta.Key) ([]string, error) { return []string{store.Author(ctx)}, nil }
	})
	keys, err := pki.ServerConfig(c.dir, "m")
	if err != nil {
		t.Fatal(err)
	}
	admin, err := pki.ClientConfig(c.dir)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go c.ServeRelayed(relayedListener{l}, keys)
	c.address = l.Addr().String()

	author, err := c.as(t, admin).Why(t.Context(), aService("web").Key())
	if err != nil || author[0] != "key admin via relay" {
		t.Errorf("author = %q, %v", author, err)
	}
	for who, config := range map[string]*tls.Config{"a worker": c.keys.TLS(), "plain text": nil} {
		if _, _, err := c.as(t, config).List(t.Context()); !client.IsUnreachable(err) {
			t.Errorf("%s: error = %v, want no connection", who, err)
		}
	}
	if _, _, err := c.as(t, c.nobody(t)).List(t.Context()); err == nil {
		t.Error("a caller without a certificate can list")
	}
}
