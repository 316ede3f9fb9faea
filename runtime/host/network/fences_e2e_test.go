//go:build e2e

package network

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	miekg "github.com/miekg/dns"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/fencerules"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/policy/fence"
)

func drawFence(r *rand.Rand) (f fence.Fence) {
	ranges := []string{"0.0.0.0/0", "::/0", "198.18.0.0/15", "198.18.1.0/24", "198.18.1.128/25", erp, "192.0.2.0/24", "10.0.0.0/8",
		"10.0.1.1", "2001:db8::/32", "2001:db8:f::/64", "2001:db8:e::20"}
	names := append(meta.SortedKeys(factoryNames), "*.example.com", "*.cdn.example.com", "*.erp.example.com")
	ports := []v1.DestinationPort{"443", "502/tcp", "502/udp", "8000-8100", "1-502/udp", "icmp"}
	drawRange := func() netip.Prefix {
		p, _ := v1.ParseRange(ranges[r.IntN(len(ranges))])
		return p
	}
	for range r.IntN(6) - 3 {
		f.Closed = append(f.Closed, drawRange())
	}
	kind := r.IntN(8)
	if f.Internal = kind == 0; kind < 2 {
		return f
	}
	if f.Egress = new(v1.Egress); kind == 2 {
		f.Egress.Mode = v1.EgressReport
	}
	for range r.IntN(6) {
		d := v1.Destination{To: names[r.IntN(len(names))]}
		if to, except := drawRange(), drawRange(); r.IntN(3) > 0 {
			if d.To = to.String(); to.Overlaps(except) && to.Bits() < except.Bits() {
				d.Except = []string{except.String()}
			}
		}
		for range r.IntN(3) {
			d.Ports = append(d.Ports, ports[r.IntN(len(ports))])
		}
		f.Egress.Allow = append(f.Egress.Allow, d)
	}
	return f
}

func (w *fencedTown) drawTarget(r *rand.Rand) (to fence.Target) {
	addresses := slices.Concat(unnamedMachines, ownAddresses, []string{w.tasks[r.IntN(len(w.tasks))].Address.Addr().String()})
	if names := meta.SortedKeys(factoryNames); r.IntN(3) == 0 {
		to.Name = names[r.IntN(len(names))]
		addresses = factoryNames[to.Name]
	}
	to.Address = netip.MustParseAddr(addresses[r.IntN(len(addresses))])
	if to.Protocol = []v1.Protocol{v1.TCP, v1.TCP, v1.UDP, v1.ICMP}[r.IntN(4)]; to.Protocol != v1.ICMP {
		to.Port = factoryPorts[r.IntN(len(factoryPorts))]
	}
	return to
}

// TestPacketsFollowTheVerdict changes the fences of running tasks at random, and compares real packets with fence.Fence.Check.
func TestPacketsFollowTheVerdict(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w, r := newFencedTown(t, 3), rand.New(rand.NewPCG(1, 2))
		seen := map[fence.Cause]int{}
		for round := range 100 {
			w.fence(r.IntN(len(w.tasks)), drawFence(r))
			switch r.IntN(10) {
			case 0:
				w.restart(true)
			case 1:
				runNft(t, "delete", "table", "inet", ensureTable(t))
				w.must(w.n.RepairFences(t.Context()))
			}
			for range 30 {
				task, to := r.IntN(len(w.tasks)), w.drawTarget(r)
				f := w.fences[w.tasks[task].ID]
				verdict := f.Check(factoryCluster, to)
				if seen[verdict.Cause]++; w.reaches(task, to) != verdict.Allowed() {
					text, _ := json.Marshal(f)
					t.Fatalf("round %d: packets to %s do not follow %+v of %s\n%s", round, describeTarget(to), verdict, text, w.listFences())
				}
			}
		}
		if len(seen) != 7 {
			t.Errorf("only these causes were drawn: %v", seen)
		}
	})
}

// ensureTable returns the name of the fences' table, which exists then.
func ensureTable(t *testing.T) string {
	runNft(t, "add", "table", "inet", fencerules.TableName)
	return fencerules.TableName
}

