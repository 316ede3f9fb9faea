package trials

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// defersStop reports whether a task, which may be nil, has said "not now" to the leader.
func defersStop(t *v1.Task) bool {
	if t == nil || !t.Metadata.Deleted.IsZero() {
		return false
	}
	return !t.Status.StopRequest.Deadline.IsZero() && t.Status.UpdateLock == v1.LockHeld
}

func lockChanged(old, new *v1.Task) []string {
	if defersStop(old) == defersStop(new) {
		return nil
	}
	return control.All
}

// lockHolder returns a task that keeps the change of a trial from taking effect, or "". Nobody can judge it until then.
func lockHolder(tx *control.Tx, trial *v1.Trial) string {
	for _, t := range control.List[v1.Task](tx) {
		if !defersStop(t) {
			continue
		}
		owner, isGuest := control.Get[v1.Task](tx, t.Spec.NetworkTask)
		if isReplacedFor(tx, t, trial) || isGuest && isReplacedFor(tx, owner, trial) {
			return t.Metadata.Name
		}
	}
	return ""
}

// isReplacedFor reports whether a task is outdated, and its service is on a trial.
func isReplacedFor(tx *control.Tx, t *v1.Task, trial *v1.Trial) bool {
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	if !ok || t.Spec.TemplateHash == svc.Status.Image.Template {
		return false
	}
	of, _ := v1.TrialOf([]*v1.Trial{trial}, svc)
	return of != nil
}

// recordWait stops the time of a trial for a holder, or starts it anew without one.
func recordWait(tx *control.Tx, trial *v1.Trial, holder string) {
	control.Modify(tx, trial, func(t *v1.Trial) {
		t.Status.WaitsFor = holder
		if holder == "" {
			t.Status.Restarted = tx.Now().UTC()
		}
	})
}
