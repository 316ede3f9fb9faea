package reconciler

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// progress is how far an update has come, and what holds it up.
type progress struct {
	rollout  *v1.Rollout // for the status
	doubtful bool        // its tasks keep crashing, so the revision does not count as good
	missing  string      // why no task can be created, or ""
	wait     wait
}

// update replaces the outdated tasks of a service.
type update struct {
	*target
	plan     *plan
	slots    *slots
	replicas *replicas
	how      v1.Update

	old     []slot     // with outdated tasks, in the order of their replacement
	unready []*v1.Task // current tasks that the update waits for
	ready   []*v1.Task // current tasks that are ready or complete, or cannot be expected to be

	rollout *v1.Rollout
	result  progress
}

// updateTasks takes the next step of an update or a rollback.
func updateTasks(f filled, start progress) progress {
	rs, was := f.replicas, start.rollout
	u := update{target: rs.target, plan: rs.plan, slots: rs.slots, replicas: rs, how: rs.options, result: start}
	switch isFull := u.classify(); {
	case !isFull && rs.awaitsDigest():
		u.judgeFirstTask()
	case !isFull || u.replaceMisdirected(): // the update goes on in a later run
		isSuperseded := was != nil && was.Template != cmp.Or(u.history.wanted, u.hash)
		if u.history.hasNewTemplate || isSuperseded {
			u.openRollout() // or the result of the last rollout would be taken for that of this one
		}
	default:
		u.rollout = u.openRollout()
		if !u.isOver() && u.mayContinue() {
			u.step()
		}
	}
	return u.result
}

// classify sorts the slots by their state. It returns false if one is empty, which has to be filled first.
func (u *update) classify() (isFull bool) {
	var serving, away []slot
	isFull = true
	for _, s := range u.replicas.wanted {
		switch t := u.slots.holder[s]; {
		case t == nil && u.replicas.ceiling.refused[s]: // the update may make room for it
		case t == nil:
			isFull = false
		case u.mustMove(t): // it is replaced for another reason
		case u.outdated(t) && u.isGatedOnDownNode(t): // its turn comes when its node is back
		case u.outdated(t) && (u.awaitsNodeOrRoom(t) || u.onFaultyDisk(t)):
			away = append(away, s)
		case u.outdated(t) && t.Status.Ready:
			serving = append(serving, s)
		case u.outdated(t): // it goes first, since nobody will miss it
			u.old = append(u.old, s)
		case u.isAwaited(s, t):
			u.unready = append(u.unready, t)
		default:
			u.ready = append(u.ready, t)
		}
	}
	u.old = slices.Concat(u.old, serving, away) // a canary has to be where it runs
	return isFull
}

// isAwaited reports whether a current task holds up the update until it is ready.
func (u *update) isAwaited(s slot, t *v1.Task) bool {
	if t.Status.Ready || t.Status.Phase == v1.TaskComplete {
		return false
	}
	isAway := u.awaitsNodeOrRoom(t) && u.slots.leaving[s] == nil
	return !isAway && !u.slots.waitsForWriter(t)
}

// isOver reports whether there is no rollout, or one that is complete and stays so.
func (u *update) isOver() bool {
	if u.rollout == nil {
		return true
	}
	return u.rollout.Phase == v1.RolloutComplete && len(u.old) == 0 && u.passesProbation()
}

// mayContinue judges the new tasks. If they fail, it pauses the rollout or turns it around.
func (u *update) mayContinue() bool {
	if u.how.Strategy == v1.BlueGreen {
		u.how.Parallelism = len(u.replicas.wanted)
	}
	r := u.rollout
	if r.Phase == v1.RolloutComplete { // there are outdated tasks again, or it has failed its probation
		r.Phase, r.Probation = v1.RolloutProgressing, false
	}
	if failing := u.failing(); u.tolerates(len(failing)) { // the update does not wait for these
		for _, t := range failing {
			if i := slices.Index(u.unready, t); i >= 0 {
				u.unready = slices.Delete(u.unready, i, i+1)
				u.ready = append(u.ready, t)
			}
		}
	}
	if r.Phase == v1.RolledBack {
		return !u.goesForward()
	}
	return !u.stopIfFailed()
}

// step replaces as many outdated tasks as the service allows beside the new ones that are not healthy yet.
func (u *update) step() {
	need := u.svc.Spec.MinHealthyTime() + time.Duration(u.how.Delay)
	busy := u.busy(need)
	if len(u.old) == 0 {
		if busy == 0 && len(u.ready) >= min(len(u.replicas.ceiling.refused), 1) { // or no task has shown that it runs
			u.complete()
		}
		return
	}
	most := u.how.Parallelism - busy + u.bypassFaultyDisks()
	if u.rollout.Phase != v1.RolledBack { // a rollback heeds no pause, canary or dependency
		if u.paused() {
			u.pauseOnRequest()
			return
		}
		most = min(most, u.canary(busy))
		if most > 0 && u.waits(u.waitForUpdates(u.plan)) {
			u.replaceGivenUp(most)
			return
		}
	}
	if most <= 0 {
		u.explainWait(need)
		return
	}
	batch := u.old[:min(most, len(u.old))]
	if u.waits(u.result.wait.forMigration(u.slots.awaitedMigration(u.plan, batch))) {
		return
	}
	for _, s := range batch {
		u.replaceOutdated(s)
	}
}

