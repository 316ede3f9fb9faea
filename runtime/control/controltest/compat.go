package controltest

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// releases are those to which a manager may go back, followed by the current one.
var releases = []string{"0.2.1", "0.2.2", "0.2.3", "0.2.4", "0.2.5", "0.2.6", "0.2.7"}

// checkFallbacks repeats a case beside a manager whose upgrade is not confirmed. The controller must then write
// nothing that the earlier release cannot read.
func checkFallbacks(t *testing.T, fresh func() (*Case, control.Controller)) {
	t.Helper()
	current := slices.Index(releases, meta.Release)
	if current < 0 {
		t.Fatalf("add %s to the releases in runtime/control/controltest/compat.go", meta.Release)
	}
	for _, release := range releases[:current] {
		c, k := fresh()
		objects := c.Objects(t)
		isNewer := func(o meta.Object) bool { return len(v1.UnreadableFields(o, release)) > 0 }
		if slices.ContainsFunc(objects, isNewer) {
			continue // the case cannot occur before the confirmation
		}
		snap := control.NewSnapshot(v1.Kinds, append(objects, unconfirmedNode(release)), 1000)
		for _, op := range reconcile(t, k, snap, c).ops {
			if op.Verb == store.Put && op.Key.Name != unconfirmedName && isNewer(op.Object) {
				t.Errorf("%s gets %v while a manager can go back to %s: ask v1.ManagerLacking first",
					op.Key, v1.UnreadableFields(op.Object, release), release)
			}
		}
	}
}

const unconfirmedName = "unconfirmed"

func unconfirmedNode(fallback string) *v1.Node {
	n := meta.New[v1.Node](unconfirmedName)
	n.Status = v1.NodeStatus{Role: v1.RoleManager, Version: meta.Release, FallbackVersion: fallback}
	return n
}
