package sets

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// These prefixes precede the names of Ingresses and jobs among the services by which a revision is judged.
const (
	IngressPrefix = "ingress/"
	JobPrefix     = "job/"
)

// state is what the assessment of an object means for the revision that has changed it, from best to worst.
type state int

const (
	runs     state = iota
	away           // it waits for a node or a certificate, and a rollback would not help
	waiting        // healthTimeout does not run
	starting       // healthTimeout runs
	failed
)

// member is an object by which a revision is judged.
type member struct {
	entry   string // in status.changed
	key     meta.Key
	state   state
	message string
	// troubled is set if a task has a problem, and recovering if those that have failed are ready again.
	troubled, recovering bool
	// follows is set if it has failed, and so has a service that it depends on, or if its update only waits for another.
	follows bool
}

// verdict is the state of the objects that a revision has changed. Others are no fault of it.
type verdict struct {
	member // the worst
	all    []member
	away   member // the first in that state
	// stopsClock is set while one of them waits: the others may depend on it.
	stopsClock bool
	// doubt says why the revision may be about to fail.
	doubt string
	// monitor is the longest probation, and watch how long it has to go on at least.
	monitor, watch time.Duration
}

// blames reports whether a member has failed, or has used up healthTimeout.
func (v verdict) blames(m member) bool {
	return m.state == failed && !m.follows || v.state == failed && m.key == v.key
}

func (r *run) verdict() (v verdict) {
	in := health.InputOf(r.tx)
	for _, entry := range meta.SortedKeys(r.status.Changed) {
		m := member{entry: entry, key: keyOf(entry)}
		switch o, _ := in.Snapshot.Get(m.key); o := o.(type) {
		case *v1.Service:
			if r.status.Changed[entry] != unwatched && !r.hasPassed(o) {
				r.judgeService(&v, &m, in, o)
				r.recordProgress(m)
			}
		case *v1.Ingress:
			r.judgeIngress(&m, in, o)
		case *v1.Job:
			m.take(health.AssessJob(in, o))
			if o.Spec.Suspend && m.state != failed {
				m.state = runs
			}
			r.judgeJobInShortage(&m, o)
		}
		if m.state != failed && isEarlier(r.status, entry) { // it does not hold up this revision
			m.state = runs
		}
		m.message = strings.ToLower(m.key.Kind) + " " + m.key.Name + ": " + m.message
		if m.state == away && v.away.state != away {
			v.away = m
		}
		v.stopsClock = v.stopsClock || m.state == waiting
		v.all = append(v.all, m)
	}
	for i := range v.all {
		m := &v.all[i]
		m.follows = r.followsFailure(*m, v.all)
		if r.isWorse(*m, v.member) {
			v.member = *m
		}
	}
	return v
}

func (r *run) followsFailure(m member, all []member) bool {
	svc := r.service(m.key)
	if m.state == starting && svc != nil {
		return v1.AwaitedUpdates(svc) != ""
	}
	if m.state != failed || svc == nil || policy.IsOneShot(svc) {
		return false
	}
	return slices.ContainsFunc(all, func(other member) bool { return other.state == failed && r.judge.DependsOn(svc, other.key) })
}

// isWorse reports whether a is to be dealt with before b. Of two failures, that with the shorter way back is.
func (r *run) isWorse(a, b member) bool {
	st := r.status
	wayBack := func(m member) int {
		i := probationOf(st, m.entry)
		if i < 0 && !st.Good.Same(st.Applied) {
			return len(st.Probations)
		}
		return i
	}
	switch {
	case a.state != b.state:
		return a.state > b.state
	case a.follows != b.follows:
		return b.follows
	case a.state == failed && wayBack(a) != wayBack(b):
		return wayBack(a) > wayBack(b)
	}
	return a.troubled && !b.troubled
}

// hasPassed reports whether the probation of a service has ended while its revision was waiting for something else.
func (r *run) hasPassed(svc *v1.Service) bool {
	since, ok := r.clock().wellSince[svc.Metadata.Name]
	return ok && r.tx.Now().Sub(since) > time.Duration(*svc.Spec.EffectiveUpdate().Monitor)
}

func (r *run) recordProgress(m member) {
	switch since := r.clock().wellSince; {
	case m.state != runs:
		delete(since, m.entry)
	case isAway(phaseOf(r.status)) && since[m.entry].IsZero():
		since[m.entry] = r.tx.Now()
	}
}

// keyOf returns the object that an entry of status.changed names.
func keyOf(entry string) meta.Key {
	if name, ok := strings.CutPrefix(entry, IngressPrefix); ok {
		return meta.Key{Kind: v1.IngressKind.Name, Name: name}
	}
	if name, ok := strings.CutPrefix(entry, JobPrefix); ok {
		return meta.Key{Kind: v1.JobKind.Name, Name: name}
	}
	return meta.Key{Kind: v1.ServiceKind.Name, Name: entry}
}

func (m *member) take(a health.Assessment) {
	m.message = a.Message
	m.troubled = a.Health >= health.Degraded
	switch {
	case a.Health == health.Healthy:
		m.state = runs
	case a.Reason == health.ReasonNodeDown:
		m.state = away
	case a.Reason == health.ReasonWaiting:
		m.state = waiting
	case a.Health == health.Failing:
		m.state = failed
	default:
		m.state = starting
	}
}

