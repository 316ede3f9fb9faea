//go:build e2e

package network

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/loadbalancer"
)

// TestMain also runs as the proxy of published ports.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != loadbalancer.ProcessName {
		os.Exit(m.Run())
	}
	self, err := daemon.Attach()
	if err == nil {
		err = loadbalancer.Serve(self, os.Args[2:])
	}
	if err != nil {
		log.Fatal(err)
	}
}

func (w *town) ipv6Process() loadbalancer.IPv6Process {
	p := loadbalancer.IPv6Process{RunDir: w.n.config.RunDir, Version: "1"}
	w.t.Cleanup(func() { w.must(p.Stop(context.Background())) })
	return p
}

func publishAt8000(s *v1.VIPSpec) {
	for i := range s.Ports {
		s.Ports[i].Publish, s.Ports[i].HostPort = v1.PublishCluster, 8000
	}
}

// shell runs commands in a namespace; "" is the node itself.
func (w *town) shell(namespace string, lines ...string) string {
	w.t.Helper()
	args := []string{"sh", "-ec", strings.Join(lines, "\n")}
	if namespace != "" {
		args = append([]string{"nsenter", "--net=" + namespace}, args...)
	}
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%q: %v: %s", lines, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (w *town) addIPv6() {
	w.shell("", "ip address add 2001:db8::1/64 dev uplink nodad", "ip address add fe80::11/64 dev uplink nodad")
	w.shell(w.outside, "ip address add 2001:db8::2/64 dev far nodad", "ip address add fe80::2/64 dev far nodad")
}

func (w *town) mustDial(from, network, address string) net.Conn {
	w.t.Helper()
	c, err := w.dial(from, network, address)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	return c
}

func (w *town) wantDialError(from, address string, want error) {
	w.t.Helper()
	if _, err := w.dial(from, "tcp6", address); !errors.Is(err, want) {
		w.t.Errorf("%s: got %v, want %v", address, err, want)
	}
}

func TestPublishedPortsOnIPv6(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const port = "[2001:db8::1]:8000"
		w := newTown(t, 2)
		w.addIPv6()
		w.shell("", "ip address add 2001:db8::7/64 dev uplink nodad")
		wantTask := func(c net.Conn, ask bool, want int) {
			t.Helper()
			if got, _ := w.hear(c, ask); got != want {
				t.Errorf("%s: task = %d, want %d", c.RemoteAddr(), got, want)
			}
		}
		w.set(w.service(publishAt8000, 1))
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)

		// A program of the machine keeps its port.
		program, err := net.Listen("tcp6", port)
		if err != nil {
			t.Fatal(err)
		}
		var events []host.Event
		w.b.OnEvent = func(e host.Event) { events = append(events, e) }
		w.b.PublishOnIPv6(t.Context(), w.ipv6Process())
		w.set(w.service(publishAt8000, 1))
		w.set(w.service(publishAt8000, 1))
		if len(events) != 1 || events[0].Reason != loadbalancer.ReasonPortInUse {
			t.Errorf("events = %v, want one PortInUse", events)
		}
		if held, _ := w.b.HeldPorts(); len(held) != 1 || !strings.Contains(held[0].Message, "TCP port 8000 on IPv6") {
			t.Errorf("held ports = %v, want 8000 on IPv6", held)
		}
		program.Close()
		if err := w.b.UpdateServices(t.Context(), nil, nil); err != nil {
			t.Fatal(err)
		}
		if held, _ := w.b.HeldPorts(); len(held) > 0 {
			t.Errorf("held ports = %v, want none", held)
		}
		stream, flow := w.mustDial(w.outside, "tcp6", port), w.mustDial(w.outside, "udp6", port)
		wantTask(stream, false, 1)
		wantTask(flow, true, 1)
		wantTask(w.mustDial(w.outside, "udp6", "[2001:db8::7]:8000"), true, 1)

		// The task moves to another node. Only the TCP connection stays.
		moved := w.service(publishAt8000)
		moved.Backends = []v1.Backend{{Node: "n2", Address: w.addRemoteTask(5)}}
		w.set(moved)
		wantTask(w.mustDial(w.outside, "tcp6", port), false, 5)
		wantTask(flow, true, 5)
		wantTask(stream, true, 1)
		if err := stream.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(stream); err != nil {
			t.Errorf("after a half close: %v", err)
		}

		crashed := w.service(publishAt8000, 2)
		crashed.Backends = append(crashed.Backends, v1.Backend{Address: mustAttach(t, w.n, "deaf").Address.Addr().String()})
		w.set(crashed)
		w.spread(w.outside, "tcp6", port, 20)

		both := w.service(publishAt8000, 1, 2)
		for affinity, want := range map[v1.Affinity]int{v1.AffinityNone: 2, v1.AffinityClientIP: 1} {
			both.Affinity = affinity
			w.set(both)
			if got := w.spread(w.outside, "tcp6", port, 40); len(got) != want {
				t.Errorf("affinity %s: answers = %v, want %d tasks", affinity, got, want)
			}
		}

		// A task in the machine's network can bind its port.
		onHost := w.service(publishAt8000)
		onHost.Backends, onHost.Ports[0].TargetPort = []v1.Backend{{Address: "10.0.1.1"}}, 8000
		w.set(onHost)
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)

		local := w.service(nil, 1)
		local.NodePorts = make([]v1.OpenPort, 1)
		local.NodePorts[0].NodePort = v1.NodePort{HostIP: "127.0.0.1", HostPort: 8000, TargetPort: 80, Count: 1}
		w.set(local)
		w.who("", "tcp4", "127.0.0.1:8000")
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)
	})
}

func TestIPv6PortsOutliveWarren(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const port = "[2001:db8::1]:8000"
		w := newTown(t, 2)
		w.addIPv6()
		var pid atomic.Int64
		process := w.ipv6Process()
		process.OnRunning = func(id int) { pid.Store(int64(id)) }
		start := func(services ...host.Service) context.CancelFunc {
			ctx, stop := context.WithCancel(t.Context())
			w.b = newBalancer(w.n)
			w.b.PublishOnIPv6(ctx, process)
			w.set(services...)
			return stop
		}
		wantTask := func(want int) {
			t.Helper()
			for _, protocol := range []string{"tcp6", "udp6"} {
				if got, _ := w.who(w.outside, protocol, port); got != want {
					t.Errorf("%s: task = %d, want %d", protocol, got, want)
				}
			}
		}
		stop := start(w.service(publishAt8000, 1))
		stream := w.mustDial(w.outside, "tcp6", port)
		w.hear(stream, false)
		stop()
		wantTask(1)
		stop = start(w.service(publishAt8000, 2))
		wantTask(2)
		w.hear(stream, true)

		killed := pid.Load()
		w.must(unix.Kill(int(killed), unix.SIGKILL))
		if _, err := io.ReadAll(stream); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("after kill -9 of the proxy: got %v, want a reset", err)
		}
		w.await("another proxy", func() bool { return pid.Load() != killed })
		w.must(w.b.UpdateServices(t.Context(), nil, nil)) // waits until it has its ports
		wantTask(2)
		stop()

		start()() // the service was deleted meanwhile
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)

		process.Version = "2"
		start(w.service(publishAt8000, 1))()
		wantTask(1)
		w.must(process.Stop(t.Context()))
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)
	})
}
