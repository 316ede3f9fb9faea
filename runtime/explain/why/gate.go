package why

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
)

// awaitsRestore reports whether the restore of a snapshot has begun to wait for a task, or for the owner of its namespaces.
func (s *explainer) awaitsRestore(t *v1.Task) bool {
	if owner := health.Get[v1.Task](&s.Input, t.Spec.NetworkTask); owner != nil && s.awaitsRestore(owner) {
		return true
	}
	for name := range t.Spec.Volumes() {
		revisionOf := func(reason string) int64 {
			if e := health.Get[v1.Event](&s.Input, v1.EventName(meta.Key{Kind: v1.VolumeKind.Name, Name: name}, reason)); e != nil {
				return e.Metadata.Revision
			}
			return 0
		}
		if revisionOf(host.ReasonRestoreDeferred) > max(t.Metadata.UID, revisionOf(string(v1.OperationRestore))) {
			return true
		}
	}
	return false
}
