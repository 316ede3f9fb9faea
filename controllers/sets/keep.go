package sets

import (
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/why"
)

// Keep says what a rollback leaves as the failed revision has it, besides credentials.
type Keep struct {
	// Services stay, with what they use.
	Services []string
	// Faulty are the objects that have failed. What they use is restored even if those services use it, too.
	Faulty []meta.Key
	// judged are those of the services that the set goes on judging, because they cannot go back by themselves.
	judged []string
}

// keptPrefix precedes the services in the probation of a partial rollback. A leader of 0.2.2 must not recognize them,
// since it would take all of them back if one failed.
const keptPrefix = "kept/"

// keep decides what a rollback leaves. A revision that has not touched any data is taken back as a whole. Otherwise
// nobody knows which earlier version can work with the data, so only what fails is taken back, and what waits for it.
func (r *run) keep() *Keep {
	st, v := r.status, r.clock().verdict
	if v.all == nil { // it was refused in part, and never judged
		v = r.verdict()
	}
	keep, back := &Keep{}, map[meta.Key]bool{}
	cause := st.FailureOf(st.Applied).Cause
	for _, m := range v.all {
		faulty := v.blames(m) || m.key == cause
		if faulty {
			keep.Faulty = append(keep.Faulty, m.key)
		}
		back[m.key] = faulty || m.troubled && !r.hasTouchedData(m.key) || r.isDoubtfulNewcomer(m)
	}
	r.addWaiters(back, v.all)
	partial := rollback.FailedRollbacks(st.Retry) > 0 // taking back all of it has not helped
	for _, m := range v.all {
		svc := r.service(m.key)
		forwardOnly := svc != nil && svc.Spec.EffectiveUpdate().ForwardOnly
		if back[m.key] && !forwardOnly {
			continue
		}
		isEarlier := probationOf(st, m.entry) >= 0 // the revision that is restored has it, too
		partial = partial || !isEarlier && (forwardOnly || r.hasTouchedData(m.key))
		if svc != nil && !isEarlier {
			keep.Services = append(keep.Services, m.key.Name)
			if r.needsSet(m.key) && !forwardOnly && !why.IsOneShot(svc) {
				keep.judged = append(keep.judged, m.key.Name)
			}
		}
	}
	if !partial {
		keep.Services = nil
	}
	return keep
}

// partialRollback returns the target of the rollback that is being judged, and the services that it has kept, if some
// of these depend on the set for their way back.
func (r *run) partialRollback() (p v1.SetProbation, ok bool) {
	st := r.status
	if len(st.Probations) != 1 || st.Probations[0].Since != st.Since { // each later revision moves Since
		return p, false
	}
	for _, entry := range st.Probations[0].Services {
		if name, isKept := strings.CutPrefix(entry, keptPrefix); isKept {
			p.Services = append(p.Services, name)
		}
	}
	p.Good, p.Since = st.Probations[0].Good, st.Since
	return p, len(p.Services) > 0
}

// keepFewer returns what is still to be kept if a rollback fails only because of new services that it has kept, or nil.
func (r *run) keepFewer(kept []string) *Keep {
	v, keep := r.clock().verdict, &Keep{Services: slices.Clone(kept), judged: kept}
	for _, m := range v.all {
		if !v.blames(m) {
			continue
		}
		if !slices.Contains(kept, m.entry) || !r.isNewcomer(m.key) {
			return nil
		}
		keep.Faulty = append(keep.Faulty, m.key)
		keep.Services = slices.DeleteFunc(keep.Services, func(name string) bool { return name == m.entry })
	}
	return keep
}

// needsSet reports whether a service is new and has no revision of its own, so that only its set can take it back.
func (r *run) needsSet(key meta.Key) bool {
	return r.isNewcomer(key) && len(control.Where[v1.Revision](r.tx, v1.ByService, key.Name)) == 0
}

// isNewcomer reports whether a service is younger than the good revision, as after a rename.
func (r *run) isNewcomer(key meta.Key) bool {
	svc := r.service(key)
	return svc != nil && svc.Metadata.UID > r.status.Since
}

// isDoubtfulNewcomer reports whether the revision has created a service that is in trouble. If the rollback is the
// mistake, that is tried again.
func (r *run) isDoubtfulNewcomer(m member) bool {
	hadItsChance := rollback.FailedRollbacks(r.status.Retry) > 0 && !r.hasTouchedData(m.key)
	return r.isNewcomer(m.key) && m.state != runs && (m.troubled || hadItsChance)
}

// addWaiters adds the services whose update waits, directly or not, for an object that is taken back.
func (r *run) addWaiters(back map[meta.Key]bool, all []member) {
	isBack := func(on v1.Dependency) bool { return back[on.Key()] }
	for grown := true; grown; {
		grown = false
		for _, m := range all {
			svc := r.service(m.key)
			if svc == nil || back[m.key] || m.state == runs || r.hasTouchedData(m.key) {
				continue
			}
			if slices.ContainsFunc(svc.Spec.DependsOn, isBack) {
				back[m.key], grown = true, true
			}
		}
	}
}

// hasTouchedData reports whether the new version of a writer, a one-shot service or a job has started.
func (r *run) hasTouchedData(key meta.Key) bool {
	hasStarted := func(t *v1.Task) bool { return !t.Status.StartedAt.IsZero() || t.Status.Phase == v1.TaskStarting }
	if job, ok := control.Get[v1.Job](r.tx, key.Name); ok && job.Key() == key {
		tasks := control.Where[v1.Task](r.tx, v1.ByService, v1.JobService(key.Name))
		return job.Status.Succeeded > 0 || slices.ContainsFunc(tasks, hasStarted)
	}
	svc := r.service(key)
	if svc == nil || v1.AwaitedUpdates(svc) != "" {
		return false
	}
	if svc.Spec.WritesStorage() || why.IsOneShot(svc) {
		// A task that is prepared starts as soon as its predecessor has stopped, which may be before the rollback.
		isPrepared := func(t *v1.Task) bool { return t.Status.Reason == v1.ReasonPrepared }
		tasks := r.currentTasks(svc)
		return slices.ContainsFunc(tasks, hasStarted) || slices.ContainsFunc(tasks, isPrepared)
	}
	return svc.Status.Completed > 0
}

// endProbations leaves kept services to their own probations. Those of earlier revisions end, too: their way back
// would take the kept services along. For services that are still judged, the target of the rollback is remembered.
func (k *Keep) endProbations(st *v1.SetStatus, target v1.SetVersion) {
	if len(k.Services) == 0 {
		return
	}
	p := v1.SetProbation{Good: target, Since: st.Since}
	for _, name := range k.Services {
		p.Services = append(p.Services, keptPrefix+name)
		if !slices.Contains(k.judged, name) {
			delete(st.Changed, name)
		}
	}
	maps.DeleteFunc(st.Changed, func(name, _ string) bool { return probationOf(st, name) >= 0 })
	st.Probations = nil
	if len(k.judged) > 0 {
		st.Probations = []v1.SetProbation{p}
	}
}
