// Package jobplan decides what happens next in a Job or a CronJob. It is pure, so that both the leader and a node that is
// cut off can run them.
package jobplan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// How many ended tasks a job keeps, with their logs.
const (
	KeptSucceeded = 50
	KeptFailed    = 20
)

// Input is what a decision is based on.
type Input struct {
	Job *v1.Job
	// Tasks are those whose spec.service is that of the job. Some may belong to an earlier job of its name.
	Tasks []*v1.Task
	Now   time.Time
	// Room is how many tasks the plan may write.
	Room int
	// Blocked says why no task can be created, or is "".
	Blocked string
	// Fit returns how many of some new tasks the ceiling of the project allows, and why no more. It may be nil.
	Fit func(tasks int) (int, string)
	// Awaited says for which dependency the next task waits, or is "".
	Awaited string
	// Migration says for which earlier migration the next task waits, or is "".
	Migration string
	// Needed keeps the job after its time to live.
	Needed bool
	// InTheWay reports whether a task has to give up its turn at a volume. It may be nil.
	InTheWay func(*v1.Task) bool
	// Home returns the node to which its host paths tie a task now, or "". It may be nil.
	Home func(*v1.Task) string
	// Nodes are all nodes. If it is nil, no node counts as down or drained.
	Nodes []*v1.Node
	// Volume returns a volume. It may be nil.
	Volume policy.Volumes
}

// Plan is what has to be written, all at once.
type Plan struct {
	Status v1.JobStatus
	Create []*v1.Task
	Stop   []Action // the reason is the value for spec.stop
	Remove []Action // the reason is a sentence
	// Release are the tasks that lose v1.JobFinalizer. Held is set if others still have it.
	Release []*v1.Task
	Held    bool
	// Expired is set if the job has to be deleted.
	Expired bool
	// After is when to decide again, 0 for only after a change.
	After  time.Duration
	Events []control.Event
	// Notes say why things stay as they are.
	Notes []string
}

// Action is a task with the reason for what happens to it.
type Action struct {
	Task   *v1.Task
	Reason string
}

type planner struct {
	Input
	Plan
	spec *v1.JobSpec
	// own are the tasks of this job, oldest first, and open those that are not counted.
	own, open []*v1.Task
	// lastFailure describes the newest failure that this plan has counted.
	lastFailure string
}

// Decide returns the next step of a job. A result is counted in the same write that takes its task off status.uncounted, so deciding
// again on the same tasks counts nothing twice.
func Decide(in Input) Plan {
	p := &planner{Input: in, spec: &in.Job.Spec}
	p.Status = *meta.CloneOf(&in.Job.Status)
	p.Status.ObservedGeneration = in.Job.Metadata.Generation
	if p.Status.Held = p.Status.Held && in.Job.Metadata.Annotations[v1.AnnotationJobResume] != "true"; p.Status.Held {
		p.Blocked = fmt.Sprintf("the cluster was restored from a backup, after which the job may have done its work; to continue: "+
			"warrenctl annotate job/%s %s=true", in.Job.Metadata.Name, v1.AnnotationJobResume)
	}
	for _, t := range in.Tasks {
		if Owns(in.Job, t) {
			p.own = append(p.own, t)
		}
	}
	slices.SortFunc(p.own, func(a, b *v1.Task) int { return a.Spec.Slot - b.Spec.Slot })
	if !p.Status.Finished() {
		p.count()
		p.judge()
	}
	p.tidy()
	if !p.Status.Finished() {
		p.run()
	}
	p.Status.Active = len(p.Status.Uncounted)
	p.Held = p.Held || len(p.Create) > 0
	return p.Plan
}

// Owns reports whether a task with the job's spec.service belongs to it, and not to an earlier job of its name.
func Owns(j *v1.Job, t *v1.Task) bool {
	return t.Metadata.Owner.Kind == "" || t.Metadata.Owner.UID == j.Metadata.UID
}

