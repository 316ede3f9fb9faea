package rollback

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/health"
)

const (
	// MaxFailures is how often in a row a new task may fail. Many programs fail a few times while they wait for another one.
	MaxFailures = 5
	// maxCrashes is how often a task may crash although it runs for its restart.window in between.
	maxCrashes = 3
	// maxHang is how long a process that was ready may fail its readiness check.
	maxHang = time.Minute
	// diskNoticeTime is how long a node may take to report the disk fault for which it cannot start a task.
	diskNoticeTime = 20 * time.Second
	// recheckInterval is how often a task is looked at that may be about to fail.
	recheckInterval = 5 * time.Second
	// retention is how long a task is remembered after the last query.
	retention = v1.MaxHealthyTime + time.Hour
)

// Evidence is what a task tells about its revision.
type Evidence struct {
	// Fails is set if it has failed by its own fault, and Doubtful if its revision is not one to return to.
	Fails, Doubtful bool
	// Recovering is set if it is ready again after failures in a row.
	Recovering bool
	// Excused is set while a node, a volume or another service explains its trouble.
	Excused bool
	// Victim is set if the excuse is a shortage that the change has not caused.
	Victim bool
	// Watch is how long the probation has to go on at least, and when the task is to be looked at again.
	Watch time.Duration
	// Problem names the task, and says what is wrong with it.
	Problem string
}

// History has what the status of a task forgets. It is kept in memory and by the leader's clock. A new leader starts
// over, and so does the probation. The nil value remembers nothing.
type History struct {
	tasks map[string]*record // by name
	swept time.Time
	pace  control.SweepPace
}

type record struct {
	uid     int64
	queried time.Time
	// readyAttempt is the last attempt that was ready, from 1, and unreadySince is zero while the task is.
	readyAttempt int
	unreadySince time.Time
	// failsCheckSince is zero unless the task fails its check after its start period.
	failsCheckSince time.Time
	// Failures in a row are one crash. Crashes and early exits are forgotten after update.monitor without one.
	failing             bool
	crashes, earlyExits int
	exitedAttempt       int
	lastCrash           time.Time
	// excusedFailures is the number of failures in a row that are not the task's fault.
	excusedFailures int
	excusedSince    time.Time
	// shortageFailures of the seenFailures in a row are due to a shortage, as is the exit at endedInShortage.
	seenFailures, shortageFailures int
	endedInShortage                time.Time
	// suffered is when it was last the victim of a shortage, or had failed for a reason that excuses it.
	suffered time.Time
	// created is when the task was first examined.
	created time.Time
	// refused is since when its image does not fit, or zero.
	refused time.Time
}

func (h *History) recordOf(tx *control.Tx, svc *v1.Service, t *v1.Task) *record {
	if h == nil {
		return &record{}
	}
	r, now := h.tasks[t.Metadata.Name], tx.Now()
	if r == nil || r.uid != t.Metadata.UID || now.Before(r.queried) {
		h.sweep(now)
		control.Sweep(tx, &h.pace, h.tasks, v1.TaskKind, control.SweepByName)
		r = &record{uid: t.Metadata.UID, failing: t.Status.Failures > 0, created: now}
		if !hasFailed(svc) { // another leader may have excused them
			r.excusedFailures = t.Status.Failures
		}
		h.tasks[t.Metadata.Name] = r
	}
	r.queried = now
	return r
}

func hasFailed(svc *v1.Service) bool { return svc.Status.Rollout != nil && svc.Status.Rollout.Failed }

func (h *History) sweep(now time.Time) {
	if h.tasks == nil {
		h.tasks = map[string]*record{}
	}
	if now.Sub(h.swept).Abs() > retention {
		maps.DeleteFunc(h.tasks, func(_ string, r *record) bool { return now.Sub(r.queried).Abs() > retention })
		h.swept = now
	}
}

