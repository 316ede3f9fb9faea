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
	// earlier are such services in the probations of earlier revisions.
	earlier []string
	// cause is the stranded service for which a held revision goes back, if any, and template is its template.
	cause    meta.Key
	template string
}

// blameStranded makes the stranded service, if any, the cause of a failure: that the first cause is cured must not stop
// the way forward.
func (k *Keep) blameStranded(f *v1.SetFailure) {
	if k == nil || k.template == "" {
		return
	}
	if f.Cause != k.cause {
		f.Message += "; service " + k.cause.Name + " has failed, too"
	}
	f.Cause, f.Template = k.cause, k.template
}

// retryOfStranded returns the record of attempts with the missing images of the stranded service in place of those of
// the first cause, or nil if no service is stranded.
func (r *run) retryOfStranded(k *Keep) *v1.Retry {
	if k == nil || k.template == "" {
		return nil
	}
	retry := *r.status.Retry
	retry.Images, retry.ImageCredentials = nil, ""
	return rollback.AwaitImages(&retry, r.currentTasks(r.service(k.cause)))
}

// unwatched is the template in status.changed of a service that goes back by itself. The set does not judge it, and
// only remembers it, so that the rollback of an earlier revision can keep it.
const unwatched = ""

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
	keep, back := &Keep{earlier: r.earlierNewcomers()}, map[meta.Key]bool{}
	cause := st.FailureOf(st.Applied).Cause
	onlyStranded := slices.ContainsFunc(v.all, r.isStranded)
	for _, m := range v.all {
		if r.isStranded(m) {
			keep.cause, keep.template = m.key, v1.WantedTemplate(r.service(m.key))
		} else if onlyStranded {
			continue
		}
		faulty := v.blames(m) || m.key == cause
		if faulty {
			keep.Faulty = append(keep.Faulty, m.key)
		}
		back[m.key] = faulty || m.troubled && !r.hasTouchedData(m.key) || r.isDoubtfulNewcomer(m)
	}
	r.addWaiters(back, v.all)
	r.keepMigrated(keep, back, v.all)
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
			if r.needsSet(m.key) && canGoBack(svc) && (!onlyStranded || r.isIndependent(svc)) {
				keep.judged = append(keep.judged, m.key.Name)
			}
		}
	}
	if !partial {
		keep.Services = nil
	}
	return keep
}

func canGoBack(svc *v1.Service) bool {
	return !svc.Spec.EffectiveUpdate().ForwardOnly && !why.IsOneShot(svc)
}

// keepMigrated leaves the services whose migration has run and stays, since their earlier versions may not read the
// data. One that is blamed goes back all the same, until that has failed and there is another suspect.
func (r *run) keepMigrated(keep *Keep, back map[meta.Key]bool, all []member) {
	hasMigrated := func(on v1.Dependency) bool {
		isMember := slices.ContainsFunc(all, func(m member) bool {
			return m.key == on.Key() && probationOf(r.status, m.entry) < 0
		})
		return on.Condition == v1.DependsCompleted && isMember && !back[on.Key()] && r.hasTouchedData(on.Key())
	}
	isMigrated := func(m member) bool {
		svc := r.service(m.key)
		return svc != nil && slices.ContainsFunc(svc.Spec.DependsOn, hasMigrated)
	}
	isOtherSuspect := func(m member) bool { return back[m.key] && !isMigrated(m) }
	mayBeInnocent := rollback.FailedRollbacks(r.status.Retry) > 0 && slices.ContainsFunc(all, isOtherSuspect)
	for _, m := range all {
		if isMigrated(m) && (mayBeInnocent || !slices.Contains(keep.Faulty, m.key)) {
			back[m.key] = false
			keep.Faulty = slices.DeleteFunc(keep.Faulty, func(key meta.Key) bool { return key == m.key })
		}
	}
}

// earlierNewcomers returns the services that only the probation of an earlier revision can take back.
func (r *run) earlierNewcomers() (names []string) {
	for _, p := range r.status.Probations {
		for _, name := range p.Services {
			svc := r.service(keyOf(name))
			if svc != nil && svc.Metadata.UID > p.Since && !r.hasRevisions(name) && canGoBack(svc) {
				names = append(names, name)
			}
		}
	}
	return names
}

// partialRollback returns the target of the rollback that is being judged, and the services that it has kept, if some
// of these depend on the set for their way back.
func (r *run) partialRollback() (p v1.SetProbation, ok bool) {
	st := r.status
	last := len(st.Probations) - 1
	if last < 0 || st.Probations[last].Since != st.Since { // each later revision moves Since
		return p, false
	}
	for _, entry := range st.Probations[last].Services {
		if name, isKept := strings.CutPrefix(entry, keptPrefix); isKept {
			p.Services = append(p.Services, name)
		}
	}
	p.Good, p.Since = st.Probations[last].Good, st.Since
	return p, len(p.Services) > 0
}

// keepFewer returns what is still to be kept if a rollback fails only because of new services that it has kept, or nil.
func (r *run) keepFewer(kept []string) *Keep {
	v, keep := r.clock().verdict, &Keep{Services: slices.Clone(kept), judged: kept, earlier: r.earlierNewcomers()}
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
	return r.isNewcomer(key) && !r.hasRevisions(key.Name)
}

func (r *run) hasRevisions(service string) bool {
	return len(control.Where[v1.Revision](r.tx, v1.ByService, service)) > 0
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
			// A writer may have run already, since its tasks are deleted with those whose namespaces they share.
			waitsForOwner := back[keyOf(svc.Spec.NamespaceOwner())] && !svc.Spec.WritesStorage() && !why.IsOneShot(svc)
			if waitsForOwner || slices.ContainsFunc(svc.Spec.DependsOn, isBack) {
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

// endProbations leaves kept services, and those of earlier revisions, to their own probations. For those that have
// none, it remembers the target of the rollback, or lets the probations of the earlier revisions go on.
func (k *Keep) endProbations(st *v1.SetStatus, target v1.SetVersion) {
	if len(k.Services) == 0 {
		return
	}
	st.Probations = slices.DeleteFunc(st.Probations, func(p v1.SetProbation) bool { return p.Since == st.Since })
	for name := range st.Changed {
		if probationOf(st, name) >= 0 && !slices.Contains(k.earlier, name) {
			st.Changed[name] = unwatched
		}
	}
	p := v1.SetProbation{Good: target, Since: st.Since}
	for _, name := range k.Services {
		p.Services = append(p.Services, keptPrefix+name)
		if slices.Contains(k.judged, name) {
			continue
		}
		st.Changed[name] = unwatched
		if last := len(st.Probations) - 1; last >= 0 && probationOf(st, name) < 0 {
			st.Probations[last].Services = append(st.Probations[last].Services, name)
		}
	}
	if len(k.earlier) == 0 {
		forgetProbations(st)
	}
	if len(k.judged) > 0 {
		st.Probations = append(st.Probations, p)
	}
}

// forgetProbations ends those of earlier revisions.
func forgetProbations(st *v1.SetStatus) {
	maps.DeleteFunc(st.Changed, func(_, template string) bool { return template == unwatched })
	st.Probations = nil
}
