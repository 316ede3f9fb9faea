//go:build e2e

package network

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/fence/reach"
)

const (
	worksNameServer = "198.19.0.53" // in no range that is ever closed
	worksPublished  = 8050
	hostGateway     = "host-gateway" // the bridge of the sender's own node
)

var (
	// worksNodes has the node of each service. Their tasks stay, since networks and fences change in place.
	worksNodes    = map[string]string{"red": "m", "poller": "m", "db": "a", "shop": "a"}
	worksPorts    = []int{443, 502}
	worksNames    = map[string]string{"erp.example.com": "198.18.0.10", "a.cdn.example.com": "198.18.0.11", "plc.example.org": "198.18.1.12"}
	worksMachines = []string{"198.18.0.20", "198.18.1.20", "198.18.1.200", "2001:db8:f::20", "2001:db8:e::20"}
)

// works is a cluster of two nodes among other machines, where everything echoes.
type works struct {
	*harness.Cluster
	*rand.Rand
	m      *harness.Node
	tasks  []v1.Task
	ranges []string     // for rules and closures
	places [][]endpoint // by their sort, so that each sort is drawn equally often
	rules  string       // as last applied
}

// endpoint is where packets go, and what a user calls it.
type endpoint struct {
	word, address string
	port          int
	// byNetworks is set if the rules for networks see the packets. No status says when all nodes have changed those.
	byNetworks bool
}

// TestPacketsFollowReach draws networks, fences and closed ranges, and compares real packets with network reach.
// SEED and ROUNDS choose others, and more.
func TestPacketsFollowReach(t *testing.T) {
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	rounds, _ := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "10"))
	w := newWorks(t, seed)
	seen := map[string]int{}
	for round := range rounds {
		w.redraw()
		for range 20 {
			from, network, to := oneOf(w, w.tasks...), oneOf(w, "tcp", "udp"), oneOf(w, oneOf(w, w.places...)...)
			if to.word == hostGateway {
				to.address = netip.MustParsePrefix(harness.Item[v1.Node](w.m, "nodes", from.Spec.Node).Status.Subnet).Addr().Next().String()
				to.word = to.address
			}
			a := w.answer(from, network, to)
			seen[fmt.Sprint(a.Cause, " ", a.Allowed)]++
			if got := w.send(from, network, to, a.Allowed); (got == nil) != a.Allowed {
				t.Errorf("SEED=%d, round %d: %s from %s to %+v: %v, but network reach says %+v", seed, round, network, from.Metadata.Name, to, got, a)
			}
		}
		if t.Failed() {
			t.Fatalf("the rules:\n%s", w.rules)
		}
	}
	if t.Log(seen); len(seen) < 8 && os.Getenv("SEED") == "" {
		t.Error("some causes were never drawn")
	}
	w.checkRefusalsOfWorker()
	if now := w.m.AwaitTasks(len(w.tasks)); fmt.Sprint(processesOf(now)) != fmt.Sprint(processesOf(w.tasks)) {
		t.Errorf("the rules have restarted tasks: %v, before %v", processesOf(now), processesOf(w.tasks))
	}
}

// checkRefusalsOfWorker asks the manager what the other node has refused, which must cost neither of them a write.
func (w *works) checkRefusalsOfWorker() {
	w.m.Ctl("cluster", "unset", "closed-range")
	w.m.Apply(w.manifest(func(string) string { return ", egress: {}" }), "--wait")
	db, to, sent := taskOf(w.m, "db"), endpoint{address: worksMachines[0], port: 7}, 0 // no round has used the port
	w.Await("the fence is confirmed", func() bool { return len(w.ask(db, to.address).Uncertain) == 0 })
	files := func() (all string) {
		for _, n := range w.Nodes {
			all += shell(n, "find "+n.DataDir+" -type f -printf '%p %s %T@\\n' 2>&1 | sort")
		}
		return all
	}
	w.Await("refusals change no file", func() bool { // the last change of the rules may still be written
		before := files()
		for range 2 {
			_ = w.exchangeByte(db, "udp", to, time.Second)
			sent++
		}
		if out := w.m.Ctl("why", "service/db"); !strings.Contains(out, fmt.Sprintf("refused %s:7/udp: %d packets", to.address, sent)) {
			w.T.Fatalf("after %d packets:\n%s", sent, out)
		}
		return files() == before
	})
}

