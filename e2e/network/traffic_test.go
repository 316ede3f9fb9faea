//go:build e2e

package network

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

// secret is the content of the traffic between tasks.
const secret = "it was the best of times"

// inTask runs f on a thread in the network of a task: sockets that f opens belong to the task.
func inTask(c *harness.Cluster, t v1.Task, f func() error) error {
	return netif.InNamespace(filepath.Join(c.Named(t.Spec.Node).RunDir, "netns", t.Metadata.Name), f)
}

// echoPort is the port at which startEcho lets a task answer by TCP and UDP.
const echoPort = 7777

// startEcho makes tasks echo what they receive, until the test or the task ends.
func startEcho(c *harness.Cluster, tasks ...v1.Task) {
	c.T.Helper()
	for _, t := range tasks {
		startEchoIn(c, t)
	}
}

func startEchoIn(c *harness.Cluster, t v1.Task) {
	c.T.Helper()
	var l net.Listener
	var p net.PacketConn
	err := inTask(c, t, func() (err error) {
		if l, err = net.Listen("tcp4", fmt.Sprintf(":%d", echoPort)); err == nil {
			p, err = net.ListenPacket("udp4", fmt.Sprintf(":%d", echoPort))
		}
		return err
	})
	if errors.Is(err, syscall.EADDRINUSE) { // it echoes already
		return
	}
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() { l.Close(); p.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(conn, conn); conn.Close() }()
		}
	}()
	go func() {
		for buffer := make([]byte, 65536); ; {
			n, from, err := p.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = p.WriteTo(buffer[:n], from)
		}
	}()
}

func echoAddress(t v1.Task) string { return net.JoinHostPort(t.Status.Address, strconv.Itoa(echoPort)) }

// echo sends from one task to another and checks the reply, by "tcp4" or "udp4".
func echo(c *harness.Cluster, network string, from, to v1.Task, size int) error {
	var conn net.Conn
	err := inTask(c, from, func() (err error) {
		conn, err = net.DialTimeout(network, echoAddress(to), 5*time.Second)
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	said, heard := bytes.Repeat([]byte(secret), size/len(secret)+1)[:size], make([]byte, size)
	go func() { _, _ = conn.Write(said) }()
	if _, err := io.ReadFull(conn, heard); err != nil {
		return err
	}
	if !bytes.Equal(said, heard) {
		return fmt.Errorf("%s came back as something else", network)
	}
	return nil
}

// checkAllEcho sends from every task to every other. It retries for a while: a node may be known later than its tasks.
func checkAllEcho(c *harness.Cluster, when string, tasks []v1.Task) {
	c.T.Helper()
	for _, from := range tasks {
		for _, to := range tasks {
			for network, size := range map[string]int{"tcp4": 200_000, "udp4": 1300} {
				what := fmt.Sprintf("%s: %s on %s reaches %s on %s by %s",
					when, from.Metadata.Name, from.Spec.Node, to.Metadata.Name, to.Spec.Node, network)
				c.AwaitSeeing(what, func() (string, bool) {
					err := echo(c, network, from, to, size)
					return fmt.Sprint(err), err == nil
				})
			}
		}
	}
}

// stream sends a datagram every 10 ms from one task to another. The returned function stops it and reports how many were lost.
func stream(c *harness.Cluster, from, to v1.Task) (stop func() (lost, sent int64)) {
	c.T.Helper()
	var conn net.Conn
	err := inTask(c, from, func() (err error) {
		conn, err = net.Dial("udp4", echoAddress(to))
		return err
	})
	if err != nil {
		c.T.Fatal(err)
	}
	var sent, got atomic.Int64
	end := make(chan struct{})
	go func() {
		for tick := time.NewTicker(10 * time.Millisecond); ; {
			select {
			case <-end:
				return
			case <-tick.C:
				sent.Add(1)
				_, _ = conn.Write([]byte(secret))
			}
		}
	}()
	go func() {
		for buffer := make([]byte, 2000); ; {
			if _, err := conn.Read(buffer); err == nil {
				got.Add(1)
			} else if err, ok := err.(net.Error); !ok || !err.Timeout() {
				select {
				case <-end:
					return
				default:
				}
			} else {
				return
			}
		}
	}()
	return func() (int64, int64) {
		close(end)
		for last, quiet := int64(0), 0; got.Load() < sent.Load() && quiet < 200; quiet++ { // not by the clock: the machine may stand still
			time.Sleep(10 * time.Millisecond)
			if now := got.Load(); now != last {
				last, quiet = now, 0
			}
		}
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now())
		return sent.Load() - got.Load(), sent.Load()
	}
}

// capture watches the cable of a machine while f runs. It returns the number of packets, and of those with the secret in plain text.
func capture(m *harness.Node, f func()) (packets, plain int) {
	m.T.Helper()
	var fd int
	err := m.Do(func() (err error) {
		const all = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, all); err == nil {
			err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: link.Index})
		}
		return err
	})
	if err != nil {
		m.T.Fatal(err)
	}
	_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 100_000})
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for buffer := make([]byte, 1<<17); ; {
			n, _, err := unix.Recvfrom(fd, buffer, 0)
			if err == nil {
				packets++
				if bytes.Contains(buffer[:n], []byte(secret)) {
					plain++
				}
				continue
			}
			select {
			case <-ended:
				return
			default:
			}
		}
	}()
	f()
	close(ended)
	<-done
	_ = unix.Close(fd)
	return packets, plain
}
