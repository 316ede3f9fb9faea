package main

import (
	"fmt"
	"io"
	"net"
	"time"
)

const (
	// helloPort is the port that manifests/kiosk publishes.
	helloPort    = 8080
	helloAddress = "127.0.0.1:8080"
)

// choosePort finds the first free port from helloPort on.
func (d *demo) choosePort() error {
	for d.port = helloPort; d.port < helloPort+100; d.port++ {
		if isFree(d.port) {
			if d.port != helloPort {
				say("port %d is in use, so hello gets port %d", helloPort, d.port)
			}
			return nil
		}
	}
	return fmt.Errorf("no port is free from %d to %d", helloPort, d.port-1)
}

func isFree(port int) bool {
	l, err := net.Listen("tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return false
	}
	l.Close()
	// A port that another node publishes has a packet rule, but no socket.
	c, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", port), time.Second)
	if err == nil {
		c.Close()
	}
	return err != nil
}

// servePort serves hello's port, for programs on this machine only.
func (d *demo) servePort(handle func(net.Conn)) error {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", d.port))
	if err == nil {
		go serve(l, handle)
	}
	return err
}

// serve handles the connections of a listener for as long as the process lives.
func serve(l net.Listener, handle func(net.Conn)) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

// serveSocket serves a socket in the run directory, which no other user can enter.
func serveSocket(path string, handle func(net.Conn)) error {
	l, err := net.Listen("unix", path)
	if err == nil {
		go serve(l, handle)
	}
	return err
}

// splice copies in both directions until the server has finished, and closes its connection.
func splice(user, server net.Conn) {
	defer server.Close()
	go func() {
		_, _ = io.Copy(server, user)
		_ = server.(interface{ CloseWrite() error }).CloseWrite()
	}()
	_, _ = io.Copy(user, server)
}