func (r *run) judgeService(v *verdict, m *member, in health.Input, svc *v1.Service) {
	how := svc.Spec.EffectiveUpdate()
	v.monitor = max(v.monitor, time.Duration(*how.Monitor))
	if !r.hasTemplate(svc, r.status.Changed[m.entry]) {
		if svc.Metadata.Labels[v1.SetLabel] == r.set.Metadata.Name { // others only use a Secret or Config of the set
			m.state, m.message = waiting, "it was changed by hand"
		}
		return
	}
	a := health.AssessRollout(in, svc)
	m.take(a)
	if m.state == failed && a.Cause != svc.Key() { // the evidence decides about a task, and a job is a member itself
		m.state, m.troubled = starting, false
	}
	if a.Reason == health.ReasonPending {
		return
	}
	if policy.IsOnProbation(svc) { // or the service would be left to go back alone
		v.watch = max(v.watch, assessEvery)
	}
	// While it waits for a job, its tasks have the earlier template, which may not cope with half-migrated data.
	if v1.AwaitedUpdates(svc) == "" || svc.Status.Image.Template == v1.WantedTemplate(svc) {
		r.examineTasks(v, m, in, svc)
	}
	if m.state == starting && r.awaitsMigration(svc) {
		m.state = waiting
	}
}

// awaitsMigration reports whether a service is a migration at work, or its update waits for one. A rollback would leave
// the migration to finish, and the earlier version on its data.
func (r *run) awaitsMigration(svc *v1.Service) bool {
	isMigrating := func(service string) bool {
		return slices.ContainsFunc(control.Where[v1.Task](r.tx, v1.ByService, service), policy.IsMigrating)
	}
	if isMigrating(svc.Metadata.Name) {
		return true
	}
	return v1.AwaitedUpdates(svc) != "" && slices.ContainsFunc(svc.Spec.DependsOn, func(on v1.Dependency) bool {
		return on.Job == "" && isMigrating(on.Service) || on.Job != "" && isMigrating(v1.JobService(on.Job))
	})
}

// examineTasks adds what the tasks of a service tell about its revision.
func (r *run) examineTasks(v *verdict, m *member, in health.Input, svc *v1.Service) {
	hasRun := r.hasRun() && phaseOf(r.status) != nodeDown || isEarlier(r.status, m.entry)
	failing, down, problem := 0, 0, ""
	for _, t := range r.currentTasks(svc) {
		if n, ok := control.Get[v1.Node](r.tx, t.Spec.Node); ok && n.Status.State == v1.NodeDown {
			continue
		}
		if v1.IsDisplaced(t) && m.state == starting {
			m.state = waiting
		}
		e := r.judge.Examine(svc, t, hasRun)
		switch {
		case e.Fails:
			failing++
			problem = cmp.Or(problem, e.Problem)
		case e.Doubtful:
			v.doubt = cmp.Or(v.doubt, "service "+m.entry+": "+e.Problem)
		case e.Victim && m.state == starting:
			m.state, m.message = waiting, m.message+unjudged
		case e.Excused && m.state == starting && !r.isToBlame(in, svc, t):
			m.state = waiting
		}
		if e.Fails && !e.Recovering {
			down++
		}
		if !e.Fails && t.Spec.Node != "" {
			v.watch = max(v.watch, e.Watch)
		}
		m.troubled = m.troubled || !t.Status.Ready && !e.Excused && health.Judge(in, t) == health.Failing
	}
	if !rollback.Tolerates(svc.Spec.EffectiveUpdate(), failing, svc.Status.Desired) {
		m.state, m.message, m.troubled = failed, problem, true
		m.recovering = down == 0
	}
}

// isToBlame reports whether the revision may itself have broken what excuses a task.
func (r *run) isToBlame(in health.Input, svc *v1.Service, t *v1.Task) bool {
	cause, found := health.OutsideCause(in, svc, t)
	return !found || cause.Kind == v1.ServiceKind.Name && r.status.Changed[cause.Name] != ""
}

func (r *run) currentTasks(svc *v1.Service) []*v1.Task {
	all := slices.Clone(control.Where[v1.Task](r.tx, v1.ByService, svc.Metadata.Name))
	return slices.DeleteFunc(all, func(t *v1.Task) bool { return !policy.IsCurrent(svc, t) })
}

// ingressLag is how long the status of an Ingress may describe the services and other Ingresses of the last revision.
const ingressLag = 3 * time.Second

// judgeIngress says whose fault it is if an Ingress is not ready. Once the revision has run it is never to blame, as
// for a certificate that expires or a port that gets taken.
func (r *run) judgeIngress(m *member, in health.Input, ing *v1.Ingress) {
	if r.hasRun() && !isAway(phaseOf(r.status)) || probationOf(r.status, m.entry) >= 0 {
		return
	}
	ready := v1.IngressReadyWith(ing, func(key meta.Key) meta.Object {
		o, _ := in.Snapshot.Get(key)
		return o
	})
	m.message = ready.Message
	switch ready.Reason {
	case v1.IngressServing, v1.IngressNoReadyTasks: // the service is judged by itself, if the revision has changed it
	case v1.IngressNodesDown, v1.IngressIssuing:
		m.state = away
	case v1.IngressPasswordsUnusable: // going back could open the route, or bring back a user who was removed
		m.state = away
	case v1.IngressNodeError, v1.IngressWrongProtocol, v1.IngressNotListening: // such as a port that another program holds
		m.state = starting
		if since := ready.TransitionTime; !since.IsZero() && since.Before(r.clock().began) { // going back would not help
			m.state = away
		}
	case v1.IngressPortMissing, v1.IngressCertificateInvalid, v1.IngressConflict:
		m.state = failed
		if left := ingressLag - r.tx.Now().Sub(r.clock().began); left > 0 {
			m.state = starting
			r.wake(left)
		}
	default: // what is missing may come from elsewhere in time
		m.state = starting
	}
}