// judge starts and suspends the clock of the job, and finishes it.
func (p *planner) judge() {
	st := &p.Status
	if was := p.is(v1.ConditionJobSuspended); p.spec.Suspend && !was {
		p.set(v1.ConditionJobSuspended, "JobSuspended", "the job is suspended")
		p.event(false, "Suspended", "its tasks are stopped until it is resumed")
	} else if !p.spec.Suspend && was {
		p.clear(v1.ConditionJobSuspended)
		p.event(false, "Resumed", "it runs again")
	}
	awaitsTurn := p.Migration != "" && len(p.open) == 0 // its time must not run out before, or halfway through, its work
	if p.spec.Suspend || awaitsTurn {
		st.StartTime = time.Time{}
	} else if st.StartTime.IsZero() || st.StartTime.Sub(p.Now) > time.Minute { // by a clock that was set back since
		st.StartTime = p.Now
	}
	// A failure counts also if it is the last task of a queue: that task may have taken work.
	if !p.is(v1.ConditionFailureTarget) && (!p.hasSucceeded() || p.lastFailure != "") {
		p.checkLimits()
	}
	switch target := st.Conditions.Find(v1.ConditionFailureTarget); {
	case len(p.open) > 0:
	case target.Status == meta.True:
		p.finish(v1.ConditionFailed, target.Reason, target.Message)
	case p.hasSucceeded():
		st.CompletionTime = p.Now
		p.finish(v1.ConditionComplete, "CompletionsReached", fmt.Sprintf("%d of %d tasks have succeeded", st.Succeeded, max(st.Succeeded, p.spec.Wanted())))
	}
}

// hasSucceeded reports whether nothing is left to do. Tasks that share a queue of work all have to end.
func (p *planner) hasSucceeded() bool {
	return p.Status.Succeeded >= p.spec.Wanted() && (p.spec.Completions != nil || len(p.open) == 0)
}

// checkLimits makes the job fail if it has exceeded a limit.
func (p *planner) checkLimits() {
	failed, last := p.Status.Failed, p.lastFailure
	for _, t := range p.open {
		failed += t.Status.Restarts
	}
	if last != "" {
		last = "; " + last
	}
	if failed > *p.spec.BackoffLimit {
		p.set(v1.ConditionFailureTarget, v1.ReasonBackoffLimitExceeded, fmt.Sprintf("%s failed, and backoffLimit is %d%s", attempts(failed), *p.spec.BackoffLimit, last))
		return
	}
	if p.spec.ActiveDeadlineSeconds == 0 || p.Status.StartTime.IsZero() || p.hasSucceeded() {
		return
	}
	limit := time.Duration(p.spec.ActiveDeadlineSeconds) * time.Second
	if p.wakeAt(p.Status.StartTime.Add(limit)) {
		return
	}
	message := fmt.Sprintf("it did not finish within %s", limit)
	if i := slices.IndexFunc(p.open, func(t *v1.Task) bool { return v1.TaskProblem(t) != "" }); i >= 0 {
		message += fmt.Sprintf("; %s: %s", p.open[i].Metadata.Name, v1.TaskProblem(p.open[i]))
	} else if why := cmp.Or(p.Blocked, p.Migration, p.Awaited); why != "" {
		message += "; " + why
	}
	p.set(v1.ConditionFailureTarget, v1.ReasonJobDeadlineExceeded, message)
}

func attempts(n int) string {
	if n == 1 {
		return "1 attempt has"
	}
	return fmt.Sprintf("%d attempts have", n)
}

func (p *planner) finish(result, reason, message string) {
	p.clear(v1.ConditionFailureTarget, v1.ConditionJobSuspended, v1.ConditionJobBlocked)
	p.set(result, reason, message)
	p.Status.Failures, p.Status.RetryAt = 0, time.Time{}
	mayStartOver := result == v1.ConditionFailed && p.Job.Metadata.Owner.Kind == ""
	p.Status.Held = p.Status.Held && mayStartOver
	if result == v1.ConditionFailed {
		p.event(true, reason, "%s", message)
	} else {
		p.event(false, "Completed", "%s", message)
	}
}

// run stops the tasks that must not go on, and creates those that are missing.
func (p *planner) run() {
	want, why := p.wanted()
	going := slices.DeleteFunc(slices.Clone(p.open), func(t *v1.Task) bool {
		return t.Spec.Stop != "" || !t.Metadata.Deleted.IsZero() || t.Status.Phase.Terminal()
	})
	// Those that have got furthest stay.
	slices.SortStableFunc(going, func(a, b *v1.Task) int { return progress(b) - progress(a) })
	for i, t := range going {
		if i >= want {
			p.stop(t, why)
		} else if reason := p.evicted(t); reason != "" {
			p.stop(t, reason)
		} else if t.Spec.Node == "" && p.Status.Held {
			p.stop(t, v1.StopSuspended)
		} else if p.awaitsWrongHome(t) {
			p.stop(t, "the node for its host path has changed")
		}
	}
	if p.spec.Completions == nil && p.Status.Succeeded > 0 {
		want = 0 // the queue is empty, and the others finish what they have taken
	}
	p.start(want - len(p.open))
}

