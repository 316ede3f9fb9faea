package access

import (
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOperatorsCannotChangeLabelsThatSelectSettings(t *testing.T) {
	type labels = map[string]string
	node := func(l labels) *v1.Node {
		n := meta.New[v1.Node]("n1")
		n.Metadata.Labels = l
		return n
	}
	cluster, stored := meta.New[v1.Cluster](v1.ClusterName), node(labels{"kind": "office"})
	cluster.Spec.NodeSettings = []v1.NodeSettingsRule{{
		Nodes: v1.NodeSelector{Constraints: []string{"node.labels.kind != office", "node.labels.scanner exists"}},
		Set:   v1.NodeSettings{HostPaths: []string{"/srv"}},
	}}
	for name, x := range map[string]struct {
		labels labels
		want   error
	}{
		"another label": {labels{"kind": "office", "zone": "roof"}, nil},
		"changed":       {labels{"kind": "till"}, store.ErrForbidden},
		"removed":       {nil, store.ErrForbidden},
		"added empty":   {labels{"kind": "office", "scanner": ""}, store.ErrForbidden},
	} {
		trial := meta.New[v1.Trial]("labels")
		if err := trial.Spec.SetChanges([]v1.TrialChange{{Was: node(x.labels), Is: stored}}); err != nil {
			t.Fatal(err)
		}
		operator := person{Store: memstore.New(cluster, stored), caller: Caller{Name: "anna", Role: v1.RoleOperator},
			onDenied: func(Caller, error) {}}
		for _, o := range []meta.Object{trial, node(x.labels)} {
			_, err := operator.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
			if !errors.Is(err, x.want) {
				t.Errorf("%s, by %s: error = %v, want %v", name, o.Key(), err, x.want)
			}
		}
	}
}
