package reconciler

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// settleTime is how long a new task has to run to be healthy if the template is the same: a task that ends at once must not replace a
// working one.
const settleTime = time.Second

// update replaces the outdated tasks of a service.
type update struct {
	*planner
	wanted  []slot
	how     v1.Update
	rollout *v1.Rollout
	next    []slot     // with outdated tasks, first those that do not run
	waits   []*v1.Task // with current tasks that are not ready
	fresh   []*v1.Task // with current tasks that are ready or complete
}

// assess sorts the slots by their state. It returns false if one is empty, which has to be filled first.
func (u *update) assess() (filled bool) {
	var old, away []slot
	filled = true
	for _, s := range u.wanted {
		switch t := u.tasks[s]; {
		case t == nil:
			filled = false
		case u.mustMove(t): // it is replaced for another reason
		case u.outdated(t) && (u.unreachable(t) || u.onFaultyDisk(t)):
			away = append(away, s)
		case u.outdated(t) && t.Status.Ready:
			old = append(old, s)
		case u.outdated(t):
			u.next = append(u.next, s)
		case !t.Status.Ready && t.Status.Phase != v1.TaskComplete && !(u.unreachable(t) && u.leaving[s] == nil) && !u.spare(t):
			u.waits = append(u.waits, t)
		default:
			u.fresh = append(u.fresh, t)
		}
	}
	u.next = slices.Concat(u.next, old, away) // a canary has to be where it runs
	return filled
}

// run replaces outdated tasks, as many at a time as the service allows. It continues when the new ones have been ready for a while.
func (u *update) run() {
	filled := u.assess()
	if awaitsDigest := u.resolving && u.image.Digest == ""; !filled && awaitsDigest {
		u.judgeFirstTask()
		return
	}
	if !filled || u.orphaned() {
		was := u.svc.Status.Rollout
		if u.history.hasNewTemplate || was != nil && was.Template != cmp.Or(u.history.wanted, u.hash) {
			u.current() // or the result of the last rollout would be taken for that of this one
		}
		return
	}
	r := u.current()
	if u.rollout = r; r == nil || r.Phase == v1.RolloutComplete && len(u.next) == 0 && u.passesProbation() {
		return
	}
	if u.how.Strategy == v1.BlueGreen {
		u.how.Parallelism = len(u.wanted)
	}
	forward := r.Phase != v1.RolledBack
	if r.Phase == v1.RolloutComplete { // there are outdated tasks again, or it has failed its probation
		r.Phase, r.Probation = v1.RolloutProgressing, false
	}
	if failing := u.failing(); u.tolerates(len(failing)) {
		u.fresh = append(u.fresh, slices.DeleteFunc(slices.Clone(u.waits), func(t *v1.Task) bool { return !slices.Contains(failing, t) })...)
		u.waits = slices.DeleteFunc(u.waits, func(t *v1.Task) bool { return slices.Contains(failing, t) })
	}
	if forward && u.failed() || !forward && u.goesForward() {
		return
	}
	need := u.svc.Spec.MinHealthyTime() + time.Duration(u.how.Delay)
	busy := u.busy(need)
	if len(u.next) == 0 {
		if busy == 0 {
			u.complete()
		}
		return
	}
	most := u.how.Parallelism - busy + u.bypassFaultyDisks()
	if forward {
		if u.paused() {
			u.pauseOnRequest()
			return
		}
		if most = min(most, u.canary(busy)); most > 0 && u.waitsForUpdates() {
			u.replaceGivenUp(most)
			return
		}
	}
	if most <= 0 {
		u.waitFor(need)
		return
	}
	for _, s := range u.next[:min(most, len(u.next))] {
		u.replaceOutdated(s)
	}
}

// judgeFirstTask lets an update fail while empty slots wait for the task that resolves the image, which may never do so.
func (u *update) judgeFirstTask() {
	u.rollout = u.current()
	if u.rollout == nil || u.rollout.Phase != v1.RolloutProgressing {
		return
	}
	if !u.failed() && u.paused() {
		u.pauseOnRequest()
	}
}

func (u *update) pauseOnRequest() {
	u.pause("a user paused it; to continue: warrenctl rollout resume service/" + u.svc.Metadata.Name)
}

// bypassFaultyDisks returns how many more tasks may be replaced, since as many new ones only wait for a disk. Tasks on
// such disks get no extra turns, or all of them would be replaced at once when it works again.
func (u *update) bypassFaultyDisks() int {
	if u.stopsFirst() || slices.ContainsFunc(u.waits, u.keepsApart) { // a second replica would be down
		return 0
	}
	stuck, others := 0, 0
	for _, t := range u.waits {
		stuck += oneIf(v1.DiskFaultOf(u.named[u.awaitedNode(t)]).PreventsTasks())
	}
	for _, s := range u.next {
		others += oneIf(stuck > 0 && !u.onFaultyDisk(u.tasks[s]))
	}
	return min(stuck, others)
}

// orphaned replaces a task that should follow its predecessor on a node, if the predecessor is gone or has to move, or the
// task's data is not there.
func (u *update) orphaned() bool {
	for _, t := range u.waits {
		s := slotOf(t)
		old, on := u.leaving[s], cmp.Or(t.Metadata.Annotations[v1.AnnotationFollowsOn], t.Metadata.Annotations[v1.AnnotationHome])
		if on == "" || t.Spec.Node != "" {
			continue
		}
		followsInVain := on != u.home(s) && (old == nil || u.mustMove(old) || u.shouldLeaveDisk(old))
		mayFollowVolume := on != u.home(s) || len(u.expectedData(t, s)) > 0
		if followsInVain || mayFollowVolume && u.dataElsewhere(t, on) {
			u.replace(s, happened("the task that it was meant to replace does not stay on its node"))
			return true
		}
	}
	return false
}

