package sets

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// conditionRolledOut is the outcome of the applied revision, whereas the condition Healthy is the present.
const conditionRolledOut = "RolledOut"

// The phases of the applied revision, which are the reasons of the condition RolledOut.
const (
	notRunning    = "NotRunning"
	rolledBack    = "RolledBack"    // and not judged yet
	rolledForward = "RolledForward" // likewise
	running       = "Running"
	nodeDown      = "NodeDown"     // all runs but services that wait for a node
	ingressWaits  = "IngressWaits" // all runs but an Ingress that waits for a certificate or a node
	crashing      = "Crashing"     // it has run, and may be about to fail
)

// phaseOf returns the phase of the applied revision. It is read from the condition Healthy.
func phaseOf(st *v1.SetStatus) string {
	if healthy := st.Conditions.Find(v1.ConditionHealthy); !health.IsSetback(healthy) {
		return healthy.Reason
	}
	return running
}

// setPhase sets the condition RolledOut. Until that is true, the set is not Healthy for the same reason.
func setPhase(st *v1.SetStatus, phase, message string, now time.Time) {
	c := meta.Condition{Type: v1.ConditionHealthy, Status: meta.False, Reason: phase, Message: short(message)}
	if phase == running {
		c.Status = meta.True
	}
	if phase != running || phaseOf(st) != running {
		st.Conditions = st.Conditions.With(c, now)
	}
	c.Type = conditionRolledOut
	st.ProbationEnd = time.Time{}
	st.Conditions = st.Conditions.With(c, now)
}

func (r *run) setPhase(phase, message string) { setPhase(r.status, phase, message, r.tx.Now()) }

func removeCondition(st *v1.SetStatus, name string) {
	st.Conditions = slices.DeleteFunc(st.Conditions, func(c meta.Condition) bool { return c.Type == name })
}

// isAway reports whether all of a revision runs but what waits for something outside, as it may for good.
func isAway(phase string) bool { return phase == nodeDown || phase == ingressWaits }

// ranWell reports whether the applied revision is one to return to, although its probation may not be over.
func ranWell(st *v1.SetStatus) bool { return phaseOf(st) == running || isAway(phaseOf(st)) }

// hasRun reports whether all services of the applied revision have run.
func (r *run) hasRun() bool { return ranWell(r.status) || phaseOf(r.status) == crashing }

// Memory has the clocks of sets. They run on the leader, and another one starts over: a revision may fail too late, but not too early.
type Memory struct {
	clocks  map[string]*clock
	history rollback.History
}

// clock measures the applied revision of a set.
type clock struct {
	revision string
	began    time.Time
	assessed time.Time // when its services were last looked at
	counts   bool      // whether the time since then counts for healthTimeout
	spent    time.Duration
	// runningSince and failingSince are zero while the revision does not run, or does not fail.
	runningSince, failingSince time.Time
	verdict                    verdict // the last one
	// wellSince has the services that run without trouble while the revision waits for a node or a certificate.
	wellSince map[string]time.Time
	// inheritsDoubt is set if an earlier leader has seen crashes, which this one cannot know to be over.
	inheritsDoubt bool
	download      downloadClock // of the wanted revision
	locks         lockClock     // likewise
}

func (m *Memory) forget(set string) {
	if m != nil {
		delete(m.clocks, set)
	}
}

func (r *run) clock() *clock {
	m, st, name := r.Memory, r.status, r.set.Metadata.Name
	revision := fmt.Sprint(r.set.Metadata.UID, st.Commits, st.AppliedAt.UnixNano())
	if c := m.clocks[name]; c != nil && c.revision == revision && !r.tx.Now().Before(c.assessed) {
		return c
	}
	if m.clocks == nil {
		m.clocks = map[string]*clock{}
	}
	c := &clock{revision: revision, began: r.tx.Now(), wellSince: map[string]time.Time{}}
	if m.clocks[name] == nil { // by another leader's clock, and the site may have been off
		c.spent = min(max(r.tx.Now().Sub(st.AppliedAt), 0), r.policy.healthTimeout/2)
		c.inheritsDoubt = phaseOf(st) == crashing
	}
	m.clocks[name] = c
	return c
}

const (
	// assessEvery limits how often the services of a set are looked at, since each of their tasks triggers a run.
	assessEvery = time.Second
	// reassessAfter is when a member that does not serve is looked at again, since its state also depends on the time.
	reassessAfter = 5 * time.Second
)

// assess keeps the condition Healthy up to date and, if the set is active, judges the applied revision.
func (r *run) assess(active bool) {
	st, now, c := r.status, r.tx.Now(), r.clock()
	if left := assessEvery - now.Sub(c.assessed); !c.assessed.IsZero() && left > 0 {
		r.wake(left)
		return
	}
	if c.counts {
		c.spent += now.Sub(c.assessed)
	}
	c.assessed = now
	c.counts = false
	st.Services = r.revisionsOfServices()
	if active && isBeingJudged(st) {
		r.judgeRevision(c)
	}
	if phaseOf(st) == running {
		r.reportMembers()
	}
}

func isBeingJudged(st *v1.SetStatus) bool {
	switch {
	case st.Incomplete, st.Previous != nil:
		return false
	case st.Applied.Number == 0:
		return phaseOf(st) == rolledBack
	}
	return len(st.Changed) > 0 || phaseOf(st) != running
}