func processesOf(tasks []v1.Task) map[string]int {
	pids := map[string]int{}
	for _, t := range tasks {
		pids[t.Metadata.Name] = t.Status.PID
	}
	return pids
}

func oneOf[T any](w *works, all ...T) T { return all[w.IntN(len(all))] }

// someOf keeps each item with a chance of one in n.
func someOf[T any](w *works, n int, all ...T) (some []T) {
	for _, item := range all {
		if w.IntN(n) == 0 {
			some = append(some, item)
		}
	}
	return some
}

func newWorks(t *testing.T, seed uint64) *works {
	w := &works{Cluster: harness.New(t), Rand: rand.New(rand.NewPCG(seed, 0))}
	nodes := w.Start("m", "a")
	w.m = nodes[0]
	out := w.AddOutsider("out")
	shell(out, "ip address add 2001:db8::9/64 dev eth0 nodad; ip address add "+worksNameServer+" dev lo")
	w.serveNames(out)
	var byName, byAddress, atNodes, published, atTasks, atServices []endpoint
	for _, name := range meta.SortedKeys(worksNames) {
		runIP(out, "address", "add", worksNames[name], "dev", "lo")
		byName = append(byName, w.echoAt(out.NetNS, name, worksNames[name], false)...)
	}
	for _, address := range worksMachines {
		runIP(out, "address", "add", address, "dev", "lo")
		byAddress = append(byAddress, w.echoAt(out.NetNS, address, address, false)...)
	}
	w.m.Ctl("cluster", "set", "ipv6-outbound=true")
	for i, n := range nodes {
		// A refusal by ICMP must not be held back by a rate limit.
		shell(n, fmt.Sprintf(`ip address add 2001:db8::%d/64 dev eth0 nodad; ip route add 198.18.0.0/15 via %s
			ip route add 2001:db8::/32 via 2001:db8::9; cd /proc/sys/net; echo 0 >ipv4/icmp_ratemask; echo >ipv6/icmp/ratemask`, i+1, out.Address.Addr()))
	}
	w.m.Apply(w.manifest(func(string) string { return "" }), "--wait")
	w.tasks = w.m.AwaitTasks(len(worksNodes) + 1)
	w.ranges = []string{"198.18.0.0/16", "198.18.0.0/24", "198.18.1.0/24", "198.18.1.20", "2001:db8::/32", "2001:db8:e::/48", w.m.Address.Masked().String()}
	for i, n := range nodes {
		subnet := harness.Item[v1.Node](w.m, "nodes", n.Name).Status.Subnet
		card, bridge, mesh := n.Address.Addr().String(), netip.MustParsePrefix(subnet).Addr().Next().String(), v1.MeshAddress("10.0.0.0/16", subnet).String()
		for _, address := range []string{card, bridge, mesh} {
			atNodes = append(atNodes, w.echoAt(n.NetNS, address, address, false)...)
		}
		published = append(published, endpoint{card, card, worksPublished, true})
		atNodes = append(atNodes, w.echoAt(n.NetNS, fmt.Sprint("2001:db8::", i+1), fmt.Sprint("2001:db8::", i+1), false)...)
		w.ranges = append(w.ranges, card)
	}
	for _, task := range w.tasks {
		if task.Spec.NetworkOf == "" {
			atTasks = append(atTasks, w.echoAt(netNS(w.Cluster, task), task.Status.Address, task.Status.Address, true)...)
			vip := vipOf(w.m, task.Spec.Service, func(v *v1.VIPSpec) bool { return len(v.Backends) == 1 }).Address
			atServices = append(atServices, endpoint{vip, vip, 443, true}, endpoint{"service/" + task.Spec.Service, vip, 443, true})
		}
	}
	published = append(published, endpoint{word: hostGateway, port: worksPublished, byNetworks: true})
	w.places = [][]endpoint{byName, byName, byAddress, byAddress, atNodes, published, atTasks, atServices}
	for _, task := range w.tasks {
		for _, to := range []endpoint{byAddress[len(byAddress)-1], published[0], published[1]} {
			w.Await(fmt.Sprint(task.Metadata.Name, " reaches ", to), func() bool { return w.exchangeByte(task, "tcp", to, time.Second) == nil })
		}
	}
	return w
}

