package containerd

import (
	"context"
	"errors"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/shims"
	"warren.io/warren/runtime/host/containerd/internal/updatelock"
	"warren.io/warren/runtime/host/internal/gauge"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// worker brings a container to its desired state, step by step, in a goroutine of its own.
type worker struct {
	container
	wake chan struct{}

	// How far stop has come, for a forced stop.
	inPreStop atomic.Bool
	signalled atomic.Int64 // the last PID that has got its stop signal

	changedFiles atomic.Bool                     // see host.State
	updateLock   atomic.Pointer[updatelock.Lock] // nil unless the running process has one

	// Guarded by the table's lock.
	want             *host.Task // nil if the container shall not be there
	dismissed        bool       // want is nil and counts, even if Set was never called
	state            host.State
	network          networkUse
	failedBeforeStop bool               // see hasFailed
	filesProblem     string             // why the running attempt lacks the current Secrets or Configs
	interrupt        context.CancelFunc // ends the pull or the pause in progress
	standing         host.Standing
	forced           *forcedStop // nil unless it had to end during a fault of the disk
	checkEnded       func()      // looks for an end of the process for which the kernel has no event; nil before the first

	unstarted   bool               // the attempt has no running process yet, and was not reported as failed
	leftovers   bool               // a container, task or snapshot of an earlier attempt may have to be removed
	released    *record            // the record for which an ended container has given up all that it held
	guarded     *record            // the record whose process is known to have a guard, if it has a lease
	warnedUID   int64              // the last task that warnOnce has looked at
	tries       int                // failed steps in a row
	stopProbes  context.CancelFunc // nil if none run
	outOfMemory chan struct{}      // gets an element when the kernel kills a process of the task
	oomReport   <-chan time.Time   // when to report that, if the task goes on
	diskFull    <-chan struct{}    // gets an element when the task exceeds its disk limit; nil without one
	evicted     <-chan string      // gets the reason why the task has to be replaced
	probeFailed <-chan string      // gets the reason why the task has to stop; nil if it has no probe

	writes gauge.Writes // has its own lock
}

// run works until the container is gone or the host is closed.
func (w *worker) run() {
	for w.step() {
	}
}

// step takes the next step, or waits for a reason to take one. It returns false when there will be none.
func (w *worker) step() bool {
	if w.h.ctx.Err() != nil {
		return false
	}
	w.leaveNetwork()
	want, known := w.desired()
	w.adoptLog(want)
	switch {
	case !known:
		return w.waitForEvent()
	case want == nil && w.rec == nil:
		return !w.retire()
	case want != nil && want.Ended && (w.rec == nil || want.UID == w.rec.uid):
		return w.end(want)
	case w.rec == nil:
		w.startAttempt(*want)
	case want == nil || want.UID != w.rec.uid:
		w.remove()
	case want.Attempt > w.rec.attempt || w.unstarted:
		if (w.exit == nil || w.stop()) && w.cleanUp() { // the network is kept
			w.startAttempt(*want)
		}
	case w.leftovers && w.exit == nil:
		w.cleanUp()
	case w.ownerHasRestarted(want):
		w.stopFailed(host.ReasonNamespaceLost, "stopped for a restart of "+want.Namespaces.Owner)
	default:
		w.followDevices(want)
		w.adoptLease(want)
		w.adoptLAN(want)
		w.adoptAPISocket(want)
		w.followUpdateLock(want)
		return w.waitForEvent()
	}
	return true
}

func (w *worker) desired() (want *host.Task, known bool) {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	return w.want, w.h.desiredKnown || w.dismissed
}

// setDesired sets the desired state. The caller holds the lock.
func (w *worker) setDesired(t *host.Task) {
	if reflect.DeepEqual(w.want, t) {
		return
	}
	w.h.hostPaths.RememberDisks(w.want, t)
	if addsDigest(w.want, t, w.state.ImageDigest) { // the worker has found it out itself, and goes on with its pull
		w.want = t
		return
	}
	w.want = t
	if w.interrupt != nil {
		w.interrupt()
	}
	w.notify()
	close(w.h.desiredChanged)
	w.h.desiredChanged = make(chan struct{})
}

// addsDigest reports whether all that is new in a desired state is a digest of the image.
func addsDigest(old, new *host.Task, digest string) bool {
	if old == nil || new == nil || old.ImageDigest != "" || new.ImageDigest != digest {
		return false
	}
	same := *old
	same.ImageDigest = digest
	return reflect.DeepEqual(&same, new)
}

// notify makes the worker look at its desired state.
func (w *worker) notify() {
	chans.Notify(w.wake)
}

// waitForEvent waits for another desired state, or for something to happen to the process.
func (w *worker) waitForEvent() bool {
	select {
	case <-w.h.ctx.Done():
		return false
	case <-w.wake:
	case e := <-w.exit:
		w.handleExit(e)
	case at := <-w.unreported:
		w.handleUnreported(at)
	case <-w.outOfMemory:
		w.oomReport = time.After(oomExitWindow)
	case <-w.oomReport:
		w.oomReport = nil
		if awaitsResult := w.exit != nil && w.first.HasEnded(); !awaitsResult { // for which the kills count
			w.reportOOMKills()
		}
	case <-w.diskFull:
		w.stopOverDiskLimit()
	case reason := <-w.evicted:
		w.evict(reason)
	case reason := <-w.probeFailed:
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonUnhealthy, Message: "it " + reason + "; it is stopped"})
		w.stopFailed(host.ReasonUnhealthy, "stopped since it "+reason)
	}
	return true
}

