//go:build e2e

package secondday

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// isRolledBack reports whether the last delivery of an app has failed, and the version before it is back.
func (d *day) isRolledBack(a *app) bool {
	s := harness.Find[v1.Service](d.site.manager, "services", a.service())
	if s == nil || s.Status.ObservedGeneration != s.Metadata.Generation {
		return false
	}
	if !a.way.unattended {
		return s.Status.Rollout != nil && s.Status.Rollout.Phase == v1.RolledBack
	}
	set := harness.Find[v1.Set](d.site.manager, "sets", s.Metadata.Labels["warren.io/set"])
	return set != nil && set.Status.FailureOf(set.Spec.Wanted) != nil &&
		(set.Status.Applied.Number != set.Spec.Wanted.Number || s.Status.Rollout != nil && s.Status.Rollout.Phase == v1.RolledBack)
}

// awaitRollback waits until all tasks of an app have an earlier version again. Unlike for settle, its spec may still
// have the rejected one.
func (d *day) awaitRollback(a *app, version int) {
	d.T.Helper()
	isOther := func(t v1.Task) bool { return versionOf(t) != version }
	d.Await("it is rolled back", func() bool {
		tasks := d.tasks(a)
		return d.isRolledBack(a) && len(tasks) > 0 && !slices.ContainsFunc(tasks, isOther)
	})
}

// awaitHealthySet waits until the source of an app has a revision to return to.
func (d *day) awaitHealthySet(a *app) {
	if !a.way.unattended {
		return
	}
	name := harness.Find[v1.Service](d.site.manager, "services", a.service()).Metadata.Labels["warren.io/set"]
	d.Await("the last delivery has proved healthy", func() bool {
		set := harness.Find[v1.Set](d.site.manager, "sets", name)
		return set != nil && set.Status.Conditions.Find(v1.ConditionHealthy).Reason == "Running"
	})
}

// crashesLater delivers a version that passes its update and then keeps crashing. By every way in, the one before runs again by itself.
func crashesLater(d *day, a *app) {
	d.awaitHealthySet(a)
	good := a.version
	a.version, a.shortLived = d.next()+1, true
	d.deliver(a)
	d.awaitRollback(a, good)
	a.version, a.shortLived = good, false
	d.awaitNewRow(a)
	d.deliver(a)
}
