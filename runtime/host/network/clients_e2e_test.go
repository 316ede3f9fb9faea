//go:build e2e

package network

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

func (w *town) wantSource(from, family, address, want string) {
	w.t.Helper()
	for _, protocol := range []string{"tcp", "udp"} {
		if _, got := w.who(from, protocol+family, address); got != want {
			w.t.Errorf("%s to %s: source = %s, want %s", protocol, address, got, want)
		}
	}
}

func TestIPv6ClientsAreOutsideTheSubnetOfTasks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const port = "[2001:db8::1]:8000"
		w := newTown(t, 1)
		w.addIPv6()
		w.b.PublishOnIPv6(t.Context(), w.ipv6Process())
		wide, err := w.n.AttachWide(t.Context(), "wide", netip.Addr{}, false)
		w.must(err)
		w.answer(wide, 2)
		guard := &isolation.Guard{Bridge: Bridge, Network: w.n.Current, SubnetOf: w.n.SubnetOf}
		for task, want := range map[string]string{
			w.tasks[0].Address.Addr().String(): "10.255.255.253",
			wide.Address.Addr().String():       "10.255.255.253",
			w.addRemoteTask(5):                 "10.0.0.1", // which the node of a wide task replaces
		} {
			s := w.service(publishAt8000)
			s.Backends, s.Networks = []v1.Backend{{Address: task}}, []string{"red"}
			s.SourceNAT = &v1.SourceNAT{Incoming: true}
			w.set(s)
			w.must(guard.SetServices(t.Context(), []host.Service{s}))
			w.wantSource(w.outside, "6", port, want)
			w.wantSource("", "6", "[::1]:8000", "10.0.1.1")
		}
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
	})
}

func TestPublishedPortsAtLoopbackAddresses(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		publishAt := func(port int) {
			w.set(w.service(func(s *v1.VIPSpec) {
				for i := range s.Ports {
					s.Ports[i].Publish, s.Ports[i].HostPort = v1.PublishCluster, port
				}
			}, 1))
		}
		publishAt(8000)
		for _, address := range []string{"127.0.0.1", "127.0.1.1", "127.0.0.2", "127.9.9.9"} {
			w.wantSource("", "4", address+":8000", "10.0.1.1")
		}

		// A program keeps its address, and takes no other from the service.
		serve(t, "", "127.0.1.1:8001")
		for range 2 {
			publishAt(8001)
			w.who("", "tcp4", "127.0.0.1:8001")
			if got := ask(t, "", "127.0.1.1:8001"); net.ParseIP(got) == nil {
				t.Errorf("127.0.1.1 answers %q, want the program of the machine", got)
			}
			w.b = newBalancer(w.n)
		}

		// A resolver like systemd-resolved may start at any time.
		publishAt(53)
		w.who("", "tcp4", "127.0.0.1:53")
		if _, err := w.dial("", "tcp4", "127.0.0.53:53"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("127.0.0.53: got %v, want a refusal", err)
		}
	})
}

func TestPortOnlyForIPv6(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const port = "[2001:db8::1]:8003"
		w := newTown(t, 2)
		w.addIPv6()
		service := func(task int) host.Service {
			return w.service(func(s *v1.VIPSpec) {
				for _, protocol := range []v1.Protocol{v1.TCP, v1.UDP} {
					n := v1.NodePort{HostIP: v1.AnyIPv6, HostPort: 8003, TargetPort: 80, Count: 1, Protocol: protocol}
					s.NodePorts = append(s.NodePorts, v1.OpenPort{NodePort: n})
				}
			}, task)
		}
		w.set(service(1))
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)
		if held, _ := w.b.HeldPorts(); len(held) != 1 || !strings.Contains(held[0].Message, "ipv6-publish is off") {
			t.Errorf("held ports = %v, want one that names the setting", held)
		}

		w.b.PublishOnIPv6(t.Context(), w.ipv6Process())
		if held, _ := w.b.HeldPorts(); len(held) > 0 {
			t.Errorf("held ports = %v, want none", held)
		}
		w.wantSource(w.outside, "6", port, "10.255.255.253")
		w.wantClosed(w.outside, "192.0.2.1:8003")
		w.wantClosed("", "127.0.0.1:8003")

		w.must(w.b.UpdateServices(t.Context(), []host.Service{service(2)}, nil))
		if got, _ := w.who(w.outside, "tcp6", port); got != 2 {
			t.Errorf("task = %d, want 2", got)
		}
		w.must(w.b.UpdateServices(t.Context(), nil, []string{service(2).Name}))
		w.wantDialError(w.outside, port, unix.ECONNREFUSED)
	})
}