func (p *planner) awaitsWrongHome(t *v1.Task) bool {
	return t.Spec.Node == "" && p.Home != nil && p.Home(t) != t.Metadata.Annotations[v1.AnnotationHome]
}

func progress(t *v1.Task) int {
	switch {
	case !t.Status.StartedAt.IsZero():
		return 2
	case t.Spec.Node != "":
		return 1
	}
	return 0
}

// wanted returns how many tasks may run now, and the reason with which others are stopped.
func (p *planner) wanted() (int, string) {
	switch {
	case p.is(v1.ConditionFailureTarget):
		return 0, p.Status.Conditions.Find(v1.ConditionFailureTarget).Reason
	case p.spec.Suspend:
		return 0, v1.StopSuspended
	case p.spec.Completions == nil:
		return *p.spec.Parallelism, v1.StopSurplus
	}
	return max(0, min(*p.spec.Parallelism, *p.spec.Completions-p.Status.Succeeded)), v1.StopSurplus
}

func (p *planner) stop(t *v1.Task, reason string) {
	switch {
	case !p.spend():
	case t.Spec.Node == "": // no node would report its end
		p.Remove = append(p.Remove, Action{t, "it has no node yet, and is not needed any more: " + reason})
	default:
		p.Stop = append(p.Stop, Action{t, reason})
		if reason == v1.ReasonPreempted {
			p.event(true, reason, "%s is stopped to make room for %s on node %s", t.Metadata.Name, t.Status.DisplacedBy, t.Spec.Node)
		}
	}
}

// reportWaitingTasks keeps a job from looking as if it ran while all its tasks wait for a node, an image or data.
func (p *planner) reportWaitingTasks() {
	proceeds := func(t *v1.Task) bool {
		fitsNowhere := t.Spec.Node == "" && len(t.Status.Pending) > 0
		waits := fitsNowhere || waitsOnNode(t)
		return HasBegun(t) || !waits
	}
	if len(p.open) == 0 || slices.ContainsFunc(p.open, proceeds) {
		p.clear(v1.ConditionJobBlocked)
		return
	}
	t := p.open[0]
	p.set(v1.ConditionJobBlocked, string(v1.TaskPending), t.Metadata.Name+" has not started: "+v1.TaskProblem(t))
}

// waitsOnNode leaves out the steps of an ordinary start, which would cost each run more commits.
func waitsOnNode(t *v1.Task) bool {
	switch t.Status.Reason {
	case v1.ReasonPrepared, v1.ReasonImagePull, v1.ReasonPullWindow, v1.ReasonHostDataMissing, v1.ReasonDevice:
		return true
	}
	return v1.FetchesImage(t) && t.Status.Message != "" // the error of the previous pull
}

// start creates tasks, unless something is in the way.
func (p *planner) start(n int) {
	st := &p.Status
	if n > 0 && p.Fit != nil && cmp.Or(p.Blocked, p.Migration, p.Awaited) == "" {
		if fit, why := p.Fit(n); fit > 0 {
			n = fit
		} else {
			p.Blocked = why
		}
	}
	if n <= 0 || cmp.Or(p.Blocked, p.Migration, p.Awaited) == "" {
		p.reportWaitingTasks()
	}
	if st.RetryAt.Sub(p.Now) > time.Duration(*p.spec.Restart.MaxDelay) { // the clock was set back
		st.RetryAt = p.Now
	}
	switch {
	case n <= 0:
		return
	case p.Blocked != "":
		if st.Conditions.Find(v1.ConditionJobBlocked).Message != p.Blocked {
			p.event(true, v1.ConditionJobBlocked, "no task can be created: %s", p.Blocked)
		}
		p.set(v1.ConditionJobBlocked, "CannotCreateTask", p.Blocked)
		return
	case p.Migration != "":
		p.set(v1.ConditionJobBlocked, policy.ConditionMigrating, p.Migration)
		return
	case p.Awaited != "":
		p.set(v1.ConditionJobBlocked, v1.ReasonDependency, p.Awaited)
		return
	case p.wakeAt(st.RetryAt):
		p.note("the next task is created in %s", st.RetryAt.Sub(p.Now).Round(time.Second))
		return
	}
	j := &v1.Job{TypeMeta: p.Job.TypeMeta, Metadata: p.Job.Metadata, Spec: *p.spec, Status: *st}
	for ; n > 0 && p.spend(); n-- {
		st.Count++
		for slices.ContainsFunc(p.Tasks, func(t *v1.Task) bool { return t.Spec.Slot == st.Count }) { // of an earlier job
			st.Count++
		}
		st.Uncounted, st.RetryAt = append(st.Uncounted, st.Count), time.Time{}
		p.Create = append(p.Create, v1.NewJobTask(j, st.Count))
	}
}