// manifest has the services with some more fields each, and a guest in the network namespace of poller.
func (w *works) manifest(more func(service string) string) (text string) {
	const service = "--- {apiVersion: warren.io/v1, kind: Service, metadata: {name: %s}, spec: {image: 'warren.io/hello:1', %s}}\n"
	for _, name := range meta.SortedKeys(worksNodes) {
		publish := ""
		if name == "shop" {
			publish = fmt.Sprint(", publish: Cluster, hostPort: ", worksPublished)
		}
		text += fmt.Sprintf(service, name, fmt.Sprintf("placement: {constraints: [node.name == %s]}, dns: {forwarders: [%s]},\n"+
			"  ports: [{port: 443%s}, {port: 443, protocol: UDP%[3]s}]%s", worksNodes[name], worksNameServer, publish, more(name)))
	}
	return strings.ReplaceAll(text+fmt.Sprintf(service, "guest", "networkOf: poller, env: {PORT: '8081'}"), "--- ", "---\n")
}

// redraw changes all rules, and waits until the nodes have confirmed the fences.
func (w *works) redraw() {
	closed := []v1.ClosedRange{}
	for _, text := range someOf(w, 6, w.ranges...) {
		except := someOf(w, 2, "service/red", "service/poller", "service/guest", "service/db", "service/shop")
		closed = append(closed, v1.ClosedRange{Range: text, Except: except})
	}
	patch, services := `{"spec": {"closedRanges": `+jsonOf(closed)+`}}`, w.manifest(w.drawFields)
	w.rules = patch + "\n" + services
	w.m.Ctl("patch", "cluster/warren", "--type=merge", "-p", patch)
	w.m.Apply(services)
	for _, task := range w.tasks {
		w.Await("the fence of "+task.Metadata.Name+" is confirmed", func() bool {
			return !strings.Contains(fmt.Sprint(w.ask(task, "192.0.2.9").Uncertain), "has not confirmed")
		})
	}
}

