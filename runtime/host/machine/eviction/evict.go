package eviction

import (
	"encoding/json"
	"os"
	"slices"
	"syscall"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/machine/shortage"
)

const (
	// maxEvictionGrace limits the grace period of a task that is stopped in a shortage.
	maxEvictionGrace = 2 * time.Second
	// blameTime is how long after the kill of one of its processes a task may end because of that.
	blameTime = 10 * time.Second
)

// eviction is the end of an attempt in a shortage. A watch decides it and ends the processes, since the worker may hang
// with the disk, and containerd needs memory and processes to send a signal. The worker then finds the cause here.
type eviction struct {
	shortage.Eviction
	UID     int64
	Attempt int

	expires time.Time // set if only a process was killed, and the attempt may go on
	isOver  bool      // there has been room for it since
}

// setEviction records why a container ends, unless it is being stopped already. It reports whether it was.
func (s *Supervisor) setEviction(t *tenant, e shortage.Eviction, expires time.Time) (wasStopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := t.c.currentEviction(t.c.last); old != nil && old.expires.IsZero() {
		return true
	}
	t.c.eviction = &eviction{Eviction: e, UID: t.state.UID, Attempt: t.state.Attempt, expires: expires}
	return false
}

// carryOut acts on a plan for these containers.
func (s *Supervisor) carryOut(v shortage.Plan, all []tenant, level shortage.Level) {
	find := func(name string) *tenant {
		return &all[slices.IndexFunc(all, func(t tenant) bool { return t.Name == name })]
	}
	for _, e := range v.Killed {
		s.setEviction(find(e.Task), e, time.Now().Add(blameTime))
	}
	switch e := v.Evict; {
	case e == nil, s.isLosingProcess(find(e.Task)):
	case e.OneProcess:
		s.killLargest(find(e.Task), *e)
	default:
		s.evictTask(find(e.Task), *e)
		delete(v.Scores, e.Task) // it may have thousands of processes
	}
	if len(v.Scores) > 0 && !s.IsOff() {
		setScores(v.Scores, all, level.Size+gauge.SwapSize())
	}
}

// evictTask stops a container. One that goes on taking during its grace period is chosen again, and then killed.
func (s *Supervisor) evictTask(t *tenant, e shortage.Eviction) {
	wasStopped := s.setEviction(t, e, time.Time{})
	if e.Path != "" && (wasStopped || e.AtOnce) {
		s.killWriters(t)
	}
	if wasStopped {
		s.signal(t, syscall.SIGKILL)
		return
	}
	sig, grace := syscall.SIGKILL, time.Duration(0)
	if !e.AtOnce {
		sig, grace = s.cfg.StopSettings(t.Name)
	}
	s.signal(t, sig)
	time.AfterFunc(min(grace, maxEvictionGrace), func() {
		s.signal(t, syscall.SIGKILL)
		if e.Path == s.cfg.Paths.Data { // its neighbours need room, which it can no longer take
			proc.AwaitEmpty(s.ctx, t.group, blameTime)
			s.makeRoom()
		}
	})
	go func() { // a disk may be involved
		// Should warren die now, its next run must not take the exit code for a result.
		if data, err := json.Marshal(eviction{Eviction: e, UID: t.state.UID, Attempt: t.state.Attempt}); err == nil {
			_ = os.WriteFile(s.cfg.Paths.Eviction(t.Name), data, 0o600)
		}
		s.announce(e, e.Message)
	}()
}

// makeRoom releases the reserve until the disk has room again. A task that runs as root may have overdrawn the disk,
// and what is released then refills the blocks that are kept for root before anybody else gets any.
func (s *Supervisor) makeRoom() {
	for released := true; released; {
		released = s.cfg.FreeReserve()
	}
}

// isRunning reports whether the first process of the attempt is still there.
func (s *Supervisor) isRunning(t *tenant) bool {
	now := s.cfg.Tasks().Find(t.state.Name).State
	return sameAttemptOf(now, t.state) && now.PID == t.state.PID && proc.IsInGroup(now.PID, t.group)
}

// signal signals the first process of the attempt, with which the kernel ends all others.
func (s *Supervisor) signal(t *tenant, sig syscall.Signal) {
	if s.isRunning(t) {
		_ = syscall.Kill(t.state.PID, sig)
	}
}

// killWriters kills all processes of the attempt but the first. Otherwise they would go on filling the disk until the
// first has had its turn on a processor. It is not for a shortage of processes, in which a neighbour soon has the ID
// of one that has ended.
func (s *Supervisor) killWriters(t *tenant) {
	pids, _ := cgroups.PIDs(t.group)
	if !s.isRunning(t) {
		return
	}
	for _, pid := range pids {
		if pid != t.state.PID {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// killLargest does what the kernel would do after minutes of thrashing. Many servers survive that.
func (s *Supervisor) killLargest(t *tenant, e shortage.Eviction) {
	largest, size := t.largestChild()
	if size <= t.LargestChild/2 { // it has ended meanwhile
		return
	}
	s.setEviction(t, e, time.Now().Add(blameTime))
	_ = syscall.Kill(largest, syscall.SIGKILL)
	go s.announce(e, "its largest process was "+e.Message)
}

// isLosingProcess reports whether killLargest has just acted, so that the memory may not be free yet.
func (s *Supervisor) isLosingProcess(t *tenant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := t.c.currentEviction(t.c.last)
	return e != nil && e.OneProcess && time.Until(e.expires) > blameTime-time.Second
}

func (s *Supervisor) announce(e shortage.Eviction, message string) {
	s.cfg.OnEvent(host.Event{Task: e.Task, Warning: true, Reason: e.Reason, Message: message})
	s.cfg.Log.Info("the machine is short of "+string(e.Resource), "task", e.Task, "action", message)
}

// endHolds ends the holds for a resource early, if there is room or the operator has opted out.
func (s *Supervisor) endHolds(key sharedResource, hasRoom func(shortage.Eviction) bool) {
	changed := false
	s.each(func(t *lifecycle.ListedTask, c *container) {
		e := c.openEviction(t.State)
		if e == nil || key != (sharedResource{e.Resource, e.Path}) {
			return
		}
		if hasRoom(e.Eviction) || t.Standing.Exempt || s.IsOff() {
			e.isOver, changed = true, true
		}
	})
	if changed {
		s.cfg.OnChange()
	}
}
