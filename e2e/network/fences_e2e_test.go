//go:build e2e

package network

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// serviceOn returns the manifest of a service on one node, whose failed updates are rolled back.
func serviceOn(name, node, more string) string {
	return "{apiVersion: warren.io/v1, kind: Service, metadata: {name: " + name + "}, spec: {image: 'warren.io/hello:1', " +
		"placement: {constraints: [node.name == " + node + "]}, update: {failureAction: Rollback, monitor: 2s}, " + more + "}}"
}

// failFencedUpdate gives the only service internal and a version that crashes, and returns its task after the rollback.
func failFencedUpdate(m *harness.Node, name, node string) v1.Task {
	m.T.Helper()
	m.Apply(serviceOn(name, node, "internal: true, args: [-exit=1]"))
	m.Await("the update is rolled back", func() bool {
		all := harness.Items[v1.Service](m, "services")
		return len(all) == 1 && all[0].Status.Rollout != nil && all[0].Status.Rollout.Phase == v1.RolledBack
	})
	isBack := func(t v1.Task) bool { return len(t.Spec.Args) == 0 && t.Spec.Internal }
	return awaitOnly(m, name, "runs its earlier version with internal", isBack)
}

// TestRollbackKeepsInternal takes internal through a rollback and an undo, and then changes it in place.
func TestRollbackKeepsInternal(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m")[0]
	outside := startOutside(c) + ":8080"
	m.Apply(serviceOn("web", "m", ""), "--wait")
	if err := connects(c, awaitOnly(m, "web", "runs", nil), outside); err != nil {
		t.Fatalf("without a fence: %v", err)
	}
	task := failFencedUpdate(m, "web", "m")
	expect := func(when string, reaches bool) {
		t.Helper()
		if err := connects(c, task, outside); (err == nil) != reaches {
			t.Errorf("%s: %v, want reachable: %t", when, err, reaches)
		}
		if now := awaitOnly(m, "web", "runs", nil); now.Status.PID != task.Status.PID {
			t.Fatalf("%s: %s has become %s, with another process", when, task.Metadata.Name, now.Metadata.Name)
		}
	}
	awaitOnly(m, "web", "reports its fence", func(t v1.Task) bool { return t.Status.Fence != "" })
	expect("after the rollback", false)
	m.Ctl("rollout", "undo", "service/web")
	m.Ctl("rollout", "status", "service/web")
	expect("after an undo", false)
	m.Apply(serviceOn("web", "m", ""), "--wait")
	expect("without internal", true)
	m.Apply(serviceOn("web", "m", "internal: true"), "--wait")
	expect("with internal again", false)
}
