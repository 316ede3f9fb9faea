package access

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// checkNodeDebugging leaves the jobs that debug a node to admins.
func (p person) checkNodeDebugging(ops ...store.Op) error {
	for _, op := range ops {
		if node := debuggedNode(op.Object); node != "" && op.Verb == store.Put {
			return p.denied("to debug node/"+node, v1.RoleAdmin)
		}
	}
	return nil
}

// CheckEnter keeps the caller of ctx out of a container in which an admin debugs a node, unless it is an admin, too.
func (a *Authorizer) CheckEnter(ctx context.Context, container string) error {
	c := CallerOf(ctx)
	if c.Role != v1.RoleOperator { // lesser roles enter no task
		return nil
	}
	task := v1.TaskOf(container)
	o, err := store.Find(ctx, a.Store, meta.Key{Kind: v1.TaskKind.Name, Name: task})
	if node := debuggedNode(o); node != "" {
		err = c.forbidden("to debug node/"+node, v1.RoleAdmin)
		a.OnDenied(c, err)
	}
	return err
}

// debuggedNode returns the node that an object debugs, or "". The object may be nil.
func debuggedNode(o meta.Object) string {
	var target *v1.DebugTarget
	switch o := o.(type) {
	case *v1.Job:
		target = o.Spec.Debug
	case *v1.Task:
		target = o.Spec.Debug
	case *v1.Trial: // the leader writes these when it rolls back
		changes, _ := o.Spec.Changes() // what cannot be read is not written either
		for _, c := range changes {
			if node := debuggedNode(c.Was); node != "" {
				return node
			}
		}
	}
	if target == nil || target.Task != "" {
		return ""
	}
	return target.Node
}
