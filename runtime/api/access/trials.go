package access

import (
	"bytes"
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// triedNodes returns what an operation records in a Trial about nodes, by their names. The leader writes the earlier
// objects when it rolls back, so they need the rights of whoever records them.
func (p person) triedNodes(ctx context.Context, op store.Op) (map[string]v1.TrialChange, error) {
	trial, ok := op.Object.(*v1.Trial)
	if !ok || op.Verb != store.Put {
		return nil, nil
	}
	stored, err := store.Find(ctx, p.Store, op.Key)
	if err != nil {
		return nil, err
	}
	if was, ok := stored.(*v1.Trial); ok && bytes.Equal(was.Spec.Objects, trial.Spec.Objects) {
		return nil, nil
	}
	nodes := map[string]v1.TrialChange{}
	changes, _ := trial.Spec.Changes() // what cannot be read is not written either
	for key, c := range changes {
		if key.Kind == v1.NodeKind.Name {
			nodes[key.Name] = c
		}
	}
	return nodes, nil
}

// checkTriedRoles denies a Trial whose rollback would change the role of a node.
func (p person) checkTriedRoles(ctx context.Context, ops ...store.Op) error {
	for _, op := range ops {
		nodes, err := p.triedNodes(ctx, op)
		if err != nil {
			return err
		}
		for _, name := range meta.SortedKeys(nodes) {
			if !sameRole(nodes[name]) {
				return p.denied("to change the role of node/"+name, v1.RoleAdmin)
			}
		}
	}
	return nil
}

func sameRole(c v1.TrialChange) bool {
	was, wasNode := c.Was.(*v1.Node)
	is, isNode := c.Is.(*v1.Node)
	return wasNode && isNode && was.Spec.Role == is.Spec.Role && was.Spec.ManagerMode == is.Spec.ManagerMode
}