// tidy releases counted tasks, and removes those that were given up, the oldest ones, and all after the job's time to live.
func (p *planner) tidy() {
	expired := p.expired()
	switch set := p.Job.Metadata.Labels[v1.SetLabel]; {
	case !expired:
	case set != "":
		p.note("it stays after ttlSecondsAfterFinished, without tasks, so that set %s does not run it again", set)
	case p.Needed:
		p.note("it stays after ttlSecondsAfterFinished, without tasks, since others depend on it")
	default:
		p.Expired = true
	}
	kept := map[bool]int{true: KeptSucceeded, false: KeptFailed}
	for _, t := range slices.Backward(p.own) {
		held := slices.Contains(t.Metadata.Finalizers, v1.JobFinalizer)
		if slices.Contains(p.Status.Uncounted, t.Spec.Slot) {
			p.Held = p.Held || held
			continue
		}
		why, succeeded := "", t.Status.Phase == v1.TaskComplete
		switch {
		case !t.Metadata.Deleted.IsZero():
		case !t.Status.Phase.Terminal():
			why = "its job abandoned it"
		case expired:
			why = "ttlSecondsAfterFinished of its job has passed"
		case kept[succeeded] == 0:
			why = "its job keeps only its latest tasks"
		default:
			kept[succeeded]--
		}
		if why == "" && !held {
			continue
		}
		if !p.spend() {
			p.Held = p.Held || held
			continue
		}
		if why != "" {
			p.Remove = append(p.Remove, Action{t, why})
		}
		if held {
			p.Release = append(p.Release, t)
		}
	}
}

func (p *planner) expired() bool {
	at := cmp.Or(p.Status.Conditions.Find(v1.ConditionFailed).TransitionTime, p.Status.Conditions.Find(v1.ConditionComplete).TransitionTime)
	ttl := p.spec.TTLSecondsAfterFinished
	// The result is written first, so that whoever waits for it sees it.
	if ttl != nil && p.Status.Finished() && !p.Job.Status.Finished() {
		p.After = 1
	}
	return ttl != nil && p.Job.Status.Finished() && !p.wakeAt(at.Add(time.Duration(*ttl)*time.Second))
}

// spend takes the room for one task, or asks for another run.
func (p *planner) spend() bool {
	if p.Room <= 0 {
		p.After = 1
		return false
	}
	p.Room--
	return true
}

// maxSleep bounds how late a decision is after the clock was set forward.
const maxSleep = time.Hour

// wakeAt asks for another run at a time, and reports whether that is still to come.
func (p *planner) wakeAt(t time.Time) bool {
	left := min(t.Sub(p.Now), maxSleep)
	if left > 0 && (p.After == 0 || left < p.After) {
		p.After = left
	}
	return left > 0
}

func (p *planner) is(condition string) bool {
	return p.Status.Conditions.Find(condition).Status == meta.True
}

func (p *planner) set(condition, reason, message string) {
	p.Status.Conditions = p.Status.Conditions.With(meta.Condition{Type: condition, Status: meta.True, Reason: reason, Message: message}, p.Now)
}

func (p *planner) clear(conditions ...string) {
	if p.Status.Conditions = slices.DeleteFunc(p.Status.Conditions, func(c meta.Condition) bool { return slices.Contains(conditions, c.Type) }); len(p.Status.Conditions) == 0 {
		p.Status.Conditions = nil
	}
}

func (p *planner) event(warning bool, reason, format string, args ...any) {
	p.Events = append(p.Events, control.Event{About: p.Job.Key(), Warning: warning, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

func (p *planner) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}