// waits makes a wait part of the result, and reports whether there is one.
func (u *update) waits(w wait) bool {
	u.result.wait = w
	return w.blocks()
}

// replaceOutdated replaces an outdated task. It runs until its successor is healthy, unless another task of the
// slot does that.
func (u *update) replaceOutdated(s slot) {
	t, why := u.slots.holder[s], asked("the template of service %s changed", u.svc.Metadata.Name)
	switch {
	case u.slots.standIns[s] != nil: // its node is away, and a successor exists already
		u.slots.holder[s] = u.slots.standIns[s]
		u.plan.removeTask(t, why)
	case t.Status.Ready && u.plan.isHeld(u.slots.leaving[s]): // the slot has two tasks that serve
	case !u.replicas.fitsCeiling(s):
	case !worthKeeping(t) || u.slots.leaving[s] != nil: // both in one commit
		if !u.plan.mayStop(t, why) {
			return
		}
		u.plan.event("Updating", "%s is replaced: the service changed", t.Metadata.Name)
		u.replicas.replace(s, why)
	case u.replicas.create(s, why): // the usual case; handOver removes the task in a later run
		u.plan.event("Updating", "%s gets a successor: the service changed", t.Metadata.Name)
		u.slots.leaving[s] = t
		if !u.runsElsewhere(u.slots.holder[s], t) && u.followsOnNode(t) {
			u.slots.holder[s].Metadata.Annotate(v1.AnnotationFollowsOn, t.Spec.Node)
		}
	}
}

// replaceGivenUp replaces the outdated tasks that should run and never will again. That is a repair, which waits
// for no other update.
func (u *update) replaceGivenUp(most int) {
	for _, s := range u.old {
		if t := u.slots.holder[s]; most > 0 && t.Status.Phase.Terminal() && t.Spec.Restart.Policy == v1.RestartAlways {
			u.replaceOutdated(s)
			most--
		}
	}
}

// judgeFirstTask lets an update fail while empty slots wait for the task that resolves the image, which may never
// do so.
func (u *update) judgeFirstTask() {
	u.rollout = u.openRollout()
	if u.rollout == nil || u.rollout.Phase != v1.RolloutProgressing {
		return
	}
	if !u.stopIfFailed() && u.paused() {
		u.pauseOnRequest()
	}
}

func (u *update) pauseOnRequest() {
	u.pause("a user paused it; to continue: warrenctl rollout resume service/" + u.svc.Metadata.Name)
}

// bypassFaultyDisks returns how many more tasks may be replaced, since as many new ones only wait for a disk. Tasks
// on such disks get no extra turns, or all of them would be replaced at once when it works again.
func (u *update) bypassFaultyDisks() int {
	if slices.ContainsFunc(u.unready, u.stopsFirst) { // a second replica would be down
		return 0
	}
	stuck, others := 0, 0
	for _, t := range u.unready {
		stuck += oneIf(v1.DiskFaultOf(u.named[u.awaitedNode(t)]).PreventsTasks())
	}
	for _, s := range u.old {
		others += oneIf(stuck > 0 && !u.onFaultyDisk(u.slots.holder[s]))
	}
	return min(stuck, others)
}

// replaceMisdirected replaces a task that should follow its predecessor on a node, if the predecessor is gone or
// has to move, or the task's data is not there.
func (u *update) replaceMisdirected() bool {
	// A task that waits for a node that is down is not among the unready ones, but its volume may have failed over.
	isInPlace := func(t *v1.Task) bool {
		on := t.Metadata.Annotations[v1.AnnotationFollowsOn]
		return t.Spec.Node != "" || on == "" || cmp.Or(u.nodeOfVolumes(t), on) == on
	}
	for _, t := range slices.Concat(u.unready, slices.DeleteFunc(slices.Clone(u.ready), isInPlace)) {
		s := slotOf(t)
		old := u.slots.leaving[s]
		on := cmp.Or(t.Metadata.Annotations[v1.AnnotationFollowsOn], t.Metadata.Annotations[v1.AnnotationHome])
		if on == "" || t.Spec.Node != "" {
			continue
		}
		followsInVain := on != u.replicas.builder.home(s) && (old == nil || u.mustMove(old) || u.shouldLeaveDisk(old))
		mayFollowVolume := on != u.replicas.builder.home(s) || len(u.replicas.builder.expectedData(s)) > 0
		if followsInVain || mayFollowVolume && u.dataElsewhere(t, on) {
			u.replicas.replace(s, happened("the task that it was meant to replace does not stay on its node"))
			return true
		}
	}
	return false
}

// busy returns the number of new tasks that are not healthy yet.
func (u *update) busy(need time.Duration) int {
	busy := len(u.unready)
	for _, t := range u.ready {
		if wait := u.untilHealthy(t, need); wait > 0 {
			busy++
			u.plan.requeueAfter(wait)
		}
	}
	return busy
}