// retire removes the worker if its container is still unwanted.
func (w *worker) retire() bool {
	w.h.mu.Lock()
	if w.want != nil {
		w.h.mu.Unlock()
		return false
	}
	delete(w.h.workers, w.name)
	w.h.short.Forget(w.name)
	w.h.shares.Forget(w.name)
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
	w.failedBeforeStop = w.hasFailed()
	w.state = s
	w.h.mu.Unlock()
	w.h.cfg.OnChange()
}

func (w *worker) publishPulling(message string, retry time.Time, reason string) {
	s := w.rec.state(w.name, host.Pulling)
	s.Message, s.RetryAt, s.Reason = message, retry, reason
	w.publish(s)
}

// cleanUp removes task and snapshot of an attempt that has ended, so that it takes neither memory nor disk. The snapshot of a task that keeps its files
// stays.
func (w *worker) cleanUp() bool {
	if !w.leftovers {
		return true
	}
	if err := w.h.room.Retry(w.removeAttempt); err != nil {
		w.h.log.Error(err, "cannot clean up after a finished attempt, will try again", "task", w.name)
		w.backOff()
		return false
	}
	w.leftovers, w.shimUnknown, w.tries = false, false, 0
	return true
}

// startAttempt starts a task. When it returns, the task runs, or its failure was published, or the desired state has changed.
func (w *worker) startAttempt(want host.Task) {
	last := w.rec
	w.rec = newRecord(w.h.cfg.Cluster, want)
	w.h.shares.Forget(w.name)
	if last != nil {
		w.rec.address = last.address
	}
	if w.h.foreign[w.name] {
		w.rec.outcome = outcome{result: host.Failed, reason: host.ReasonStartFailed, message: "a container of another cluster has this name", exited: time.Now()}
		w.publish(w.rec.state(w.name, host.Failed))
		return
	}
	w.unstarted = true
	if !w.awaitHostData(want) {
		return
	}
	err := w.h.prepareFiles(want)
	if err == nil {
		err = w.h.mountShares(want, w)
	}
	if errors.Is(err, errSuperseded) {
		return
	}
	if err != nil {
		w.failStart(want, err)
		return
	}
	img := w.ensureImage(want)
	if img == nil {
		return
	}
	w.rec.digest, w.rec.platforms = img.Digest, img.Platforms
	if err := w.rec.resolveProbes(img.Healthcheck); err != nil {
		w.failStart(want, err)
		return
	}
	w.rec.unmounted = want.Template.Unmounted(meta.SortedKeys(img.Config.Volumes))
	if len(w.rec.unmounted) > 0 && want.NeedsImageVolumes && !want.Earlier { // a rollback must not wait for a manager
		w.unstarted = false
		w.publishPulling("waits for a volume at "+strings.Join(w.rec.unmounted, " and ")+", which its image declares", time.Time{}, v1.ReasonImageVolumes)
		return
	}
	if want.Attempt == 0 {
		w.unstarted = false
		w.publishPulling("its image is there; it starts when there is room", time.Time{}, v1.ReasonPrepared)
		return
	}
	if !w.awaitNetwork(want) || !w.awaitAdmission(want) || !w.awaitLAN(want) {
		return
	}
	want.Template.ImageCredentials = "" // they do not get into the container
	w.createAttempt(want, img)
}

