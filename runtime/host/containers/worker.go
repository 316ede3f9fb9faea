package containers

import (
	"context"
	"errors"
	"os"
	"reflect"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/readiness"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/internal/chans"
)

// worker runs the lifecycle of a container in a goroutine of its own. It is the lifecycle.Driver for containerd.
type worker struct {
	h           *Host
	name        string
	wake        chan struct{}
	outOfMemory chan struct{} // gets an element when the kernel kills a process of the task
	writes      gauge.Writes  // has its own lock

	// Only its goroutine uses these.
	life      *lifecycle.Container
	warnedUID int64              // the last task that warnOnce has looked at
	stopAPI   context.CancelFunc // nil unless its API socket is served
	attempt

	// How far a stop has come, for a forced stop.
	inPreStop atomic.Bool
	signalled atomic.Int64 // the last PID that has got its stop signal

	changedFiles atomic.Bool                // see host.State
	updateLock   atomic.Pointer[updateLock] // nil unless the running process has one

	// Guarded by the table's lock.
	want             *host.Task // nil if the container shall not be there
	dismissed        bool       // want is nil and counts, even if Set was never called
	state            host.State
	verdict          readiness.Verdict
	network          networkUse
	failedBeforeStop bool               // see hasFailed
	filesProblem     string             // why the running attempt lacks the current Secrets or Configs
	deviceProblem    string             // why it lacks a device
	interrupt        context.CancelFunc // ends the pull or the mount in progress
	standing         host.Standing
	forced           *forcedStop // nil unless it had to end during a fault of the disk
	checkEnded       func()      // looks for an end of the process for which the kernel has no event; nil before the first
}

// attempt is what the driver and the resources know about one attempt.
type attempt struct {
	image        *images.Image
	attachment   host.Attachment
	networkReady <-chan struct{} // nil unless it waits for the network of its node
	devices      []devices.Device
	hotplug      hotplug
	isAdopted    bool // an earlier run of warren has started it
	isGuarded    bool // its process is known to have a guard, if it has a lease
	hasLogOrigin bool
	supervision
	watches
}

// run works until the container is gone or the host is closed.
func (w *worker) run() {
	for events := []lifecycle.Event(nil); ; {
		step := w.next(events)
		if w.h.ctx.Err() != nil && !w.life.IsUrgent() { // the next run would lack the evidence for a result
			return
		}
		events = nil
		switch step.Verb {
		case lifecycle.Forget:
			if w.retire() {
				return
			}
		case lifecycle.Idle:
			if e := w.await(step.Timer); e != nil {
				events = append(events, e)
			}
		default:
			events = append(events, w.perform(step.Action))
		}
	}
}

// next asks the lifecycle what to do, and publishes what it reports.
func (w *worker) next(events []lifecycle.Event) lifecycle.Step {
	h := w.h
	h.mu.Lock()
	wanted := lifecycle.Wanted{Task: w.want, Known: h.ready && h.desiredKnown || w.dismissed, NoGrace: chans.IsClosed(h.shutdown.now)}
	if w.mustLeaveNetwork() {
		events = append(events, lifecycle.Renumbered{})
	}
	h.mu.Unlock()
	step := w.life.Next(wanted, events, time.Now())
	for _, e := range step.Events {
		h.emit(e)
	}
	for _, m := range step.Measurements {
		h.cfg.OnMeasurement(m)
	}
	h.history.Follow(step.State, wanted.Task, w.isAdopted)
	w.publish(step.State)
	h.mu.Lock()
	defer h.mu.Unlock()
	w.network.starting = w.life.IsStartingWith(lifecycle.Network)
	return step
}

func (w *worker) perform(a lifecycle.Action) lifecycle.Done {
	isStart := a.Verb == lifecycle.Acquire || a.Verb == lifecycle.Start
	var err error
	if !w.h.foreign[w.name] {
		err = resources.Perform(a, w)
	} else if isStart {
		err = errors.New("a container of another cluster has this name")
	}
	if err != nil && isStart {
		err = w.classify(err)
	} else if err != nil {
		w.h.log.Error(err, "an action on a container has failed", "task", w.name, "action", a.String())
	}
	return lifecycle.Done{Err: err}
}

