package sets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	gate "warren.io/warren/runtime/policy"
)

// maySwitch decides whether the wanted revision may be applied now, given how far its downloads are. It needs its images
// on the nodes, an open window, and the update locks of the tasks that it replaces. This is the only place where a
// revision waits as a whole: once it is applied, its updates go on, also after the window has closed.
func (r *run) maySwitch(ready readiness) readiness {
	switch opens := r.windowOpens(); {
	case ready.isUnknown: // only for a moment, in which the tasks must not lose their deadlines
		delete(r.notes, rollback.AnnotationLockWait)
		return ready
	case ready.message != "", ready.refusal != nil:
	case opens.IsZero() && len(ready.replaces) > 0 && r.awaitsOutcome(): // it is too early to take locks
		ready.isUnknown = true
	case opens.IsZero():
		return r.takeLocks(ready.replaces)
	case ready.hasImages:
		ready.message = "ready, waits for " + opens.Format("15:04 MST on Mon 2006-01-02")
	default:
		ready.message = "waits for its window, which opens at " + opens.Format("Mon 2006-01-02 15:04 MST")
	}
	r.clock().locks = lockClock{}
	// The time adds up over several windows, or a timeout that is longer than one would never end.
	if elapsed := rollback.LockWaitOf(r.set).Elapsed(r.tx.Now()); elapsed > 0 {
		r.writeNote(rollback.AnnotationLockWait, rollback.LockWait{Earlier: meta.Duration(elapsed)})
	}
	return ready
}

// mayRetry is maySwitch for a revision that was rolled back for lack of an image, which has arrived since.
func (r *run) mayRetry(v v1.SetVersion) bool {
	v.Force = true // the guards have seen it
	j := Job{Version: v, Set: r.set, Inputs: r.policy.inputs}
	p := control.Work[Needs]{
		Key: r.workKey("prepare to retry", j), Every: time.Minute,
		Run: func(ctx context.Context) (Needs, error) { return r.Applier.Needs(ctx, j) },
	}.Want(r.tx)
	ready := r.maySwitch(readiness{isUnknown: !p.Done() && !control.IsPermanent(p.Err), replaces: p.Value.Replaces})
	r.status.Downloading = false // the revision is still reported as failed
	return !ready.isUnknown && ready.message == ""
}

// windowOpens returns when the wanted revision may be applied, or the zero time if it may now.
func (r *run) windowOpens() time.Time {
	open, next := v1.InWindow(r.policy.windows, r.policy.timeZone, r.tx.Now())
	if open || !r.bringsChanges() {
		return time.Time{}
	}
	r.wake(min(next.Sub(r.tx.Now()), r.policy.interval)) // the clock may be set meanwhile
	return next
}

// lockAnswerTime is how long the nodes have to answer, before the other programs get their locks back.
const lockAnswerTime = 10 * time.Second

// lockUseTime is how long the nodes keep all locks for a revision that then fails to be applied, as when it is refused.
// It ends before a node gives a lock back by itself, which would look like a busy task.
const lockUseTime = 15 * time.Second

// lockClock says since when the nodes have had all locks for a revision.
type lockClock struct {
	number int64
	taken  time.Time
}

