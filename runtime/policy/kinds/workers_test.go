package kinds

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestWorkersSeeTheFallbackOfManagers(t *testing.T) {
	n := meta.New[v1.Node]("m")
	n.Status = v1.NodeStatus{Role: v1.RoleManager, Version: meta.Release, FallbackVersion: meta.LastRelease}
	if got := v1.EffectiveRelease(onlyMesh(n)); got != meta.LastRelease {
		t.Errorf("for a worker, the manager counts as %s, want the last release", got)
	}
}
