//go:build e2e

package network

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
	"warren.io/warren/runtime/host/network/netif"
)

// addRemoteTask adds a task of another node, behind a link that stands for the tunnel, and returns its address.
func (w *town) addRemoteTask(number int) string {
	far := "nsenter --net=" + w.outside + " "
	for _, line := range []string{
		"ip link add wgd-test type veth peer name tunnel netns " + w.outside,
		"ip address add 10.0.0.1/32 dev wgd-test",
		"ip link set wgd-test up",
		"ip route add 10.0.2.0/24 dev wgd-test",
		far + "ip address add 10.0.2.2/16 dev tunnel",
		far + "ip link set tunnel up",
		far + "ip route add 10.0.1.0/24 via 10.0.0.1",
	} {
		args := strings.Fields(line)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			w.t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	forwardAsTheMeshDoes(w.t, "wgd-test")
	w.answer(host.Attachment{NetNS: w.outside}, number)
	return "10.0.2.2"
}

func forwardAsTheMeshDoes(t *testing.T, tunnel string) {
	t.Helper()
	if err := writeSysctl(tunnel, forwarding, on); err != nil {
		t.Fatal(err)
	}
}

func TestPublishedPortIsOpenToOtherNetworks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 4)
		red, blue, plain := w.tasks[1].NetNS, w.tasks[2].NetNS, w.tasks[3].NetNS
		service := func(name, network, vip string, hostPort, task int) host.Service {
			s := w.service(nil, task)
			s.Name, s.Networks, s.Address = name, []string{network}, vip
			for i := range s.Ports {
				s.Ports[i].Publish, s.Ports[i].HostPort = v1.PublishCluster, hostPort
			}
			return s
		}
		near, far := service("near", "red", "10.1.0.1", 8001, 1), service("far", "red", "10.1.0.2", 8002, 1)
		far.Backends = []v1.Backend{{Node: "n2", Address: w.addRemoteTask(5)}}
		all := []host.Service{
			near, far, service("red", "red", "10.1.0.3", 8003, 2), service("blue", "blue", "10.1.0.4", 8004, 3),
		}
		w.set(all...)
		guard := &isolation.Guard{Bridge: Bridge, Network: w.n.Current}
		if err := guard.SetServices(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		wantSource := func(from, address, want string) {
			t.Helper()
			for _, protocol := range []string{"tcp4", "udp4"} {
				if _, got := w.who(from, protocol, address); got != want {
					t.Errorf("%s to %s: source = %s, want %s", protocol, address, got, want)
				}
			}
		}
		internal, err := w.n.AttachInternal(t.Context(), "internal", netip.Addr{})
		w.must(err)
		if _, err := w.dial(internal.NetNS, "tcp4", "10.0.1.1:8001"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("an internal task at the bridge's address: got %v, want a refusal", err)
		}
		for _, bridgeFilter := range []string{"1", "0"} { // Docker turns it on
			err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(bridgeFilter), 0)
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
			wantSource(red, "192.0.2.1:8002", w.tasks[1].Address.Addr().String())
			for _, from := range []string{blue, plain} {
				for _, machine := range []string{"192.0.2.1", "10.0.1.1"} {
					wantSource(from, machine+":8001", "10.0.1.1")
					wantSource(from, machine+":8002", "10.0.0.1") // the other node would refuse the task's address
				}
				for _, address := range []string{"10.1.0.1:8080", near.Backends[0].Address + ":80", "10.0.2.2:80"} {
					if _, err := w.dial(from, "tcp4", address); !errors.Is(err, unix.ECONNREFUSED) {
						t.Errorf("%s: got %v, want a refusal", address, err)
					}
				}
			}
		}
	})
}

func TestPublishedPortAtHostGateway(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		service := func(name, vip string, hostPort int) host.Service {
			s := w.service(nil, 1)
			s.Name, s.Address = name, vip
			for i := range s.Ports {
				s.Ports[i].Publish, s.Ports[i].HostPort = v1.PublishCluster, hostPort
			}
			return s
		}
		onHosts := service("hosts", "10.1.0.3", 80)
		onHosts.Backends = []v1.Backend{{Node: "n2", Address: "10.0.2.1"}}
		w.set(service("web", "10.1.0.1", 8000), service("names", "10.1.0.2", 53), onHosts)
		client := w.tasks[1]
		for _, address := range []string{"10.0.1.1:53", "10.0.1.1:80"} {
			serve(t, "", address)
			if got := ask(t, client.NetNS, address); got != client.Address.Addr().String() {
				t.Errorf("%s answers %q, want the program of the machine", address, got)
			}
		}

		internal, err := w.n.AttachInternal(t.Context(), "internal", netip.Addr{})
		w.must(err)
		runNft(t, "add table ip vpn; "+ // as wg-quick does
			"add chain ip vpn marks { type filter hook prerouting priority -150; meta mark set ct mark; }")
		for _, bridgeFilter := range []string{"1", "0"} {
			err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(bridgeFilter), 0)
			w.must(netif.IgnoreGone(err))
			for _, task := range w.tasks {
				w.who(task.NetNS, "tcp4", "10.0.1.1:8000")
			}
			if _, err := w.dial(internal.NetNS, "tcp4", "10.0.1.1:8000"); !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("an internal task: got %v, want a refusal", err)
			}
		}
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
	})
}

func TestPortAtOneAddressAnswersItsNetwork(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.sh(`ip link add wlan up type bridge; ip address add 192.0.2.7/24 dev wlan metric 600
			ip address add 198.51.100.7/32 dev lo`)
		p.start()
		for address, open := range map[string]bool{
			"192.0.2.1": true, "192.0.2.7": true, "198.51.100.7": true, "203.0.113.1": false,
		} {
			port := v1.NodePort{HostIP: address, HostPort: 9000, TargetPort: 80, Count: 1, Publish: v1.PublishHost}
			p.set(p.service(func(s *v1.VIPSpec) { s.NodePorts = []v1.OpenPort{{NodePort: port}} }, 1))
			p.who("", "tcp4", address+":9000")
			p.wantOpen("from the office", address+":9000", open)
		}
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
	})
}