func TestFenceBindsOpenConnections(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		stream := fence.Target{Address: netip.MustParseAddr(plc), Protocol: v1.UDP, Port: 502}
		open := map[fence.Target]net.Conn{}
		for _, to := range []fence.Target{tcpTo(erp, 443), tcpTo(plc, 502), tcpTo("2001:db8:e::12", 502), tcpTo("10.0.1.1", 502), stream} {
			c, err := w.connect(0, to)
			w.must(err)
			open[to] = c
			if !w.echoes(c, to) {
				t.Fatalf("%s does not answer", describeTarget(to))
			}
		}
		w.fence(0, allowing(v1.Destination{To: "erp.example.com", Ports: []v1.DestinationPort{"443"}}))
		for to, c := range open {
			if got, want := w.echoes(c, to), to.Port == 443; got != want {
				t.Errorf("the connection to %s works: %t, want %t", describeTarget(to), got, want)
			}
		}
		w.restart(true)
		if !w.echoes(open[tcpTo(erp, 443)], tcpTo(erp, 443)) {
			t.Error("a restart has ended the connection to the allowed name")
		}
		w.fence(0, allowing())
		if w.echoes(open[tcpTo(erp, 443)], tcpTo(erp, 443)) {
			t.Error("the connection has outlasted its rule")
		}
	})
}

// TestNoWayAroundAFence tries the other ways on which a packet of a task can get to a machine.
func TestNoWayAroundAFence(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 3)
		fenced, free := w.tasks[0], w.tasks[1]
		w.set(w.service(func(s *v1.VIPSpec) {
			s.Address, s.Ports = "10.1.0.9", []v1.ServicePort{{Port: 443, TargetPort: 443, Protocol: v1.TCP, Publish: v1.PublishCluster, HostPort: 8443}}
		}, 3))
		const neighbour, own = "10.0.77.5", "10.0.77.9" // of the machine's own network, which overlaps the cluster's
		w.shell(w.outside, "ip address add "+neighbour+"/24 dev far")
		w.shell("", "ip address add "+own+"/24 dev uplink",
			"nft 'table ip owner { chain forwards { type nat hook prerouting priority dstnat; tcp dport 1502 dnat to "+plc+":502; }; }'")
		w.echoAt(w.outside, neighbour)
		w.echoAt("", own)
		w.restart(true)
		ways := []fence.Target{tcpTo("192.0.2.1", 8443), tcpTo("10.0.1.1", 8443), tcpTo("192.0.2.1", 1502), tcpTo(neighbour, 502), tcpTo(own, 502)}
		w.wantReach("without a fence", 0, true, ways...)
		w.fence(0, allowing(v1.Destination{To: "192.0.2.1", Ports: []v1.DestinationPort{"1502"}}))
		w.wantReach("with a fence", 0, false, ways...)
		w.wantReach("in the cluster", 0, true, tcpTo("10.1.0.9", 443), tcpTo(free.Address.Addr().String(), 443))
		w.wantReach("to a fenced task", 1, true, tcpTo(fenced.Address.Addr().String(), 443))

		// Packets arrive in order, so the first that the machine gets shows whether the earlier ones have passed.
		var receiver net.PacketConn
		w.must(in(w.outside, func() (err error) { receiver, err = net.ListenPacket("udp", plc+":9"); return err }))
		send := func(namespace, source, text string) {
			w.must(in(namespace, func() error {
				c, err := net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(source)}, &net.UDPAddr{IP: net.ParseIP(plc), Port: 9})
				if err == nil {
					_, err = c.Write([]byte(text))
				}
				return err
			}))
		}
		w.shell(fenced.NetNS, "ip address add 10.0.1.200/32 dev lo")
		send(fenced.NetNS, "10.0.1.200", "another address")
		w.shell(fenced.NetNS, "ip route add "+plc+" via "+free.Address.Addr().String())
		send(fenced.NetNS, "0.0.0.0", "through a neighbour")
		w.wantReach("through a neighbour", 0, false, tcpTo(plc, 502))
		send(free.NetNS, "0.0.0.0", "last")
		data := make([]byte, 64)
		if n, _, err := receiver.ReadFrom(data); err != nil || string(data[:n]) != "last" {
			t.Errorf("the machine got %q, %v", data[:n], err)
		}
	})
}

