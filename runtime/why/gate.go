package why

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	rules "warren.io/warren/runtime/internal/policy"
	"warren.io/warren/runtime/policy"
)

// gate returns the gate that voluntary stops have to pass.
func (v *Input) gate() policy.Gate {
	return policy.Gate{
		Now:     v.Now,
		Node:    func(name string) *v1.Node { return get[v1.Node](v, name) },
		Service: func(name string) *v1.Service { return get[v1.Service](v, name) },
		Clients: func(service string) []*v1.Task {
			return v.tasks(v1.BySource, meta.Key{Kind: v1.ServiceKind.Name, Name: service}.String())
		},
	}
}

// awaitedLocker returns the task for whose lock the stop of a task waits. That is a guest if the two share namespaces.
func (v *Input) awaitedLocker(t *v1.Task) *v1.Task {
	lock := v.gate().MayStop(t, policy.Replacement).Awaited()
	if lock == nil || !defersStop(lock.Task) {
		return t
	}
	return lock.Task
}

// jobNeeding returns a running job that a node's reboot in its window would cut short, or nil.
func (v *Input) jobNeeding(n *v1.Node) *v1.Task {
	return v.gate().RunningJob(v.tasks(v1.ByNode, n.Metadata.Name), policy.Maintenance)
}

// awaitsRestore reports whether the restore of a snapshot has begun to wait for a task, or for the owner of its namespaces.
func (v *Input) awaitsRestore(t *v1.Task) bool {
	if owner := get[v1.Task](v, t.Spec.NetworkTask); owner != nil && v.awaitsRestore(owner) {
		return true
	}
	for name := range t.Spec.Volumes() {
		revisionOf := func(reason string) int64 {
			if e := get[v1.Event](v, v1.EventName(meta.Key{Kind: v1.VolumeKind.Name, Name: name}, reason)); e != nil {
				return e.Metadata.Revision
			}
			return 0
		}
		if revisionOf(rules.ReasonRestoreDeferred) > max(t.Metadata.UID, revisionOf(string(v1.OperationRestore))) {
			return true
		}
	}
	return false
}

// defersReboots reports whether a job or a migration runs, or is about to.
func (v *Input) defersReboots(t *v1.Task) bool {
	return v.gate().MayStop(t, policy.Maintenance).Job == t
}
