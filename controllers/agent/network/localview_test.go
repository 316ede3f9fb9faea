package network

import (
	"net/netip"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestUnlistedTasksAreLastResort(t *testing.T) {
	const unready, successor, listed, own = "10.0.2.2", "10.0.2.3", "10.0.3.2", "10.0.1.2"
	vip := meta.New[v1.VIP]("web")
	vip.Spec.Backends = []v1.Backend{{Slot: 1, Node: "n2", Address: unready}, {Slot: 2, Node: "n3", Address: listed}}
	replica := host.ReplicaOf("web", 1).Hash()
	updating := neighbour{subnet: netip.MustParsePrefix("10.0.2.0/24"), reported: true, tasks: []host.TaskReport{
		{Replica: replica, Address: netip.MustParseAddr(unready)},
		{Replica: replica, Address: netip.MustParseAddr(successor), Ready: true},
	}}
	silent := neighbour{silent: true}
	for name, c := range map[string]struct {
		n2, n3 neighbour
		want   string
	}{
		"a listed task serves":     {updating, neighbour{}, listed},
		"a listed task is blocked": {silent, neighbour{blocked: true}, listed},
		"no listed task serves":    {updating, silent, successor},
		"all others are silent":    {silent, silent, own},
	} {
		v := localView{node: "n1", neighbours: map[string]neighbour{"n2": c.n2, "n3": c.n3},
			ready: map[string][]v1.Backend{"web": {{Node: "n1", Address: own}}}}
		if got := v.correct(vip).Backends; len(got) != 1 || got[0].Address != c.want {
			t.Errorf("%s: backends = %v, want only %s", name, got, c.want)
		}
	}
}