func TestFenceOfANewTask(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		w.fence(0, fence.Fence{})
		if slices.Contains(tables(t), fencerules.TableName) {
			t.Error("the tables are there, though no task has rules")
		}
		if _, err := w.n.Attach(t.Context(), "unknown", netip.Addr{}); err == nil {
			t.Error("a task without a known fence got a network")
		}
		w.must(w.n.Detach(t.Context(), "unknown"))
		w.fences["new"], w.fences["next"] = allowing(v1.Destination{To: erp}), fence.Fence{}
		w.fence(0, fence.Fence{})
		w.tasks = append(w.tasks, mustAttach(t, w.n, "new"))
		w.wantReach("from the start", 1, false, tcpTo(plc, 502))

		delete(w.fences, "new") // it is being stopped
		w.restart(true)
		w.fence(0, fence.Fence{})
		w.wantReach("without its task", 1, false, tcpTo(plc, 502))
		w.wantReach("without its task", 1, true, tcpTo(erp, 443))

		w.must(w.n.Detach(t.Context(), "new"))
		if slices.Contains(tables(t), fencerules.TableName) {
			t.Error("the tables have outlasted the last fence")
		}
		next, err := w.n.Attach(t.Context(), "next", w.tasks[1].Address.Addr())
		w.must(err)
		w.tasks[1] = next
		w.wantReach("at the address of a fenced task", 1, true, tcpTo(plc, 502))
	})
}

// A new warren reads the address of a task from its namespace, where NET_ADMIN is enough to change it.
func TestFenceOutlastsTheAddressOfItsTask(t *testing.T) {
	const remove = "ip -4 address flush dev eth0"
	for name, c := range map[string]struct {
		before fence.Fence
		change string
	}{
		"removed":  {allowing(v1.Destination{To: plc}), remove},
		"replaced": {allowing(v1.Destination{To: plc}), remove + "; ip address add 10.0.1.200/24 dev eth0"},
		"unfenced": {fence.Fence{}, remove},
	} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				w := newFencedTown(t, 1)
				task := w.tasks[0]
				w.fence(0, c.before)
				w.shell(task.NetNS, c.change)
				w.restart(true)
				w.fences["next"] = fence.Fence{}
				w.fence(0, allowing())
				_, err := w.n.Attach(t.Context(), "next", task.Address.Addr())
				w.must(err)

				rules := w.listFences() + w.shell("", "nft list table bridge "+fencerules.TableName+" || true")
				_, links, _ := strings.Cut(rules, "set links")
				if links, _, _ = strings.Cut(links, "}"); !strings.Contains(links, w.n.linkName(task.ID)) || strings.Contains(rules, plc) {
					t.Errorf("the link of the task is not bound to its present fence:\n%s", rules)
				}
			})
		})
	}
}

func TestRefusalsAreCounted(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 2)
		byName, ping := tcpTo(plc, 502), fence.Target{Address: netip.MustParseAddr("2001:db8:f::20"), Protocol: v1.ICMP}
		byName.Name = "plc.example.org"
		w.fence(0, allowing(v1.Destination{To: erp}))
		w.fence(1, fence.Fence{Egress: &v1.Egress{Mode: v1.EgressReport}})
		w.wantReach("enforced", 0, false, byName, byName, ping)
		w.wantReach("enforced", 0, true, tcpTo(erp, 443))
		w.wantReach("reported", 1, true, ping)
		w.restart(true)
		for task, want := range []string{"198.18.1.12 (plc.example.org) TCP 502: 2; 2001:db8:f::20 () ICMP 0: 1", "2001:db8:f::20 () ICMP 0: 1"} {
			all, err := w.n.Refusals(t.Context(), w.tasks[task].ID)
			w.must(err)
			var got []string
			for _, r := range all {
				got = append(got, fmt.Sprint(describeTarget(r.Target), ": ", r.Packets))
			}
			if strings.Join(got, "; ") != want {
				t.Errorf("task %d was refused %q, want %s", task, got, want)
			}
		}
	})
}

func TestRefusalsHaveAllNamesAndOneMode(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		refusals := func() []fence.Refusal {
			all, err := w.n.Refusals(t.Context(), w.tasks[0].ID)
			w.must(err)
			return all
		}
		to := tcpTo(erp, 443)
		to.Name = "erp.example.com"
		w.fence(0, fence.Fence{Egress: &v1.Egress{Mode: v1.EgressReport}})
		w.wantReach("reported", 0, true, to)
		w.lookUp(0, fence.Target{Address: to.Address, Name: "alias." + to.Name})
		if all := refusals(); len(all) != 1 || fmt.Sprint(all[0].Name, all[0].OtherNames) != "alias.erp.example.com[erp.example.com]" {
			t.Errorf("got %+v, want one refusal with both names", all)
		}
		w.fence(0, allowing())
		for _, r := range refusals() {
			if r.Packets > 2 { // the end of the connection may come late
				t.Errorf("packets that have passed count as refused: %+v", r)
			}
		}
	})
}

