package why

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/policy"
)

// defersStop reports whether the leader waits for the update lock of a task.
func defersStop(t *v1.Task) bool {
	return t.Metadata.Deleted.IsZero() && !t.Status.StopRequest.Deadline.IsZero()
}

// firstDeferring returns a task for whose update lock the leader waits, or nil.
func firstDeferring(tasks []*v1.Task) *v1.Task {
	if i := slices.IndexFunc(tasks, defersStop); i >= 0 {
		return tasks[i]
	}
	return nil
}

// deferringPredecessor returns the task whose update lock keeps a new one from starting, or nil.
func (v *Input) deferringPredecessor(t *v1.Task) *v1.Task {
	if !policy.AwaitsTurn(t) {
		return nil
	}
	inOtherSlot := func(old *v1.Task) bool { return !v1.SameSlot(old, t) }
	return firstDeferring(slices.DeleteFunc(v.tasks(v1.ByService, t.Spec.Service), inOtherSlot))
}

func describeLockWait(holder *v1.Task) string {
	return fmt.Sprintf("waits for the update lock of %s, until %s at most",
		holder.Metadata.Name, holder.Status.StopRequest.Deadline.Format(time.RFC3339))
}

// awaitsRetirement reports whether site retire, and not a reboot, was the last to wait for the update locks on a node.
func (v *Input) awaitsRetirement(node string) bool {
	if n := get[v1.Node](v, node); n != nil && n.Status.Reboot.State == v1.RebootLocked {
		return false
	}
	revisionOf := func(reason string) int64 {
		if e := get[v1.Event](v, v1.EventName(meta.Key{Kind: v1.NodeKind.Name, Name: node}, reason)); e != nil {
			return e.Metadata.Revision
		}
		return 0
	}
	return revisionOf("RetirementDeferred") > revisionOf("RebootDeferred")
}

// addUpdateLocks says which tasks make something wait, and how to override that.
func (s *explainer) addUpdateLocks(tasks ...*v1.Task) {
	named := map[*v1.Task]bool{} // a guest also stands for its owner
	for _, t := range tasks {
		if defersStop(t) {
			t = s.awaitedLocker(t)
		}
		if named[t] {
			continue
		}
		named[t] = true
		holds := t.Status.UpdateLock == v1.LockHeld && t.Status.Ready && t.Spec.UpdateLock != nil
		switch name := t.Metadata.Name; {
		case !holds, s.lost(t), !t.Metadata.Deleted.IsZero():
		case defersStop(t):
			left := max(t.Status.StopRequest.Deadline.Sub(s.Now), 0).Round(time.Second)
			s.addDetail("%s holds its update lock, which defers its stop for another %s at most", name, left)
			s.addCommand("warrenctl delete task/%s   # stops it in spite of its lock", name)
		case s.awaitsRestore(t):
			s.addDetail("%s holds its update lock, which defers the restore of a snapshot for %s at most",
				name, *t.Spec.UpdateLock.Timeout)
		case s.awaitsRetirement(t.Spec.Node):
			s.addDetail("%s holds its update lock, which defers the retirement of node %s for %s at most",
				name, t.Spec.Node, *t.Spec.UpdateLock.Timeout)
		default:
			s.addDetail("%s holds its update lock, which defers the reboot of node %s for %s at most",
				name, t.Spec.Node, *t.Spec.UpdateLock.Timeout)
			s.addCommand("warrenctl node reboot %s --ignore-locks", t.Spec.Node)
		}
	}
}