// Examine returns the evidence of a task. hasRun is set once the update is complete: that a node refuses a task or
// cannot start it is then for something that the node lacks now, and a rollback would not help.
func (j *Judge) Examine(svc *v1.Service, t *v1.Task, hasRun bool) Evidence {
	st, now, how := &t.Status, j.Tx.Now(), svc.Spec.EffectiveUpdate()
	monitor, deadline := time.Duration(*how.Monitor), time.Duration(*how.ProgressDeadline)
	cannotStart := st.Failures > 0 && st.StartedAt.IsZero() || st.Phase == v1.TaskRejected
	if hasRun && (cannotStart || st.Phase == v1.TaskFailed && endedWithNode(t)) {
		return Evidence{}
	}
	r := j.History.recordOf(j.Tx, svc, t)
	if policy.IsBetweenRounds(svc, t) {
		r.unreadySince = time.Time{}
		return Evidence{}
	}
	if j.lacksRoom(t) {
		return j.examineRoom(r, t, hasRun)
	}
	r.refused = time.Time{}
	excuse := j.excuseOf(svc, t)
	if excuse == weakExcuse && r.crashes >= maxCrashes { // each of its crashes may take down those that need it
		excuse = noExcuse
	}
	isVictim, isEvicted := j.isVictim(r, t), j.IsEvicted(t)
	r.noteShortage(t, isVictim, now)
	if isVictim {
		excuse = strongExcuse
	} else if isEvicted && excuse == weakExcuse {
		excuse = noExcuse
	}
	if st.Ready && st.Failures == 0 || excuse == strongExcuse {
		r.excusedSince = time.Time{}
	}
	e := Evidence{Excused: r.isExcused(excuse, now, deadline), Victim: isVictim}
	r.observe(svc, t, e.Excused, now, monitor)
	if st.ExitReason == v1.ReasonEvicted && svc.Spec.Eviction == v1.EvictionNever { // the operator has overruled its node
		isEvicted, r.crashes, r.shortageFailures = false, 0, st.Failures
	}

	var unreadyFor time.Duration
	if !r.unreadySince.IsZero() {
		unreadyFor = now.Sub(r.unreadySince)
	}
	hangs := r.readyAttempt == st.Restarts+1 && st.Reason == v1.ReasonNotReady
	staysUnready := hangs && unreadyFor >= min(maxHang, cmp.Or(monitor, maxHang)) || hasRun && unreadyFor >= deadline
	retries, hasDockerCheck := j.retryTime(t)
	hasUsedRetries := !r.failsCheckSince.IsZero() && now.Sub(r.failsCheckSince) >= retries
	isUnhealthy := hasDockerCheck && r.readyAttempt == 0 && hasUsedRetries
	staysUnready = (staysUnready || isUnhealthy && !hasRun) && !policy.IsMigrating(t) // it may have the check of its application's image
	ownFailures := st.Failures - r.shortageFailures
	failsInARow := ownFailures >= MaxFailures && st.Failures > r.excusedFailures
	if cannotStart && now.Sub(r.created) < diskNoticeTime && !hasFailed(svc) {
		failsInARow = false
	}
	keepsEnding := isEvicted || r.crashes >= maxCrashes || r.earlyExits >= MaxFailures
	if !e.Excused {
		e.Fails = policy.IsGivenUp(svc, t) || failsInARow || keepsEnding || staysUnready
		crashesAgain := r.crashes >= maxCrashes-1 || r.crashes > 0 && ownFailures >= maxCrashes
		e.Doubtful = e.Fails || crashesAgain || hangs
	}
	e.Recovering = st.Ready && !keepsEnding
	if r.crashes+r.earlyExits > 0 {
		e.Watch = monitor - now.Sub(r.lastCrash)
	}
	if endedForAnother := e.Excused && st.Failures > 0; isVictim || endedForAnother {
		r.suffered = now
	} else if !r.suffered.IsZero() { // that time has proved nothing: each restart hides a leak
		e.Watch = max(e.Watch, monitor-now.Sub(r.suffered))
	}
	if (!st.Ready || st.Failures > 0) && !st.Phase.Terminal() || e.Excused {
		e.Watch = recheckInterval
	}
	if !st.Ready || e.Doubtful {
		e.Problem = t.Metadata.Name + " " + r.describe(t) + j.overlapHint(svc, t)
	}
	if isEvicted && st.PID != 0 { // its message is gone
		e.Problem = t.Metadata.Name + " was stopped because it took what its neighbours need"
	}
	return e
}

// retryTime returns how long a task that has never been ready has to fail its check until Docker would call it
// unhealthy. That fails its update. isKnown is false if only the progress deadline does.
func (j *Judge) retryTime(t *v1.Task) (retries time.Duration, isKnown bool) {
	check := t.Spec.Readiness
	switch {
	case check == nil: // the node adds the retries of an image's check to its start period
		return 0, t.Metadata.Annotations[v1.AnnotationHealthcheck] != ""
	case policy.AwaitsImageCheck(t):
		n, isThere := control.Get[v1.Node](j.Tx, t.Spec.Node)
		return 0, isThere && v1.Supports(n, v1.FeatureCheckpoints) // nodes add those retries since the same release
	case t.Metadata.Annotations[v1.AnnotationCompose] == "", check.Interval == nil, check.Retries == 0:
		return 0, false
	case lacksStartPeriod(t): // Docker's first check comes an interval after the start
		return time.Duration(check.Retries+1) * time.Duration(*check.Interval), true
	}
	return time.Duration(check.Retries) * time.Duration(*check.Interval), true
}

