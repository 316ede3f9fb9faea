//go:build e2e

package node

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// The node has room for two tasks. A first task takes that of a second, and a higher priority that of a last one.
func TestPreemption(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	half := image + fmt.Sprintf("resources: {reservations: {cpu: %dm}}\n", harness.First[v1.Node](w, "nodes").Status.Capacity.CPU/2)
	awaitReady := func(ads, till int) {
		t.Helper()
		w.Await(fmt.Sprintf("%d tasks of ads and %d of till are ready", ads, till), func() bool {
			return w.Service("ads").Status.Ready == ads && w.Service("till").Status.Ready == till
		})
	}
	w.Apply(service("ads", half+"replicas: 2"), "--wait")
	before := w.Tasks("ads")

	w.Apply(service("till", half+"replicas: 2"))
	awaitReady(1, 1)
	checkAlive(w, before[0])
	if all := w.Events("service/ads", v1.ReasonPreempted); len(all) != 1 || !strings.Contains(all[0].Status.Message, "room for till-1-1") {
		t.Errorf("events = %+v, want one that names till-1-1", all)
	}
	if got := w.Try("why", "task/"+w.CurrentTasks("ads")[1].Metadata.Name).Out; !strings.Contains(got, "its room went to till-1-1") {
		t.Errorf("why does not name till-1-1:\n%s", got)
	}

	first := w.Tasks("till")[0]
	w.Apply(service("till", half+"replicas: 2\npriority: 10"))
	awaitReady(0, 2)
	checkAlive(w, first)

	w.Ctl("delete", "service", "till")
	w.Await("ads has its room again", func() bool { return w.Service("ads").Status.Ready == 2 })
}