func jsonOf(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func (w *works) drawFields(service string) string {
	fields := ",\n  networks: " + jsonOf(append([]string{}, someOf(w, 2, "default", "office", "plant")...))
	switch draw := w.IntN(6); {
	case draw == 0 && service != "shop":
		return fields + ", internal: true"
	case draw <= 1:
		return fields
	}
	egress := v1.Egress{Mode: oneOf(w, "", "", "", v1.EgressReport)}
	for range w.IntN(6) {
		d := v1.Destination{To: oneOf(w, append([]string{"0.0.0.0/0", "::/0", "10.0.0.0/8", "erp.example.com", "*.example.com", "*.org"}, w.ranges...)...)}
		if outer, err := v1.ParseRange(d.To); err == nil {
			for _, text := range someOf(w, 3, w.ranges...) {
				if inner, _ := v1.ParseRange(text); outer.Overlaps(inner) && outer.Bits() < inner.Bits() {
					d.Except = append(d.Except, text)
				}
			}
		}
		d.Ports = someOf[v1.DestinationPort](w, 4, "443", "443/udp", "500-9000", "502-8050/udp", "8050")
		egress.Allow = append(egress.Allow, d)
	}
	return fields + ", egress: " + jsonOf(egress)
}

func (w *works) ask(from v1.Task, to string) (a reach.Answer) {
	w.T.Helper()
	r := w.m.Try("network", "reach", "-o", "json", "service/"+from.Spec.Service, to)
	if json.Unmarshal([]byte(r.Out), &a) != nil || a.Allowed != (r.OK()) {
		w.T.Fatalf("network reach %s %s: %v", from.Spec.Service, to, r)
	}
	return a
}

// answer reads network reach as a user does: an uncertain answer for a name leads to a second question, for the address.
func (w *works) answer(from v1.Task, network string, to endpoint) reach.Answer {
	port := fmt.Sprint(to.port, "/", network)
	a := w.ask(from, net.JoinHostPort(to.word, port))
	if to.port == worksPublished && strings.Contains(a.Reason, "no published port") {
		a.Allowed = false
	}
	if worksNames[to.word] != "" && len(a.Uncertain) > 0 {
		if b := w.ask(from, net.JoinHostPort(to.address, port)); b.Allowed || b.Cause == fence.Closed {
			return b
		}
	}
	return a
}

// send returns nil if a byte comes back. A confirmed fence gets no second try.
func (w *works) send(from v1.Task, network string, to endpoint, expected bool) (err error) {
	if worksNames[to.word] != "" {
		lookup(w.Cluster, w.ownerOf(from), to.word)
	}
	if !to.byNetworks {
		return w.exchangeByte(from, network, to, map[bool]time.Duration{true: 20 * time.Second, false: time.Second}[expected])
	}
	for began := time.Now(); time.Since(began) < harness.Timeout/9; time.Sleep(25 * time.Millisecond) {
		if err = w.exchangeByte(from, network, to, time.Second); (err == nil) == expected {
			break
		}
	}
	return err
}

func (w *works) ownerOf(task v1.Task) v1.Task {
	task.Metadata.Name = cmp.Or(task.Spec.NetworkTask, task.Metadata.Name)
	return task
}

func (w *works) exchangeByte(from v1.Task, network string, to endpoint, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(w.T.Context(), patience)
	defer cancel()
	conn, err := dial(netNS(w.Cluster, w.ownerOf(from)))(ctx, network, net.JoinHostPort(to.address, strconv.Itoa(to.port)))
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	if _, err = conn.Write([]byte{1}); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

// echoAt binds the address itself, so that replies by UDP come from it.
func (w *works) echoAt(ns, word, address string, byNetworks bool) (all []endpoint) {
	for _, port := range worksPorts {
		at := net.JoinHostPort(address, strconv.Itoa(port))
		var stream net.Listener
		var packets net.PacketConn
		w.Await("an address to listen at "+at, func() bool {
			return netif.InNamespace(ns, func() (err error) { stream, err = net.Listen("tcp", at); return err }) == nil
		})
		if err := netif.InNamespace(ns, func() (err error) { packets, err = net.ListenPacket("udp", at); return err }); err != nil {
			w.T.Fatal(err)
		}
		w.T.Cleanup(func() { _, _ = stream.Close(), packets.Close() })
		go func() {
			for c, err := stream.Accept(); err == nil; c, err = stream.Accept() {
				go func() { _, _ = io.CopyN(c, c, 1); _ = c.Close() }()
			}
		}()
		go func() {
			for _, from, err := packets.ReadFrom(nil); err == nil; _, from, err = packets.ReadFrom(nil) {
				_, _ = packets.WriteTo([]byte{1}, from)
			}
		}()
		all = append(all, endpoint{word, address, port, byNetworks})
	}
	return all
}

func (w *works) serveNames(at *harness.Node) {
	var packets net.PacketConn
	if err := at.Do(func() (err error) { packets, err = net.ListenPacket("udp4", worksNameServer+":53"); return err }); err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = packets.Close() })
	go func() {
		_ = dns.ActivateAndServe(nil, packets, dns.HandlerFunc(func(to dns.ResponseWriter, query *dns.Msg) {
			q, reply := query.Question[0], new(dns.Msg).SetReply(query)
			reply.RecursionAvailable = true
			if address := worksNames[strings.TrimSuffix(q.Name, ".")]; address != "" && q.Qtype == dns.TypeA {
				record, _ := dns.NewRR(q.Name + " 60 A " + address)
				reply.Answer = []dns.RR{record}
			}
			_ = to.WriteMsg(reply)
		}))
	}()
}
