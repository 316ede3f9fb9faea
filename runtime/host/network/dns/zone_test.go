package dns

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

var update = flag.Bool("update", false, "write testdata/answers.txt anew; read the difference before it is committed")

func backend(task string, slot int, address string) v1.Backend {
	return v1.Backend{Task: task, Slot: slot, Node: "n1", Address: address}
}

func tcp(port, target int) v1.ServicePort {
	return v1.ServicePort{Port: port, TargetPort: target, Protocol: v1.TCP}
}

var someServices = []host.Service{
	{Name: "batch"},
	{Name: "com", VIPSpec: v1.VIPSpec{Address: "10.1.0.3", Ports: []v1.ServicePort{tcp(80, 80)}}},
	{Name: "db", VIPSpec: v1.VIPSpec{Ports: []v1.ServicePort{tcp(5432, 5432)}, Backends: []v1.Backend{backend("db-1-1", 1, "10.0.1.5"), backend("db-2-1", 2, "10.0.2.5")}}},
	{Name: "logs", VIPSpec: v1.VIPSpec{Backends: []v1.Backend{backend("logs-n1-4", 0, "10.0.2.9")}}},
	{Name: "shop.eu", VIPSpec: v1.VIPSpec{Ports: []v1.ServicePort{tcp(80, 80)}, Backends: []v1.Backend{backend("shop.eu-1-1", 1, "10.0.1.7")}}},
	{Name: "mail-store", VIPSpec: v1.VIPSpec{Address: "10.1.0.6", Aliases: []string{"mail_db", "store.lan", "web", "cache"}}},
	{Name: "shop-cache", VIPSpec: v1.VIPSpec{Address: "10.1.0.7", Aliases: []string{"cache"}}},
	{Name: "shop-my-db", VIPSpec: v1.VIPSpec{Ports: []v1.ServicePort{tcp(80, 80)}, Backends: []v1.Backend{backend("shop-my-db-1-1", 1, "10.0.1.8")}}},
	{Name: "sync", VIPSpec: v1.VIPSpec{Ports: []v1.ServicePort{tcp(80, 80)}, Backends: []v1.Backend{backend("sync-n2.example.com-4", 0, "10.0.2.8")}}},
	{Name: "two..dots", VIPSpec: v1.VIPSpec{Address: "10.1.0.4"}},
	{Name: "web", VIPSpec: v1.VIPSpec{Address: "10.1.0.1", Ports: []v1.ServicePort{tcp(80, 8080), {Port: 53, TargetPort: 53, Protocol: v1.UDP}},
		Backends: []v1.Backend{backend("web-1-7", 1, "10.0.1.2"), backend("web-2-1", 2, "10.0.2.2")}}},
}

var someNetworks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16"), netip.MustParsePrefix("10.1.0.0/16")}

// machine is a client that is no task.
var machine = client{task: func() host.DNSClient { return host.DNSClient{} }}

func ask(name, kind string) *dns.Msg {
	return new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.StringToType[kind])
}

// render sorts an answer, since tasks are shuffled.
func render(m *dns.Msg, yield bool) string {
	if m == nil {
		return "  asks others\n"
	}
	var b strings.Builder
	if yield {
		b.WriteString("  asks others first\n")
	}
	fmt.Fprintf(&b, "  %s\n", dns.RcodeToString[m.Rcode])
	for _, part := range []struct {
		name string
		rrs  []dns.RR
	}{{"", m.Answer}, {"authority: ", m.Ns}, {"additional: ", m.Extra}} {
		var lines []string
		for _, rr := range part.rrs {
			lines = append(lines, "  "+part.name+strings.ReplaceAll(rr.String(), "\t", " ")+"\n")
		}
		slices.Sort(lines)
		b.WriteString(strings.Join(lines, ""))
	}
	return b.String()
}

func TestAnswers(t *testing.T) {
	questions, err := os.ReadFile("testdata/questions.txt")
	if err != nil {
		t.Fatal(err)
	}
	table := newTable(someServices, someNetworks)
	var got strings.Builder
	for line := range strings.Lines(string(questions)) {
		got.WriteString(line)
		if name, kind, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != "#" {
			got.WriteString(render(table.answer(ask(name, kind), machine)))
		}
	}
	if *update {
		if err := os.WriteFile("testdata/answers.txt", []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile("testdata/answers.txt")
	if err != nil || string(want) != got.String() {
		t.Errorf("%v; got\n%s", err, got.String())
	}
}

func TestPeersFindBlockedTasks(t *testing.T) {
	s := newService(host.Service{Name: "db", Blocked: []v1.Backend{backend("db-2-1", 2, "10.0.2.5")},
		VIPSpec: v1.VIPSpec{TaskAliases: []string{"peers"}, Backends: []v1.Backend{backend("db-1-1", 1, "10.0.1.5")}}})
	for _, c := range []struct {
		name, before string
		want         int
	}{{"db", "", 1}, {"tasks.db", "tasks", 2}, {"peers", "", 2}, {"db-2.db", "db-2", 1}} {
		var found target
		if !found.parse(s, c.name, c.before) || len(found.tasks) != c.want {
			t.Errorf("%s stands for %v, want %d tasks", c.name, found.tasks, c.want)
		}
	}
}
