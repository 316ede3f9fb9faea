package policy

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// StopCause is the kind of reason for which a process is to end. It decides what the stop waits for.
type StopCause int

// The values of StopCause. The zero value is the usual one, so that a new reason waits unless it says otherwise.
const (
	// Replacement is an update, a rollback, a drain, a move, or work on a volume. It waits for jobs and update locks.
	Replacement StopCause = iota
	// Maintenance is a reboot in a window. It waits for jobs, also for those that are about to start or that depend on
	// the task, but for none longer than jobTimeout. The machine takes the update locks itself, all at once.
	Maintenance
	// Dismissal is a user's wish for fewer tasks, or for a reboot. It waits only for a task that is a migration.
	Dismissal
	// Emergency waits for nothing. warrenctl help updates has to list each one.
	Emergency
)

// Gate decides whether a process may be ended on purpose now. Its functions return nil for what does not exist.
type Gate struct {
	Now     time.Time
	Node    func(name string) *v1.Node
	Service func(name string) *v1.Service
	// Clients returns the tasks that depend on a service, or share its namespaces.
	Clients func(service string) []*v1.Task
}

// GateOf returns the gate of a controller, which has to read Node, Service and Task.
func GateOf(tx *control.Tx) Gate {
	return Gate{
		Now: tx.Now(),
		Node: func(name string) *v1.Node {
			n, _ := control.Get[v1.Node](tx, name)
			return n
		},
		Service: func(name string) *v1.Service {
			svc, _ := control.Get[v1.Service](tx, name)
			return svc
		},
		Clients: func(service string) []*v1.Task {
			return control.Where[v1.Task](tx, v1.BySource, meta.Key{Kind: v1.ServiceKind.Name, Name: service}.String())
		},
	}
}

// After returns the gate as it is once some services have changed.
func (g Gate) After(changed ...*v1.Service) Gate {
	stored := g.Service
	g.Service = func(name string) *v1.Service {
		if i := slices.IndexFunc(changed, func(svc *v1.Service) bool { return svc.Metadata.Name == name }); i >= 0 {
			return changed[i]
		}
		return stored(name)
	}
	return g
}

// Verdict says what a stop waits for. The zero value lets it pass.
type Verdict struct {
	// Job is a running job or migration: the task itself, or one that needs it.
	Job *v1.Task
	// Locks are those of the task and of the tasks that share its namespaces. They are only known without a Job.
	Locks []Lock
	// Request is what the task has to store meanwhile. It tells its node and its guests that the stop is wanted.
	Request v1.StopRequest
}

// Lock is the update lock of a task that a stop would interrupt.
type Lock struct {
	Task *v1.Task
	// Deadline is when it ceases to count, and IsOverdue whether that has passed.
	Deadline  time.Time
	IsOverdue bool
}

// Passes reports whether the process may be stopped now.
func (v Verdict) Passes() bool { return v.Job == nil && v.Awaited() == nil }

// Awaited returns a lock that the node has yet to take, or nil. One that a program holds comes first.
func (v Verdict) Awaited() (awaited *Lock) {
	for i, l := range v.Locks {
		state := l.Task.Status.UpdateLock
		if !l.IsOverdue && state != v1.LockTaken && (awaited == nil || state == v1.LockHeld) {
			awaited = &v.Locks[i]
		}
	}
	return awaited
}

// String says what the stop waits for, beginning with a verb.
func (v Verdict) String() string {
	switch lock := v.Awaited(); {
	case v.Job != nil && IsMigration(v.Job):
		return fmt.Sprintf("waits until migration %s has ended", v.Job.Metadata.Name)
	case v.Job != nil:
		return fmt.Sprintf("waits until %s has ended", v.Job.Metadata.Name)
	case lock != nil:
		return fmt.Sprintf("waits for the update lock of %s, until %s at most",
			lock.Task.Metadata.Name, lock.Deadline.Format(time.RFC3339))
	}
	return "waits for nothing"
}

// MayStop returns what keeps the process of a task from being ended now.
func (g Gate) MayStop(t *v1.Task, cause StopCause) Verdict {
	n := g.Node(t.Spec.Node)
	if cause == Emergency || n == nil || n.Spec.Drain == v1.DrainForce {
		return Verdict{}
	}
	if cause == Dismissal { // a node that is down may only be cut off, and finish the migration
		if IsMigrating(t) {
			return Verdict{Job: t}
		}
		return Verdict{}
	}
	isAwaited := func(job *v1.Task) bool { return cause != Maintenance || !g.hasHeldOffReboot(job, n) }
	switch {
	case n.Status.State == v1.NodeDown:
		return Verdict{}
	case isAtWork(t, cause) && isAwaited(t):
		return Verdict{Job: t}
	case t.Spec.Job != "", t.Status.Phase != v1.TaskRunning && !t.Status.Ready:
		return Verdict{}
	}
	for _, client := range g.Clients(t.Spec.Service) {
		if g.needs(client, t, cause) && isAwaited(client) {
			return Verdict{Job: client}
		}
	}
	if cause == Maintenance {
		return Verdict{}
	}
	return g.awaitLocks(t)
}

