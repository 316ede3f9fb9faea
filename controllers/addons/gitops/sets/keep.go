package sets

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// Keep is the evidence from which the Applier plans what a rollback leaves as the applied revision has it.
type Keep struct {
	// Services and Jobs may have changed data. Jobs includes CronJobs.
	Services []string
	Jobs     []meta.Key
	// Faulty are the objects that have failed, and Troubled those that have a problem.
	Faulty, Troubled []meta.Key
	// Failed, if set, is the revision that has brought the failure. What later ones have changed is not to blame.
	Failed v1.SetVersion
	// alone are the services that go back by themselves if they are kept and fail.
	alone []string
}

// unwatched is the template in status.changed of a service that goes back by itself. The set does not judge it.
const unwatched = ""

// evidence returns what is known about the members of the revision that has failed.
func (r *run) evidence() *Keep {
	st, v := r.status, r.clock().verdict
	if v.all == nil { // it was refused in part, and never judged
		v = r.verdict()
	}
	keep, cause := &Keep{Jobs: r.unjudgedWriters()}, st.FailureOf(st.Applied).Cause
	var blamed []string
	for _, m := range v.all {
		if probationOf(st, m.entry) >= 0 { // the revision that is restored has it, too
			continue
		}
		data := r.dataOf(m.key)
		switch touched := data != rollback.Untouched; {
		case m.key == cause, v.blames(m) && !r.isOneByOne() && data < rollback.Owned:
			keep.Faulty, blamed = append(keep.Faulty, m.key), append(blamed, m.entry)
		case touched && m.key.Kind == v1.JobKind.Name:
			keep.Jobs = append(keep.Jobs, m.key)
		case touched:
			keep.Services = append(keep.Services, m.key.Name)
		case m.troubled:
			keep.Troubled = append(keep.Troubled, m.key)
		}
		if svc := r.service(m.key); svc != nil && r.goesBackAlone(svc) {
			keep.alone = append(keep.alone, m.entry)
		}
	}
	if origins := originsOf(st, blamed...); len(origins) > 0 {
		keep.Failed = origins[len(origins)-1]
	}
	return keep
}

// unjudgedWriters returns the CronJobs whose runs have written data since the good revision, and the jobs that have
// worked since then and that a later commit or a rollback has ceased to judge. What they have done to the data remains.
func (r *run) unjudgedWriters() (keys []meta.Key) {
	for _, kind := range []*meta.Kind{v1.CronJobKind, v1.JobKind} {
		r.tx.Each(kind.Name, func(o meta.Object) {
			m := o.Meta()
			_, isMember := r.status.Changed[JobPrefix+m.Name]
			isRecent := m.Labels[v1.SetLabel] == r.set.Metadata.Name && m.Revision > r.status.Since
			if isRecent && (!isMember || kind != v1.JobKind) && r.dataOf(o.Key()) != rollback.Untouched {
				keys = append(keys, o.Key())
			}
		})
	}
	return keys
}

// dataOf returns what a workload has done to data since the revision that its rollback would restore.
func (r *run) dataOf(key meta.Key) rollback.Data {
	st := r.status
	c := rollback.Change{Since: st.Since, At: st.AppliedAt, AllWrite: rollback.FailedRollbacks(st.Retry) > 0}
	if key.Kind != v1.ServiceKind.Name {
		return r.judge.DataOf(key, c)
	}
	if i := probationOf(st, key.Name); i >= 0 {
		c.Since = st.Probations[i].Since
	}
	step, _ := stepOf(st.Applied, key)
	c.WasKept, c.TookOver = step.Reason == v1.UndoData, r.tookOverStorage(key, c.Since)
	all := slices.Clone(control.Where[v1.Revision](r.tx, v1.ByService, key.Name))
	slices.SortFunc(all, func(a, b *v1.Revision) int { return cmp.Compare(b.Spec.Number, a.Spec.Number) })
	// Not every change of a service makes a revision, and its first one is recorded only with the second.
	for _, revision := range all[:min(len(all), max(len(originsOf(st, key.Name)), 1))] {
		if revision.Metadata.Revision <= c.Since || revision.Spec.Number == 1 {
			break
		}
		c.Revisions = append(c.Revisions, revision)
	}
	return r.judge.DataOf(key, c)
}

// tookOverStorage reports whether a service was created after a revision of the store, and writes a host path or a
// volume from before it. A rollback may give that storage back to an earlier version with another name.
func (r *run) tookOverStorage(key meta.Key, since int64) bool {
	svc := r.service(key)
	if svc == nil || since == 0 || svc.Metadata.UID <= since {
		return false
	}
	for name, writes := range svc.Spec.Volumes() {
		if volume, ok := control.Get[v1.Volume](r.tx, name); ok && writes && volume.Metadata.UID <= since {
			return true
		}
	}
	return svc.Spec.WritesHostPath()
}

// goesBackAlone reports whether the set leaves a kept service to the policy and the history of that service.
func (r *run) goesBackAlone(svc *v1.Service) bool {
	if svc.Spec.EffectiveUpdate().ForwardOnly {
		return true
	}
	hasVersionBetween := len(originsOf(r.status, svc.Metadata.Name)) > 1 // which its data may need
	return !r.needsSet(svc.Key()) && (hasVersionBetween || r.isOneByOne())
}

// needsSet reports whether a service is new and has no revision of its own, so that only its set can take it back.
func (r *run) needsSet(key meta.Key) bool {
	svc := r.service(key)
	isNew := svc != nil && svc.Metadata.UID > r.status.Since
	return isNew && len(control.Where[v1.Revision](r.tx, v1.ByService, key.Name)) == 0
}

// continueProbation goes on judging the services that a rollback has kept. If one fails, the rollback is planned again.
func (k *Keep) continueProbation(st *v1.SetStatus, target v1.SetVersion, c Commit) {
	p := v1.SetProbation{Good: target, Since: st.Since, Kept: true}
	for _, step := range c.Steps {
		name := step.Object.Name
		_, isMember := st.Changed[name]
		isKept := step.Stays && step.Object == keyOf(name) && !slices.Contains(k.Faulty, step.Object)
		if !isKept || !isMember || probationOf(st, name) >= 0 {
			continue
		}
		p.Services = append(p.Services, name)
		if slices.Contains(k.alone, name) {
			st.Changed[name] = unwatched
		}
	}
	if len(p.Services) > 0 && len(c.Kept) > 0 {
		st.Probations = append(st.Probations, p)
	}
}

// isKeptNow reports whether a probation is that of the rollback that runs. Each later revision moves Since.
func isKeptNow(st *v1.SetStatus, probation int) bool {
	return probation >= 0 && st.Probations[probation].Kept && st.Probations[probation].Since == st.Since
}

// isEarlier reports whether a member is judged only for a revision that has been replaced.
func isEarlier(st *v1.SetStatus, entry string) bool {
	i := probationOf(st, entry)
	return i >= 0 && !isKeptNow(st, i)
}

// reopen makes the way back of a probation that of the applied revision.
func reopen(st *v1.SetStatus, probation int) {
	p := st.Probations[probation]
	st.Good, st.Since, st.Probations = p.Good, p.Since, st.Probations[:probation]
}