// reportMembers sets the condition Healthy of a set whose revision has run.
func (r *run) reportMembers() {
	c := meta.Condition{Type: v1.ConditionHealthy, Status: meta.True, Reason: running, Message: "all services run"}
	if until, runs := health.ProbationOf(&v1.Set{Status: *r.status}); runs {
		c.Message += ", " + health.DescribeProbation(until)
	}
	members := health.AssessMembers(health.InputOf(r.tx), r.set.Metadata.Name)
	allServe := members.Health == health.Healthy || members.Reason == health.ReasonRequirementMissing
	switch deleted := r.describeDeleted(); {
	case deleted != "" && allServe:
		c = meta.Condition{Type: c.Type, Status: meta.False, Reason: health.ReasonUnavailable, Message: deleted}
	case !allServe:
		c = meta.Condition{Type: c.Type, Status: meta.False, Reason: health.ReasonUnavailable, Message: short(members.Message)}
		r.wake(reassessAfter)
	case members.Health != health.Healthy:
		c = meta.Condition{Type: c.Type, Status: meta.False, Reason: members.Reason, Message: short(members.Message)}
	}
	if r.awaitsController() {
		r.wake(reassessAfter)
	}
	r.status.Conditions = r.status.Conditions.With(c, r.tx.Now())
}

// awaitsController reports whether time alone may turn a custom object of the set into one that nobody answers for.
func (r *run) awaitsController() bool {
	isProgressing := func(a health.Assessment) bool { return a.Health == health.Progressing }
	return slices.ContainsFunc(control.List[v1.CustomResource](r.tx), func(o *v1.CustomResource) bool {
		isMember := o.Metadata.Labels[v1.SetLabel] == r.set.Metadata.Name
		return isMember && slices.ContainsFunc(health.Aspects(health.InputOf(r.tx), o), isProgressing)
	})
}

// judgeRevision decides whether the applied revision is good or has failed.
func (r *run) judgeRevision(c *clock) {
	phase := phaseOf(r.status)
	if phase == rolledBack || phase == rolledForward {
		r.tx.Warn(r.policy.source, phase, "%s", r.status.Conditions.Find(v1.ConditionHealthy).Message)
		r.setPhase(notRunning, "its update is starting")
	}
	v := r.verdict()
	nodeIsBack := isAway(phase) && v.away.state != away && v.state > away // and its services have not run yet
	hasRun := r.hasRun() && !nodeIsBack
	c.counts = !hasRun && v.state == starting && !v.stopsClock
	if c.counts && c.spent >= r.policy.healthTimeout {
		v.state = failed
	}
	c.verdict = v
	if v.state != failed {
		c.failingSince = time.Time{}
	} else if c.failingSince.IsZero() {
		c.failingSince = r.tx.Now()
	}
	if v.watch > 0 {
		r.wake(min(v.watch, reassessAfter))
	}
	switch {
	case v.state == failed:
		c.runningSince = time.Time{}
		r.handleFailure(c, hasRun)
	case hasRun:
		r.followProbation(c, v)
	case v.state <= away:
		r.awaitStable(c, v)
	default:
		c.runningSince = time.Time{}
		r.setPhase(notRunning, v.message)
		if c.counts {
			r.wake(r.policy.healthTimeout - c.spent)
		}
	}
}

// awaitStable waits until the services have run for a while: a task without a check is ready as soon as it starts.
func (r *run) awaitStable(c *clock, v verdict) {
	st := r.status
	if c.runningSince.IsZero() {
		c.runningSince = r.tx.Now()
	}
	if left := r.StableTime - r.tx.Now().Sub(c.runningSince); left > 0 && len(st.Changed) > 0 {
		r.setPhase(notRunning, cmp.Or(v.away.message, "what it has changed has only just started"))
		r.wake(left)
		return
	}
	st.Failed = slices.DeleteFunc(st.Failed, func(f v1.SetFailure) bool { return f.Version.Same(st.Applied) }) // it was held
	removeCondition(st, rollback.ConditionHeld)
	r.followProbation(c, v)
}

// followProbation makes the applied revision the good one when its services have run for their update.monitor without a crash.
func (r *run) followProbation(c *clock, v verdict) {
	st := r.status
	if c.runningSince.IsZero() || v.away.state == away {
		c.runningSince = r.tx.Now()
	}
	left := max(v.monitor-r.tx.Now().Sub(c.runningSince), v.watch)
	switch {
	case v.doubt != "":
		r.setPhase(crashing, v.doubt)
	case v.away.key.Kind == v1.IngressKind.Name:
		r.setPhase(ingressWaits, v.away.message)
	case v.away.state == away:
		r.setPhase(nodeDown, v.away.message)
	case left > 0 && c.inheritsDoubt && phaseOf(st) == crashing:
		r.wake(left)
	case left > 0:
		end := c.runningSince.Add(v.monitor).UTC().Truncate(time.Second)
		r.setPhase(running, "what it has changed has run, and is "+health.DescribeProbation(end))
		st.ProbationEnd = end
		r.wake(left)
	default:
		r.setPhase(running, "what it has changed has run")
		st.Good, st.Changed, st.Probations = st.Applied, nil, nil
		if standingFailure(st) == nil { // a later revision cannot repeat it
			st.Origins = nil
		}
	}
}
