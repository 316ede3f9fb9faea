package api

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/health"
)

// recorder has the same refusals for every task but that on the node called broken.
type recorder struct{ calls atomic.Int64 }

func (r *recorder) Refusals(_ context.Context, task string) ([]fence.Refusal, error) {
	if r.calls.Add(1); task == "broken" {
		return nil, errors.New("no answer\ntry: again")
	}
	refusal := func(address, name string, protocol v1.Protocol, port uint16, packets uint64) fence.Refusal {
		return fence.Refusal{Target: fence.Target{Address: netip.MustParseAddr(address), Name: name, Protocol: protocol, Port: port},
			Packets: packets, Age: 3 * time.Second}
	}
	erp := refusal("192.0.2.9", "erp.example.com", v1.TCP, 443, 4)
	erp.OtherNames = []string{"alias.example.com"}
	return []fence.Refusal{refusal("192.0.2.1", "", v1.TCP, 80, 9), refusal("192.168.10.7", "", v1.TCP, 502, 1),
		refusal("2001:db8::1", "", v1.UDP, 123, 2), erp}, nil
}

// inputWith returns a service that has one task on each of four nodes, which has the name of its node.
func inputWith(egress *v1.Egress, closed ...v1.ClosedRange) *health.Input {
	cluster, svc := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("web")
	cluster.Spec.ClosedRanges, svc.Spec.Egress = closed, egress
	objects := []meta.Object{cluster, svc}
	for _, name := range []string{"a", "b", "broken", "down"} {
		n, t := meta.New[v1.Node](name), meta.New[v1.Task](name)
		n.Status.State = v1.NodeReady
		if name == "down" {
			n.Status.State = v1.NodeDown
		}
		t.Spec.Service, t.Spec.Node, t.Spec.Egress, t.Status.Address = "web", name, egress, "10.0.1.2"
		objects = append(objects, n, t)
	}
	return &health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1), Now: time.Now()}
}

var web = meta.Key{Kind: v1.ServiceKind.Name, Name: "web"}

func TestRefusalsOfAService(t *testing.T) {
	in := inputWith(&v1.Egress{Mode: v1.EgressReport, Allow: []v1.Destination{{To: "192.0.2.1"}}}, v1.ClosedRange{Range: "192.168.10.0/24"})
	r := &recorder{}
	got := strings.Join(explainRefusals(t.Context(), r, in, web), "\n")
	want := `would refuse erp.example.com:443 at 192.0.2.9: 8 packets, the last 3s ago
  to allow it, add to egress.allow: - {to: erp.example.com, ports: [443]}
  it has also found that address as alias.example.com; allow each name that the program uses
would refuse [2001:db8::1]:123/udp: 4 packets, the last 3s ago
  to allow it, add to egress.allow: - {to: "2001:db8::1", ports: [123/udp]}
refused 192.168.10.7:502: 2 packets, the last 3s ago; the range 192.168.10.0/24 is closed
  to allow it, an admin has to run: warrenctl cluster set closed-range=192.168.10.0/24,except=service/web
what node broken has refused is not known, since it did not tell: no answer
what node down has refused is not known, since it is down`
	if got != want || r.calls.Load() != 3 {
		t.Errorf("after %d calls:\n%s\nwant, after 3:\n%s", r.calls.Load(), got, want)
	}
}

// scan is the record of a task that has tried many ports, each as often as its number says.
type scan struct{ calls atomic.Int64 }

func (s *scan) Refusals(context.Context, string) (all []fence.Refusal, _ error) {
	s.calls.Add(1)
	for port := range uint16(30) {
		to := fence.Target{Address: netip.MustParseAddr("192.0.2.9"), Protocol: v1.TCP, Port: port + 1}
		all = append(all, fence.Refusal{Target: to, Packets: uint64(to.Port)})
	}
	return all, nil
}

func TestRefusalsAreLimited(t *testing.T) {
	in, s := inputWith(&v1.Egress{}), &scan{}
	lines := explainRefusals(t.Context(), s, in, web)
	if !strings.HasPrefix(lines[0], "refused 192.0.2.9:30: ") || lines[40] != "and up to 10 more destinations, with fewer packets" {
		t.Errorf("want the 20 with the most packets:\n%s", strings.Join(lines, "\n"))
	}
	task := meta.New[v1.Task]("a")
	task.Spec.Node, task.Status.Address, s = "a", "10.0.1.2", &scan{}
	_, remarks := collectRefusals(t.Context(), s, in, slices.Repeat([]*v1.Task{task}, 25))
	if s.calls.Load() != 20 || len(remarks) != 1 || !strings.Contains(remarks[0], "20 of its 25 tasks") {
		t.Errorf("%d calls for 25 tasks, and the remarks %q", s.calls.Load(), remarks)
	}
}

func TestNoFenceCausesNoCalls(t *testing.T) {
	r := &recorder{}
	in := inputWith(nil, v1.ClosedRange{Range: "192.168.10.0/24", Except: []string{"service/web"}})
	if lines := explainRefusals(t.Context(), r, in, web); len(lines) > 0 || r.calls.Load() > 0 {
		t.Errorf("%d calls: %q", r.calls.Load(), lines)
	}
}
