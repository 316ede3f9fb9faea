package collector

import (
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// delay is dependencies.StopDelay. It takes the last chance to report a migration, whose task may be gone at once.
func delay(tx *control.Tx, orphan meta.Object) time.Duration {
	if isUsed(tx, orphan) {
		return recheckUse
	}
	wait := dependencies.StopDelay(tx, orphan)
	if t, ok := orphan.(*v1.Task); ok && wait == 0 && !hasService(tx, t.Spec.Service) {
		reportInterruption(tx, t)
	}
	return wait
}

// reportDeletedMigrations reports the orphans that a user has deleted.
func reportDeletedMigrations(tx *control.Tx, service string) {
	if hasService(tx, service) {
		return
	}
	for _, t := range control.Where[v1.Task](tx, v1.ByService, service) {
		if !t.Metadata.Deleted.IsZero() && dependencies.IsOrphan(tx, t) {
			reportInterruption(tx, t)
		}
	}
}

// hasService reports whether a service exists. Its status also covers the tasks of an earlier one of that name.
func hasService(tx *control.Tx, name string) bool {
	_, ok := control.Get[v1.Service](tx, name)
	return ok
}

// reportInterruption leaves one event about an interrupted migration, since no owner is left to have a condition.
func reportInterruption(tx *control.Tx, t *v1.Task) {
	if !dependencies.WasInterrupted(t, true) {
		return
	}
	e, ok := control.Get[v1.Event](tx, v1.EventName(t.Key(), policy.ConditionInterrupted))
	if !ok || e.Metadata.Revision < t.Metadata.UID { // an earlier task may have had its name
		tx.Warn(t, policy.ConditionInterrupted, "%s", dependencies.DescribeInterruption(t))
	}
}