// takeLocks holds a revision until the nodes have the update locks of all tasks of some services at once.
//
// A program cannot work while its node has the lock. So if some tasks are busy, only these are asked for until each has
// been free, and then all are asked for again. For the same reason, a revision that has not used the locks in time goes on
// trying without them, and each task then waits for its own.
func (r *run) takeLocks(services []*v1.Service) readiness {
	now, wait := r.tx.Now().UTC(), rollback.LockWaitOf(r.set)
	clock, number := &r.clock().locks, r.set.Spec.Wanted.Number
	hadAll := clock.number == number && !clock.taken.IsZero()
	if hadAll && now.Sub(clock.taken) >= lockUseTime {
		return readiness{}
	}
	if wait.Since.IsZero() || wait.Since.After(now) { // the clock may have been set back
		wait.Since = now
	}
	all, overdue := r.lockedTasks(services, wait.Elapsed(now))
	if len(all)+len(overdue) == 0 {
		return readiness{}
	}
	busy := slices.DeleteFunc(slices.Clone(all), func(t lockedTask) bool { return !wait.Has(t.Task) || t.isTaken() })
	asksAll := !slices.ContainsFunc(all, func(t lockedTask) bool { return !wait.Has(t.Task) })
	answersDue := lockAnswerTime - now.Sub(wait.Asked).Abs()
	ask, ready := all, readiness{isUnknown: true}
	switch {
	case asksAll && len(busy) == 0:
		ready = readiness{}
	case len(busy) == 0:
		r.wake(lockAnswerTime)
	case asksAll && answersDue > 0 && !slices.ContainsFunc(busy, lockedTask.isHeld):
		r.wake(answersDue)
	default:
		ask = busy
		ready = readiness{reason: v1.SourcePending, message: fmt.Sprintf("waits for the update lock of %s, until %s at most",
			busy[0].Metadata.Name, now.Add(busy[0].left).Round(time.Second).Format(time.RFC3339))}
	}
	switch hasAll := asksAll && len(busy) == 0; {
	case !hasAll:
		*clock = lockClock{}
	case hadAll:
		r.wake(lockUseTime - now.Sub(clock.taken))
	default:
		*clock = lockClock{number, now}
		r.wake(lockUseTime)
	}
	for _, t := range all {
		r.wake(t.left)
	}
	// Whoever has submitted the revision has to learn that it is accepted, and may wait for long.
	r.status.Downloading = ready.message != "" || ready.isUnknown && r.set.Status.Downloading

	// An overdue task keeps its request, so that its update does not begin another timeout.
	overdue = slices.DeleteFunc(overdue, func(t lockedTask) bool { return !wait.Has(t.Task) || !t.isHeld() })
	if tasks := byService(slices.Concat(ask, overdue)); !maps.EqualFunc(tasks, wait.Tasks, slices.Equal) {
		wait.Tasks, wait.Asked = tasks, now
	}
	r.writeNote(rollback.AnnotationLockWait, wait)
	return ready
}

// lockedTask is a task with an update lock, and what is left of its timeout.
type lockedTask struct {
	*v1.Task
	left time.Duration
}

func (t lockedTask) isHeld() bool { return t.Status.UpdateLock == v1.LockHeld }

// isTaken is false for the answer to a request that was withdrawn since.
func (t lockedTask) isTaken() bool {
	return t.Status.UpdateLock == v1.LockTaken && !t.Status.StopRequest.Deadline.IsZero()
}

// lockedTasks returns the tasks of some services that may be at work: those whose timeout outlasts a wait, and the others.
// The services are given as they will be, since a shorter timeout there also applies to their present tasks.
func (r *run) lockedTasks(services []*v1.Service, waited time.Duration) (awaited, overdue []lockedTask) {
	g := gate.GateOf(r.tx).After(services...)
	for _, t := range lockersOf(r.tx, g, services) {
		if n := g.Node(t.Spec.Node); n == nil || n.Status.State == v1.NodeDown || v1.DiskFaultOf(n).PreventsTasks() {
			continue // its update waits for the lock when the node is back
		}
		if left := g.LockTimeout(t) - waited; left > 0 {
			awaited = append(awaited, lockedTask{t, left})
		} else {
			overdue = append(overdue, lockedTask{Task: t})
		}
	}
	return awaited, overdue
}

// lockersOf returns the tasks whose work the replacement of some services could interrupt.
func lockersOf(tx *control.Tx, g gate.Gate, services []*v1.Service) (all []*v1.Task) {
	seen := map[*v1.Task]bool{} // a guest may be replaced for its own sake, too
	for _, svc := range services {
		for _, t := range control.Where[v1.Task](tx, v1.ByService, svc.Metadata.Name) {
			for _, locker := range g.Lockers(t) {
				if !seen[locker] && locker.Status.DisplacedBy == "" {
					seen[locker], all = true, append(all, locker)
				}
			}
		}
	}
	return all
}

func byService(tasks []lockedTask) map[string][]string {
	names := map[string][]string{}
	for _, t := range tasks {
		names[t.Spec.Service] = append(names[t.Spec.Service], t.Metadata.Name)
	}
	for _, list := range names {
		slices.Sort(list)
	}
	return names
}
