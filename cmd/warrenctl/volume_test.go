package warrenctl

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// What becomes of a deleted volume's data depends on whether its node can see to it.
func TestWhatIsKept(t *testing.T) {
	node := func(state v1.NodeState) *v1.Node {
		n := meta.New[v1.Node]("n1")
		n.Status.State = state
		return n
	}
	lost := meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: "Problem", Message: "its data is lost: /d/volumes/db-7 is missing"}}
	for want, c := range map[string]struct {
		node       *v1.Node
		conditions meta.Conditions
	}{
		"the data is kept on node n1 in /d/volumes/kept/db-7; a new volume db gets it back":                {node: node(v1.NodeReady)},
		"the data will be kept on node n1, which is Down, in /d/volumes/kept/db-7 once it is back; ":       {node: node(v1.NodeDown)},
		"node n1 no longer belongs to the cluster; any data on its machine stays there in /d/volumes/db-7": {},
		"the data cannot be kept on node n1 now: its data is lost: /d/volumes/db-7 is missing":             {node: node(v1.NodeReady), conditions: lost},
	} {
		v := meta.New[v1.Volume]("db")
		v.SetDefaults()
		v.Metadata.UID, v.Status = 7, v1.VolumeStatus{Node: "n1", Made: true, Path: "/d/volumes/db-7/data", Conditions: c.conditions}
		if got := resource.KeptDataText(v, c.node); !strings.HasPrefix(got, want) {
			t.Errorf("%s\nwant %s", got, want)
		}
		if v.Spec.Retain = v1.RetainDelete; resource.KeptDataText(v, c.node) != "" {
			t.Error("it says something of data that is to be removed")
		}
	}
}
