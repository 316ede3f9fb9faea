package sets

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/probation"
)

// Reasons of the condition Healthy.
const (
	notRunning = "NotRunning"
	rolledBack = "RolledBack" // and not judged yet
	running    = "Running"
	nodeDown   = "NodeDown" // all runs but services that wait for a node
	crashing   = "Crashing" // it has run, and may be about to fail
)

// ranWell reports whether the applied revision is one to return to, although its probation may not be over.
func ranWell(st *v1.SetStatus) bool {
	reason := st.Conditions.Find(v1.ConditionHealthy).Reason
	return reason == running || isAway(reason)
}

// hasRun reports whether all services of the applied revision have run.
func (r *run) hasRun() bool {
	return ranWell(r.status) || r.status.Conditions.Find(v1.ConditionHealthy).Reason == crashing
}

// Memory has the clocks of sets. They run on the leader, and another one starts over: a revision may fail too late, but not too early.
type Memory struct {
	clocks  map[string]*clock
	crashes probation.Crashes
}

// clock measures the applied revision of a set.
type clock struct {
	of      string    // the revision
	judged  time.Time // when its services were last looked at
	counts  bool      // whether the time since then counts
	spent   time.Duration
	running time.Time // since when all have run; zero if they do not
	// excused are the failures that tasks had while other services were starting, by name.
	excused map[string]int
}

func (m *Memory) forget(set string) {
	if m != nil {
		delete(m.clocks, set)
	}
}

func (r *run) clock() *clock {
	m, st, name := r.Memory, r.status, r.set.Metadata.Name
	of := fmt.Sprint(r.set.Metadata.UID, st.Commits, st.AppliedAt.UnixNano())
	if c := m.clocks[name]; c != nil && c.of == of && !r.tx.Now().Before(c.judged) {
		return c
	}
	if m.clocks == nil {
		m.clocks = map[string]*clock{}
	}
	c := &clock{of: of, excused: map[string]int{}}
	if m.clocks[name] == nil { // by another leader's clock, and the site may have been off
		c.spent = min(max(r.tx.Now().Sub(st.AppliedAt), 0), r.policy.healthTimeout/2)
	}
	m.clocks[name] = c
	return c
}

// judgeEvery limits how often the services of a set are looked at, since each of their tasks triggers a run.
const judgeEvery = time.Second

// judge decides whether the applied revision is good or has failed.
func (r *run) judge() {
	st, now := r.status, r.tx.Now()
	was := st.Conditions.Find(v1.ConditionHealthy)
	if st.Incomplete || st.Previous != nil || st.Applied.Number == 0 && was.Reason != rolledBack || len(st.Changed) == 0 && was.Reason == running {
		return
	}
	if was.Reason == rolledBack {
		r.tx.Warn(r.policy.source, rolledBack, "%s", was.Message)
		r.setHealth(notRunning, "its update is starting")
	}
	c := r.clock()
	if left := judgeEvery - now.Sub(c.judged); !c.judged.IsZero() && left > 0 {
		r.wake(left)
		return
	}
	if c.counts {
		c.spent += now.Sub(c.judged)
	}
	v, hasRun := r.verdict(c), r.hasRun()
	if isAway(was.Reason) && v.away == "" && v.state > away { // the node is back, and its services have not run yet
		hasRun = false
	}
	c.judged, c.counts = now, !hasRun && v.state == starting && !v.stopsClock
	switch {
	case v.state == failed || c.counts && c.spent >= r.policy.healthTimeout:
		c.running, c.counts = time.Time{}, false
		r.setHealth(notRunning, v.why)
		if i := probationOf(st, v.service); i >= 0 { // an earlier revision is to blame
			st.Good, st.Since, st.Probations = st.Probations[i].Good, st.Probations[i].Since, st.Probations[:i]
		}
		if st.FailureOf(st.Applied) == nil && !st.Good.Same(st.Applied) { // otherwise it is not the cause
			r.fail(v1.SourceUnhealthy, st.Applied.About()+": "+v.why)
		}
	case hasRun:
		r.followProbation(c, v)
	case v.state <= away:
		r.awaitStable(c, v)
	default:
		c.running = time.Time{}
		if r.setHealth(notRunning, v.why); c.counts {
			r.wake(r.policy.healthTimeout - c.spent)
		}
	}
}

// awaitStable waits until the services have run for a while: a task without a check is ready as soon as it starts.
func (r *run) awaitStable(c *clock, v verdict) {
	if c.running.IsZero() {
		c.running = r.tx.Now()
	}
	if left := r.StableTime - r.tx.Now().Sub(c.running); left > 0 && len(r.status.Changed) > 0 {
		r.wake(left)
		return
	}
	r.status.Failed = slices.DeleteFunc(r.status.Failed, func(f v1.SetFailure) bool { return f.Version.Same(r.status.Applied) }) // it was held
	r.followProbation(c, v)
}

// followProbation makes the applied revision the good one when its services have run for their update.monitor without a crash.
func (r *run) followProbation(c *clock, v verdict) {
	st := r.status
	if c.running.IsZero() || v.away != "" {
		c.running = r.tx.Now()
	}
	left := max(v.monitor-r.tx.Now().Sub(c.running), v.calm)
	switch {
	case v.doubt != "":
		r.setHealth(crashing, v.doubt)
		r.wake(max(v.calm, judgeEvery))
	case left > 0 && st.Conditions.Find(v1.ConditionHealthy).Reason == crashing: // as an earlier leader has seen
		r.wake(left)
	case v.away != "":
		r.setHealth(v.awayReason(), v.away)
	case left > 0:
		r.setHealth(running, "all services run")
		r.wake(left)
	default:
		r.setHealth(running, "all services run")
		st.Good, st.Changed, st.Probations = st.Applied, nil, nil
	}
}

func (r *run) setHealth(reason, message string) {
	is := meta.Condition{Type: v1.ConditionHealthy, Status: meta.False, Reason: reason, Message: short(message)}
	if reason == running {
		is.Status = meta.True
	}
	r.status.Conditions = r.status.Conditions.With(is, r.tx.Now())
}
