//go:build e2e

package harness

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"time"
)

// Answer is an HTTP response. If there was none, only Err is set.
type Answer struct {
	Code int
	Body string
	Err  error
}

// Socket returns the path of the node's socket.
func (n *Node) Socket() string { return filepath.Join(n.RunDir, "warren.sock") }

// HTTP returns a client whose connections all go to the node's socket.
func (n *Node) HTTP() *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.Socket())
	}
	return &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

// Get requests a path from the API on the node's socket.
func (n *Node) Get(path string) Answer { return Fetch(n.HTTP(), "http://warren"+path) }

// Browser returns a client that connects from the host, anew for each request.
func (n *Node) Browser() *http.Client {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: n.Dial}
	return &http.Client{Timeout: 15 * time.Second, Transport: transport}
}

// Visit requests a URL from the host.
func (n *Node) Visit(url string) Answer { return Fetch(n.Browser(), url) }

// Fetch requests a URL with any client.
func Fetch(c *http.Client, url string) Answer {
	r, err := c.Get(url)
	if err != nil {
		return Answer{Err: err}
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return Answer{Err: err}
	}
	return Answer{Code: r.StatusCode, Body: string(body)}
}

// Listen listens at a TCP address of the host until the test ends.
func (n *Node) Listen(address string) (l net.Listener) {
	n.T.Helper()
	Must(n.T, n.Do(func() (err error) {
		l, err = net.Listen("tcp4", address)
		return err
	}))
	n.T.Cleanup(func() { _ = l.Close() })
	return l
}

// Serve answers HTTP requests at an address of the host until the test ends. It returns the address with its port.
func (n *Node) Serve(address string, h http.Handler) string {
	n.T.Helper()
	l, server := n.Listen(address), &http.Server{Handler: h, ReadHeaderTimeout: Timeout}
	go func() { _ = server.Serve(l) }()
	n.T.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}
