package why

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestUnboundFenceIsWarnedOf(t *testing.T) {
	r := newRig(t)
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.SetDefaults()
	cluster.Spec.Allow = []v1.Permission{v1.AllowHostNetwork}
	r.put(cluster)
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.HostNetwork = true }))
	r.run("web-1-1")
	if got := r.ask("Service", "web"); strings.Contains(got, "get around") {
		t.Errorf("without a fence: %s", got)
	}
	cluster = meta.CloneOf(cluster)
	cluster.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.168.10.0/24"}}
	r.put(cluster)
	for kind, name := range map[string]string{"Service": "web", "Task": "web-1-1"} {
		if got := r.ask(kind, name); strings.Count(got, "service/web has hostNetwork, by which its tasks can get around") != 1 {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestLostExceptionIsNamed(t *testing.T) {
	cluster, poller := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("poller")
	owner, guest := meta.New[v1.Task]("poller-1-1"), meta.New[v1.Task]("side-1-1")
	owner.Spec = v1.TaskSpec{Service: "poller", Node: "n1"}
	guest.Spec = v1.TaskSpec{Service: "side", Node: "n1", NetworkTask: "poller-1-1"}
	guest.Spec.NetworkOf = "poller"
	const warning = "service/poller loses the closed range 192.168.10.0/24 despite its exception: there is none for service/side,"
	for except, isLost := range map[string]bool{"service/poller": true, "service/poller service/side": false, "": false} {
		cluster.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.168.10.0/24", Except: strings.Fields(except)}}
		a, _ := Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{cluster, poller, owner, guest}, 0)}, poller.Key())
		if got := strings.Join(a.Lines(), "\n"); strings.Contains(got, warning) != isLost {
			t.Errorf("except for %q: %s", except, got)
		}
	}
}
