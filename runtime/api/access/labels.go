package access

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store"
)

// relabeling is a change of the labels of a node.
type relabeling struct {
	node          string
	before, after map[string]string
}

// checkLabels keeps operators from the labels by which nodes get their settings.
func (p person) checkLabels(ctx context.Context, ops ...store.Op) error {
	var all []relabeling
	for _, op := range ops {
		some, err := p.relabelings(ctx, op)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	if len(all) == 0 {
		return nil
	}
	cluster, err := store.Find(ctx, p.Store, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if cluster == nil {
		return err
	}
	for _, r := range all {
		if label := nodesettings.ChangedLabel(cluster.(*v1.Cluster).Spec.NodeSettings, r.before, r.after); label != "" {
			return p.denied(fmt.Sprintf("to change the label %s, which selects the settings of node/%s", label, r.node), v1.RoleAdmin)
		}
	}
	return nil
}

func (p person) relabelings(ctx context.Context, op store.Op) (all []relabeling, err error) {
	if n, ok := op.Object.(*v1.Node); ok && op.Verb == store.Put {
		stored, err := store.Find(ctx, p.Store, op.Key)
		return []relabeling{{op.Key.Name, labelsOf(stored), labelsOf(n)}}, err
	}
	tried, err := p.triedNodes(ctx, op)
	for name, c := range tried {
		all = append(all, relabeling{name, labelsOf(c.Is), labelsOf(c.Was)})
	}
	return all, err
}

func labelsOf(o meta.Object) map[string]string {
	if o == nil {
		return nil
	}
	return o.Meta().Labels
}
