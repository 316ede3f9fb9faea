package reconciler

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/provenance"
)

// markRestores tells the node of a task whether its data lacks a migration.
func (o *observed) markRestores(tx *control.Tx, t *v1.Task) {
	isMigration := func(on v1.Dependency) bool { return on.Job != "" || on.Condition == v1.DependsCompleted }
	if !slices.ContainsFunc(o.svc.Spec.DependsOn, isMigration) || v1.ManagerLacking(o.managers, v1.FeatureCheckpoints) != nil {
		policy.UnmarkRestores(&t.Metadata)
		return
	}
	var seen []string
	var restores []v1.VolumeRestore
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v, ok := control.Get[v1.Volume](tx, name); ok {
			for _, r := range jobplan.RestoresOf(v) {
				seen, restores = append(seen, r.ID), append(restores, r)
			}
		}
	}
	undone := cmp.Or(o.jobs.undone, undoneOneShot(tx, o.svc, t, restores))
	if len(t.Spec.Volumes()) == 0 && undone == "" {
		policy.UnmarkRestores(&t.Metadata)
		return
	}
	policy.MarkRestores(&t.Metadata, seen, undone)
}

// informNodes gives existing tasks and their volumes what their nodes cannot tell by themselves. It reports whether the
// commit had room.
func (d *decision) informNodes(tx *control.Tx, o *observed) bool {
	for _, t := range o.live {
		if slices.Contains(d.plan.remove, t) || len(o.svc.Spec.DependsOn) == 0 && !policy.HeedsRestores(t) {
			continue
		}
		marked := meta.CloneOf(t)
		if o.markRestores(tx, marked); policy.SameRestoreMarks(&t.Metadata, &marked.Metadata) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, t, func(t *v1.Task) { o.markRestores(tx, t) })
	}
	return d.recordProofs(tx, o)
}

// recordProofs ends the checkpoints of a service whose version has passed its probation.
func (d *decision) recordProofs(tx *control.Tx, o *observed) bool {
	if !d.isProven(o) {
		return true
	}
	isDone := map[string]bool{}
	for _, t := range o.live {
		hasSucceeded := t.Status.Ready || t.Status.Phase == v1.TaskComplete && !policy.IsServer(o.svc)
		if !hasSucceeded || t.Spec.TemplateHash != o.history.hash || !t.Spec.WritesStorage() {
			continue
		}
		for _, v := range o.writtenVolumes(t) {
			if isDone[v.Metadata.Name] || !o.awaitsProof(v, t) {
				continue
			}
			// A service that has taken over the data under a new name has no rollout.
			left := time.Duration(*o.svc.Spec.EffectiveUpdate().Monitor) - o.now.Sub(t.Status.StartedAt)
			if d.status.Rollout == nil && left > 0 {
				tx.RequeueAfter(left)
				continue
			}
			if tx.Room() == 0 {
				return false
			}
			isDone[v.Metadata.Name] = true
			control.Modify(tx, v, func(v *v1.Volume) { provenance.Prove(v, t) })
		}
	}
	return true
}

// isProven reports whether nothing would take back the version that runs any more.
func (d *decision) isProven(o *observed) bool {
	r := d.status.Rollout
	isRolledOut := r == nil || r.Phase == v1.RolloutComplete || r.Phase == v1.RolledBack
	isOnProbation := r != nil && r.Probation || o.trial.name != ""
	hasEnded := isRolledOut && !isOnProbation
	isOther := func(t *v1.Task) bool { return t.Spec.TemplateHash != o.history.hash }
	isOnlyVersion := !slices.ContainsFunc(o.live, isOther) && !o.jobs.blocks()
	return hasEnded && isOnlyVersion && !d.doubtful
}

// awaitsProof reports whether a volume has a checkpoint from before a task, for its service or for one that is gone.
func (o *observed) awaitsProof(v *v1.Volume, t *v1.Task) bool {
	c := v.Status.Checkpoint
	if c.Service == "" || t.Metadata.UID < c.Task {
		return false
	}
	_, exists := o.service(c.Service)
	return c.Service == o.svc.Metadata.Name || !exists
}
