package gittest

import (
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
)

// Link is a listener on loopback that counts the bytes of its connections, in both directions.
type Link struct {
	net.Listener
	Bytes atomic.Int64
}

// NewLink returns a Link until the end of the test.
func NewLink(t *testing.T) *Link {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return &Link{Listener: l}
}

// Accept implements net.Listener.
func (l *Link) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countedConn{c, &l.Bytes}, nil
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b))) // first, or the client might be done before it is counted
	return c.Conn.Write(b)
}

// Inetd runs a program for each connection until the end of the test, with that as its input and output.
func (l *Link) Inetd(t *testing.T, env []string, program string, args ...string) {
	var work sync.WaitGroup
	work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() {
				defer c.Close()
				cmd := exec.CommandContext(t.Context(), program, args...)
				cmd.Env, cmd.Stdout = append(os.Environ(), env...), c
				in, err := cmd.StdinPipe() // Run would wait until the other side closes the connection
				if err != nil {
					return
				}
				work.Go(func() {
					_, _ = io.Copy(in, c)
					_ = in.Close()
				})
				_ = cmd.Run()
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		work.Wait()
	})
}