// busy returns the number of new tasks that are not healthy yet.
func (u *update) busy(need time.Duration) int {
	busy := len(u.waits)
	for _, t := range u.fresh {
		if wait := u.untilHealthy(t, need); wait > 0 {
			busy++
			u.requeueAfter(wait)
		}
	}
	return busy
}

// untilHealthy returns how long a task still has to be ready to be healthy. After failures it is at least the window of the restart
// policy, after which the agent resets them. A start in the future is by another clock, and is ignored.
func (w *observed) untilHealthy(t *v1.Task, need time.Duration) time.Duration {
	if !t.Status.Ready {
		return 0
	}
	if t.Status.Failures > 0 {
		need = max(need, time.Duration(*t.Spec.Restart.Window))
	}
	up := w.up.of(t, w.now)
	if ran := w.now.Sub(t.Status.StartedAt); ran >= 0 {
		up = min(up, ran)
	}
	return max(need-up, 0)
}

// untilSettled returns how long an old task stays beside its ready successor.
func (w *observed) untilSettled(t *v1.Task, need time.Duration) time.Duration {
	return max(w.untilHealthy(t, need), w.standby(t))
}

// unreachable reports whether a task waits for a node that is down or cannot write, or for room that it has lost to
// another task. It does not hold up the update, and does not fail it.
func (w *observed) unreachable(t *v1.Task) bool { return w.awaitedNode(t) != "" || v1.IsDisplaced(t) }

func (w *observed) awaitedNode(t *v1.Task) string {
	return v1.Nodes{ByName: w.named, Volume: w.volume}.Awaited(w.svc, t)
}

// replaceOutdated replaces an outdated task. It runs until its successor is healthy, unless another task of the slot does that.
func (u *update) replaceOutdated(s slot) {
	t, why := u.tasks[s], asked("the template of service %s changed", u.svc.Metadata.Name)
	switch {
	case u.standIns[s] != nil:
		u.tasks[s] = u.standIns[s]
		u.drop(t, why)
	case !worthKeeping(t) || u.leaving[s] != nil || u.stopsFirst() && !u.canWait(t.Spec.Node):
		u.event(false, "Updating", "%s is replaced: the service changed", t.Metadata.Name)
		u.replace(s, why)
	case u.make(s, why):
		u.event(false, "Updating", "%s gets a successor: the service changed", t.Metadata.Name)
		u.leaving[s] = t
		switch elsewhere := u.dataElsewhere(u.tasks[s], t.Spec.Node); {
		case elsewhere && u.stopsFirst() && u.room > 0:
			u.drop(t, why)
			delete(u.leaving, s)
		case !elsewhere && u.followsOnNode(t):
			u.tasks[s].Metadata.Annotate(v1.AnnotationFollowsOn, t.Spec.Node)
		}
	}
}

func (w *observed) stopsFirst() bool { return w.svc.Spec.EffectiveUpdate().Order == v1.StopFirst }

// worthKeeping reports whether a task runs or may run again: one that has just crashed is not given up for one that may never run.
func worthKeeping(t *v1.Task) bool {
	return t.Status.Ready || !t.Status.StartedAt.IsZero() && !t.Status.Phase.Terminal()
}

// keepOutdated decides whether an outdated task stays beside a current one that is not healthy yet.
func (d *planner) keepOutdated(s slot, t, newest *v1.Task) {
	name, how := d.svc.Metadata.Name, d.svc.Spec.EffectiveUpdate()
	switch waits := newest.Status.Reason == v1.ReasonPrepared || v1.WaitsForPredecessor(newest); {
	case d.holdsUpDependency(t, newest):
		d.drop(t, asked("the template of service %s changed, and a service that it depends on gets its host path", name))
		return
	case !waits && d.keepsApart(t):
		d.explain(t, "the template of service %s changed; it stops when its successor %s can start", name, newest.Metadata.Name)
	case !waits:
		d.explain(t, "the template of service %s changed; it stops when its successor %s is ready and stays so for %s", name, newest.Metadata.Name,
			d.svc.Spec.MinHealthyTime())
	case d.writesFirst(t) || sharesImageVolume(t, newest):
		d.drop(t, asked("the template of service %s changed, and %s can write its volume only when it has stopped", name, newest.Metadata.Name))
		return
	case how.Order == v1.StopFirst:
		d.drop(t, asked("the template of service %s changed, and its order is StopFirst", name))
		return
	case d.keepsApart(t) || v1.WaitsForPredecessor(newest):
		d.drop(t, asked("the template of service %s changed, and %s starts only when it has stopped: %s", name, newest.Metadata.Name, whyApart(t)))
		return
	case how.Order == v1.StartFirst || how.Strategy == v1.BlueGreen:
		d.explain(t, "its successor %s does not fit alongside it, and the service forbids stopping it first", newest.Metadata.Name)
	case newest.Metadata.Annotations[v1.AnnotationFollowsUnlessListening] != "":
		d.drop(t, asked("the template of service %s changed, and it listens on no port or leaves no room for %s",
			name, newest.Metadata.Name))
		return
	default:
		d.drop(t, asked("the template of service %s changed, and there is no room for %s beside it", name, newest.Metadata.Name))
		return
	}
	d.leaving[s] = t
}