// The record of a port scan is limited, and the kernel ends each record by itself.
func TestRecordsOfAFenceAreBounded(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		w.fence(0, allowing(v1.Destination{To: "erp.example.com"}))
		for port := range uint16(fence.MaxRefusals + 10) {
			w.wantReach("in a scan", 0, false, tcpTo(plc, 1+port))
		}
		all, err := w.n.Refusals(t.Context(), w.tasks[0].ID)
		w.must(err)
		if len(all) != fence.MaxRefusals {
			t.Errorf("%d destinations are on record, want %d", len(all), fence.MaxRefusals)
		}
		w.wantReach("by name", 0, true, fence.Target{Address: netip.MustParseAddr(erp), Name: "erp.example.com", Protocol: v1.TCP, Port: 443})
		rules := w.listFences()
		for _, element := range []string{erp + ` (timeout 1d )?expires (1d|23h)`, plc + ` \. tcp \. 1 [^,]*expires (1h|\d+m)`} {
			if !regexp.MustCompile(element).MatchString(rules) {
				t.Errorf("no element matches %s:\n%s", element, rules)
			}
		}
	})
}

// The node asks the servers in a task's dns on its behalf.
func TestClosedRangeGetsNoQueries(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		w.must(host.DNSClient{Forwarders: []string{"192.0.2.2"}}.Write(w.n.config.RunDir, w.tasks[0].Address.Addr()))
		for closed, want := range map[string]int{"198.18.0.0/15": miekg.RcodeSuccess, "192.0.2.0/24": miekg.RcodeRefused} {
			w.fence(0, fence.Fence{Closed: []netip.Prefix{netip.MustParsePrefix(closed)}})
			if got := w.lookUp(0, fence.Target{Name: "erp.example.com"}); got != want {
				t.Errorf("with %s closed: code %d, want %d", closed, got, want)
			}
		}
	})
}

// TestFencesCanBeSaved is TestRulesetCanBeSaved for every kind of rule in a fence.
func TestFencesCanBeSaved(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		f := allowing(v1.Destination{To: "erp.example.com", Ports: []v1.DestinationPort{"443", "8000-8100/udp", "icmp"}},
			v1.Destination{To: "0.0.0.0/0", Except: []string{"198.18.0.0/15"}}, v1.Destination{To: "2001:db8:f::/64"})
		f.Closed = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
		w.fence(0, f)
		check := func(when string) {
			w.wantReach(when, 0, true, fence.Target{Address: netip.MustParseAddr(erp), Name: "erp.example.com", Protocol: v1.TCP, Port: 443},
				tcpTo("2001:db8:f::20", 502))
			w.wantReach(when, 0, false, tcpTo(plc, 502), tcpTo("192.0.2.1", 443), fence.Target{Address: netip.MustParseAddr(plc), Protocol: v1.ICMP})
		}
		check("at first")
		saved := filepath.Join(w.n.config.RunDir, "saved.nft")
		w.must(os.WriteFile(saved, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600))
		runNft(t, "-f", saved)
		check("as loaded by nft")
		w.must(w.n.RepairFences(t.Context()))
		check("after the repair")
	})
}

// The DNS server has another name than warren, but its additions must cause no repair.
func TestAllowedAddressesAreNoForeignChange(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newFencedTown(t, 1)
		w.fence(0, allowing(v1.Destination{To: "*.example.com"}))
		var repairs, changes atomic.Int64
		go func() {
			_ = nftables.Watch(t.Context(), func() { repairs.Add(1) }, func() {}, func() { changes.Add(1) })
		}()
		foreignChange := func() bool {
			runNft(t, "add table ip other; delete table ip other")
			return changes.Load() > 0
		}
		w.await("the watch has begun", foreignChange)
		listing := runNft(t, "list", "table", "inet", fencerules.TableName)
		name := strings.Fields(listing[strings.Index(listing, fencerules.NameSetPrefix):])[0]
		runNft(t, "add", "element", "inet", fencerules.TableName, name, "{ "+erp+" }")
		runNft(t, "flush", "chain", "inet", fencerules.TableName, "check")
		w.await("the repair", func() bool { return repairs.Load() > 0 })
		changes.Store(0)
		w.await("all changes are seen", foreignChange)
		if got := repairs.Load(); got != 1 {
			t.Errorf("%d repairs, want one for the chain", got)
		}
	})
}