// await waits until the lifecycle may have something to do. It returns what has happened to the process, or nil.
func (w *worker) await(timer time.Time) lifecycle.Event {
	var due <-chan time.Time
	if !timer.IsZero() {
		due = time.After(time.Until(timer))
	}
	select {
	case <-w.h.ctx.Done():
	case <-w.wake:
	case <-due:
	case <-w.networkReady:
		w.networkReady = nil
	case e := <-w.exit:
		return w.handleExit(e)
	case at := <-w.unreported:
		return w.handleUnreported(at)
	case problem := <-w.hookEnded:
		return lifecycle.HookEnded{Problem: problem}
	case problem := <-w.probeFailed:
		return lifecycle.Unhealthy{Problem: problem}
	case problem := <-w.emptyDirFull:
		return lifecycle.EmptyDirFull{Problem: problem}
	case <-w.diskFull:
		return lifecycle.OverDiskLimit{}
	case <-w.outOfMemory:
		w.oomReport = time.After(oomExitWindow)
	case <-w.oomReport:
		if awaitsResult := w.exit != nil && w.first.HasEnded(); !awaitsResult { // for which the kills count
			w.reportOOMKills()
		}
	}
	return nil
}

// desired returns the task of the present attempt, or nil if that is unknown or no longer wanted.
func (w *worker) desired() *host.Task {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if w.want == nil || w.want.UID != w.life.UID {
		return nil
	}
	return w.want
}

// setDesired sets the desired state. The caller holds the lock.
func (w *worker) setDesired(t *host.Task) {
	if reflect.DeepEqual(w.want, t) {
		return
	}
	w.h.hostPaths.RememberDisks(w.want, t)
	if lifecycle.Supersedes(t, w.want, w.state.ImageDigest) {
		if w.interrupt != nil {
			w.interrupt()
		}
		close(w.h.desiredChanged)
		w.h.desiredChanged = make(chan struct{})
	}
	w.want = t
	w.notify()
}

// notify makes the worker look at its desired state and its resources.
func (w *worker) notify() { chans.Notify(w.wake) }

// retire removes the worker if its container is still unwanted.
func (w *worker) retire() bool {
	w.h.mu.Lock()
	if w.want != nil {
		w.h.mu.Unlock()
		return false
	}
	delete(w.h.workers, w.name)
	w.h.short.Forget(w.name)
	w.h.mu.Unlock()
	files := w.h.mounts.AbandonEmptyDirs(w.name, w.h.hasContainerOf)
	w.h.cfg.OnChange()
	if err := os.RemoveAll(files); err != nil { // the next sweep tries again
		w.h.log.Error(err, "cannot remove the emptyDirs of a task", "task", w.name)
	}
	return true
}

// publish sets the observed state.
func (w *worker) publish(s host.State) {
	w.h.mu.Lock()
	if s.Phase == host.Running {
		s.Reason, s.Message = w.verdict.Reason, w.verdict.Message
	}
	changed := !reflect.DeepEqual(w.state, s)
	w.failedBeforeStop, w.state = w.hasFailed(), s
	w.h.mu.Unlock()
	if changed {
		w.h.cfg.OnChange()
	}
}

// untilSuperseded calls work with a context that ends when the desired state asks for another start.
func (w *worker) untilSuperseded(work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(w.h.ctx)
	defer cancel()
	w.h.mu.Lock()
	w.interrupt = cancel
	isLate := lifecycle.Supersedes(w.want, w.life.Task, w.life.Digest)
	w.h.mu.Unlock()
	if isLate {
		return lifecycle.ErrStartOver
	}
	err := work(ctx)
	if err != nil && ctx.Err() != nil {
		return lifecycle.ErrStartOver
	}
	return err
}
