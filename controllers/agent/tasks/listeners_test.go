package tasks

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// A deleted server closes its port long before it ends. Waiting for it would prolong the outage.
func TestSuccessorOfStoppingTask(t *testing.T) {
	for _, listened := range []bool{true, false} {
		old, next := meta.New[v1.Task]("app-1-1"), meta.New[v1.Task]("app-1-2")
		old.Spec.Slot, old.Metadata.Deleted = 1, controltest.Start
		old.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
		next.Spec.Slot, next.Metadata.UID = 1, 2
		next.Metadata.Annotate(v1.AnnotationFollowsUnlessListening, "n1")
		c, all := &Controller{Listens: func(host.State) bool { return listened }}, []*v1.Task{old, next}

		c.listeners = c.findListeners(all[:1], []host.State{{Name: "app-1-1", Phase: host.Running}})
		c.listeners = c.findListeners(all, []host.State{{Name: "app-1-1", Phase: host.Stopping}})
		if waits := c.followsNonListener(next, all); waits == listened {
			t.Errorf("the predecessor has listened: %v; the successor waits: %v", listened, waits)
		}
	}
}
