package why

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// awaitsRetirement reports whether site retire, and not a reboot, was the last to wait for the update locks on a node.
func (s *explainer) awaitsRetirement(node string) bool {
	if n := health.Get[v1.Node](&s.Input, node); n != nil && n.Status.Reboot.State == v1.RebootLocked {
		return false
	}
	revisionOf := func(reason string) int64 {
		if e := health.Get[v1.Event](&s.Input, v1.EventName(meta.Key{Kind: v1.NodeKind.Name, Name: node}, reason)); e != nil {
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
		if health.DefersStop(t) {
			t = s.AwaitedLocker(t)
		}
		if named[t] {
			continue
		}
		named[t] = true
		holds := t.Status.UpdateLock == v1.LockHeld && t.Status.Ready && t.Spec.UpdateLock != nil
		switch name := t.Metadata.Name; {
		case !holds, s.IsLost(t), !t.Metadata.Deleted.IsZero():
		case health.DefersStop(t):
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
