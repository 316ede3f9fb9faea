package controltest

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// checkLastRelease repeats a case beside a manager whose upgrade is not confirmed. The controller must then write
// nothing that the last release cannot read.
func (c *Case) checkLastRelease(t *testing.T, k control.Controller) {
	t.Helper()
	objects := c.Objects(t)
	isNewer := func(o meta.Object) bool { return len(v1.UnreadableFields(o, meta.LastRelease)) > 0 }
	if slices.ContainsFunc(objects, isNewer) {
		return // the case cannot occur before the confirmation
	}
	manager := meta.New[v1.Node]("unconfirmed")
	manager.Status = v1.NodeStatus{Role: v1.RoleManager, Version: meta.Release, FallbackVersion: meta.LastRelease}
	snap := control.NewSnapshot(v1.Kinds, append(objects, manager), 1000)
	for _, op := range reconcile(t, k, snap, c).ops {
		if op.Verb == store.Put && op.Key != manager.Key() && isNewer(op.Object) {
			t.Errorf("%s gets %v while a manager can go back to %s: ask v1.ManagerLacking first",
				op.Key, v1.UnreadableFields(op.Object, meta.LastRelease), meta.LastRelease)
		}
	}
}