// MustFinish reports whether a task is a job or a migration. A debug session is none, since it may have been forgotten.
func MustFinish(t *v1.Task) bool {
	return t.Spec.Job != "" && t.Spec.Debug == nil || IsMigration(t)
}

// isAtWork reports whether a task is a job or a migration whose work a stop would lose, or have done twice.
func isAtWork(t *v1.Task, cause StopCause) bool {
	st := &t.Status
	endsByItself := t.Spec.Job != "" || IsMigration(t)
	hasToStop := !t.Metadata.Deleted.IsZero() || StopOf(t) != ""
	if !endsByItself || hasToStop || st.Phase.Terminal() {
		return false
	}
	hasProcess := st.PID != 0 || st.Reason == v1.ReasonInitializing
	if cause == Maintenance {
		isAboutToStart := st.Reason == ""
		return MustFinish(t) && (hasProcess || isAboutToStart)
	}
	isStarting := st.Phase == v1.TaskStarting && st.Reason == "" // the report of its process may be on its way
	return hasProcess || isStarting
}

// needs reports whether a client is at work, and would fail without a task.
func (g Gate) needs(client, t *v1.Task, cause StopCause) bool {
	// An update does not wait for ordinary jobs, which may be running all the time.
	counts := IsMigration(client) || cause == Maintenance
	if !counts || !isAtWork(client, cause) {
		return false
	}
	if n := g.Node(client.Spec.Node); n == nil || n.Status.State == v1.NodeDown {
		return false
	}
	if client.Spec.NamespaceOwner() == t.Spec.Service {
		return client.Spec.NetworkTask == t.Metadata.Name
	}
	// A task that is not ready is of no use to the client, and its replacement may be the repair that this waits for.
	return t.Status.Ready
}

// Lockers returns the tasks that may be at work under an update lock, and that the end of a task would interrupt: the
// task itself, and those that share its namespaces. The lock of a task that is not ready does not count.
func (g Gate) Lockers(t *v1.Task) (all []*v1.Task) {
	mayWork := func(t *v1.Task) bool {
		return t.Spec.UpdateLock != nil && t.Status.Ready && t.Metadata.Deleted.IsZero()
	}
	if mayWork(t) {
		all = append(all, t)
	}
	for _, guest := range g.Clients(t.Spec.Service) {
		if guest.Spec.NetworkTask == t.Metadata.Name && mayWork(guest) {
			all = append(all, guest)
		}
	}
	return all
}

// LockTimeout returns how long the lock of a task counts. A shorter timeout in its service also applies to older tasks.
func (g Gate) LockTimeout(t *v1.Task) time.Duration {
	timeout := *t.Spec.UpdateLock.Timeout
	if svc := g.Service(t.Spec.Service); svc != nil && svc.Spec.UpdateLock != nil {
		timeout = min(timeout, *svc.Spec.UpdateLock.Timeout)
	}
	return time.Duration(timeout)
}

// awaitLocks gives each lock its own deadline. A task without a lock gets the last one for its request.
func (g Gate) awaitLocks(t *v1.Task) (v Verdict) {
	lockers := g.Lockers(t)
	for _, locker := range lockers {
		deadline := g.LockDeadline(locker)
		v.Locks = append(v.Locks, Lock{Task: locker, Deadline: deadline, IsOverdue: !deadline.After(g.Now)})
	}
	switch {
	case len(lockers) == 0:
	case lockers[0] == t:
		v.Request.Deadline = v.Locks[0].Deadline
	case !t.Status.StopRequest.Deadline.IsZero(): // it only has to be there
		v.Request = t.Status.StopRequest
	default:
		v.Request.Deadline = slices.MaxFunc(v.Locks, func(a, b Lock) int { return a.Deadline.Compare(b.Deadline) }).Deadline
	}
	return v
}

// LockDeadline returns when the lock of a task ceases to count. Without a stored request, the wait begins now.
func (g Gate) LockDeadline(t *v1.Task) time.Time {
	timeout, request := g.LockTimeout(t), t.Status.StopRequest
	latest := g.Now.Add(timeout).UTC()
	if request.Deadline.IsZero() || request.Deadline.After(latest) { // the clock may have been set back
		return latest
	}
	return request.Deadline
}

// RunningJob returns a job or a migration that the end of some tasks, such as those of a node, has to wait for, or nil.
func (g Gate) RunningJob(tasks []*v1.Task, cause StopCause) *v1.Task {
	for _, t := range tasks {
		if job := g.MayStop(t, cause).Job; job != nil {
			return job
		}
	}
	return nil
}