// lacksStartPeriod reports whether the start period of a task is a default that its Compose file has not asked for.
// One that somebody has set by hand since then counts.
func lacksStartPeriod(t *v1.Task) bool {
	if t.Spec.Readiness == nil || t.Metadata.Annotations[v1.AnnotationHealthcheck] != composename.NoStartPeriod {
		return false
	}
	var usual v1.Readiness
	usual.Default()
	return *cmp.Or(t.Spec.Readiness.StartPeriod, usual.StartPeriod) == *usual.StartPeriod
}

func (j *Judge) overlapHint(svc *v1.Service, t *v1.Task) string {
	if !health.OverlapsUnlikeCompose(svc) { // spares the list of a large service
		return ""
	}
	if hint := health.OverlapHint(svc, t, control.Where[v1.Task](j.Tx, v1.ByService, svc.Metadata.Name)); hint != "" {
		return "; " + hint
	}
	return ""
}

// isExcused reports whether an excuse holds. A weak one does for a limited time, even if it comes and goes, or a disk
// that is always full would prevent all rollbacks.
func (r *record) isExcused(x excuse, now time.Time, limit time.Duration) bool {
	if x != weakExcuse {
		return x == strongExcuse
	}
	if r.excusedSince.IsZero() {
		r.excusedSince = now
	}
	return now.Sub(r.excusedSince) < limit
}

// observe records the present state of a task. Observing the same state again counts nothing twice.
func (r *record) observe(svc *v1.Service, t *v1.Task, excused bool, now time.Time, monitor time.Duration) {
	st := &t.Status
	attempt := st.Restarts + 1
	if now.Sub(r.lastCrash) >= monitor {
		r.crashes, r.earlyExits = 0, 0
	}
	r.excusedFailures = min(r.excusedFailures, st.Failures)
	switch {
	case excused:
		r.excusedFailures = st.Failures
	case r.readyAttempt > 0 && !r.failing && st.Failures > 0 && !endedWithNode(t) && st.ExitReason != v1.ReasonPreempted:
		r.crashes++
		r.lastCrash = now
	case r.exitedAttempt != attempt && policy.ExitedEarly(svc, t):
		r.earlyExits++
		r.exitedAttempt = attempt
		r.lastCrash = now
	}
	r.failing = st.Failures > 0
	if st.Ready {
		r.readyAttempt = attempt
	}
	switch {
	case st.Ready, excused, st.StartedAt.IsZero(), st.Phase.Terminal():
		r.unreadySince = time.Time{}
	case r.unreadySince.IsZero():
		r.unreadySince = now
	}
	failsCheck := st.Reason == v1.ReasonNotReady || st.Reason == v1.ReasonStarting && lacksStartPeriod(t)
	switch {
	case !failsCheck, excused:
		r.failsCheckSince = time.Time{}
	case r.failsCheckSince.IsZero():
		r.failsCheckSince = now
	}
}

// endedWithNode reports whether the last process of a task has ended with its machine, with its node's connection, or
// with the task whose namespaces it shares.
func endedWithNode(t *v1.Task) bool {
	switch t.Status.ExitReason {
	case "Lost", "Unconfirmed", "Renumbered", "NamespaceLost":
		return true
	}
	return false
}

func (r *record) describe(t *v1.Task) string {
	switch st := &t.Status; {
	case r.earlyExits > 1, st.Phase == v1.TaskComplete:
		return "exits with code 0 instead of serving"
	case r.crashes > 1 && st.ExitCode != nil:
		return fmt.Sprintf("keeps crashing; last: %s with code %d", strings.ToLower(cmp.Or(st.ExitReason, "exited")), *st.ExitCode)
	}
	return health.DescribeProblem(t)
}

// Tolerates reports whether the update of a service goes on although some of its desired tasks fail.
func Tolerates(how v1.Update, failing, desired int) bool {
	return how.FailureAction == v1.Continue || float64(failing) <= how.MaxFailureRatio*float64(desired)
}