// createAttempt makes the container of an attempt whose image is here, and publishes the result.
func (w *worker) createAttempt(want host.Task, img *images.Image) {
	if !chans.Send(w.h.ctx, w.h.createSlots, struct{}{}) {
		return
	}
	defer func() { <-w.h.createSlots }()
	if now, _ := w.desired(); now == nil || now.UID != want.UID {
		return
	}
	w.publish(w.rec.state(w.name, host.Creating))
	since := time.Now()
	w.leftovers, w.oomReport = true, nil
	if err := w.create(want, img); err != nil {
		w.failStart(want, err)
		return
	}
	w.unstarted, w.guarded = false, w.rec
	w.h.hostPaths.Remember(&want)
	w.watchRunning(false)
	w.measureStart("started", time.Since(since))
	w.warnOnce(want)
}

// warnOnce reports what a task has to run without, when this run of warren first starts it.
// The number of the attempt does not tell, since the earlier ones may have failed to start.
func (w *worker) warnOnce(want host.Task) {
	if w.warnedUID == want.UID {
		return
	}
	w.warnedUID = want.UID
	if ignored := w.h.support.Ignored(want.Template.Resources); len(ignored) > 0 {
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonNotEnforced, Message: strings.Join(ignored, "; ")})
	}
	if len(w.rec.unmounted) > 0 {
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonUnmounted, Message: "nothing is mounted at " +
			strings.Join(w.rec.unmounted, " and ") + ", which the image declares as a volume; data written there is lost with the container"})
	}
}

// failStart publishes why an attempt could not be started, and cleans up after it.
func (w *worker) failStart(want host.Task, err error) {
	switch {
	case errors.Is(err, errOwnerEnded), w.hasLost(want.Namespaces.Owner):
		w.rec.result, w.rec.reason = host.Failed, host.ReasonNamespaceLost
	case errors.Is(err, errInvalid):
		w.rec.result, w.rec.reason = host.Rejected, host.ReasonInvalidSpec
	default:
		w.rec.result, w.rec.reason = host.Failed, host.ReasonStartFailed
	}
	if command, ok := errors.AsType[shims.CommandError](err); ok {
		w.rec.exitCode = command.ExitCode()
	}
	w.rec.message, w.rec.exited = err.Error(), time.Now() // from which the next attempt is delayed
	w.measureStart(strings.ToLower(string(w.rec.result)), 0)
	w.unstarted = false
	w.cleanUp()
	if w.rec.result == host.Failed {
		w.storeResult(want.Labels)
	}
	w.publish(w.rec.state(w.name, w.rec.result))
}

// backOff waits before a failed step is tried again, longer each time, unless the desired state changes.
func (w *worker) backOff() {
	w.tries++
	select {
	case <-w.h.ctx.Done():
	case <-w.wake:
	case <-time.After(delay.JitteredBackoff(w.tries, 200*time.Millisecond, 30*time.Second)):
	}
}

// interruptible returns a context that ends when the desired state changes. It is nil if that has happened already. The caller calls done.
func (w *worker) interruptible(want host.Task) (ctx context.Context, done func()) {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if w.want == nil || !reflect.DeepEqual(*w.want, want) {
		return nil, nil
	}
	ctx, w.interrupt = context.WithCancel(w.h.ctx)
	return ctx, func() {
		w.h.mu.Lock()
		defer w.h.mu.Unlock()
		w.interrupt()
		w.interrupt = nil
	}
}
