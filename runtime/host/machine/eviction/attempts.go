package eviction

import (
	"cmp"
	"syscall"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/osfile"
)

// container is what the Supervisor remembers about a container. Its lock guards that.
type container struct {
	last     host.State // of the latest attempt, when it began to run
	service  string
	tenancy  tenancy
	eviction *eviction
}

// currentEviction returns that of the attempt in a state, or nil.
func (c *container) currentEviction(state host.State) *eviction {
	e := c.eviction
	if e == nil || e.UID != state.UID || e.Attempt != state.Attempt {
		return nil
	}
	if !e.expires.IsZero() && time.Now().After(e.expires) {
		return nil
	}
	return e
}

// openEviction returns how an attempt has ended in a shortage that is not over for it, or nil.
func (c *container) openEviction(state host.State) *eviction {
	e := c.eviction
	if e == nil || e.UID != state.UID {
		return nil
	}
	if e.isOver || !e.expires.IsZero() {
		return nil
	}
	return e
}

// containerOf returns an empty container, which it does not store, for an unknown name. The caller holds the lock.
func (s *Supervisor) containerOf(name string) *container {
	if c := s.containers[name]; c != nil {
		return c
	}
	return &container{}
}

// each calls visit for all containers of the host, with the lock held.
func (s *Supervisor) each(visit func(*lifecycle.ListedTask, *container)) {
	all := s.cfg.Tasks().Tasks
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range all {
		visit(&all[i], s.containerOf(all[i].Name))
	}
}

// Attempt is an attempt that runs.
type Attempt struct {
	State    host.State
	Service  string
	OOMKills int // the kills in its control group that are accounted for
	// Dirs returns where it can write, its own files first. It may block.
	Dirs func() []Dir
}

// Begin shows an attempt to the watches. Its state must be in the list of tasks already.
func (s *Supervisor) Begin(a Attempt) {
	name, all := a.State.Name, s.cfg.Tasks()
	s.mu.Lock()
	c := s.containerOf(name)
	s.containers[name] = c
	c.last, c.service, c.tenancy = a.State, a.Service, tenancy{seenKills: a.OOMKills}
	s.inheritEviction(c, all)
	wasEvicted, isTry := c.currentEviction(a.State) != nil, c.openEviction(a.State) != nil
	s.mu.Unlock()
	chans.Notify(s.memory.alarm)
	if isTry {
		chans.Notify(s.storage.wake)
	}
	t := &tenant{c: c, state: a.State, group: s.cfg.Groups.Group(name)}
	if wasEvicted { // by an earlier run, which died during the grace period
		s.signal(t, syscall.SIGKILL)
	}
	// Eviction may have been on when the task started. If not, its processes keep the scores that they have chosen.
	if s.IsOff() && gauge.OOMScore(a.State.PID) > 0 {
		t.resetScores()
	}
	go s.findStorage(t, a.Dirs)
}

// inheritEviction makes a new task of a job a try, if an earlier one has filled a disk. The caller holds the lock.
func (s *Supervisor) inheritEviction(c *container, all lifecycle.TaskList) {
	if c.openEviction(c.last) != nil || c.currentEviction(c.last) != nil {
		return
	}
	want := all.Find(c.last.Name).Want
	var earlier []shortage.Eviction
	for _, other := range all.Tasks {
		e := s.containerOf(other.Name).openEviction(other.State)
		if e != nil && e.UID != c.last.UID && shortage.IsSameJob(want, other.Want) {
			earlier = append(earlier, e.Eviction)
		}
	}
	if e := shortage.Inherit(earlier); e != nil {
		c.eviction = &eviction{Eviction: *e, UID: c.last.UID, Attempt: c.last.Attempt - 1}
	}
}

// Adopt finds out whether an earlier run of this node has stopped an attempt in a shortage. stored is the eviction in
// the attempt's result, or nil.
func (s *Supervisor) Adopt(state host.State, stored *shortage.Eviction) {
	e := eviction{UID: state.UID, Attempt: state.Attempt}
	if stored != nil {
		e.Eviction = *stored
	} else if osfile.ReadJSON(s.cfg.Paths.Eviction(state.Name), &e) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.containers[state.Name] = &container{eviction: &e}
}

// Forget forgets a container that was removed. The host may hold its lock.
func (s *Supervisor) Forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.containers, name)
}

// Hold returns the Hold for the state of an attempt. The host may hold its lock.
func (s *Supervisor) Hold(state host.State) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.containerOf(state.Name).currentEviction(state)
	if e == nil || e.isOver || state.Phase != host.Exited {
		return 0
	}
	return e.Hold
}

// KillCause says whose memory had run out, right after the kernel has killed a process of an attempt.
func (s *Supervisor) KillCause(state host.State) string {
	const machine = "because the machine ran out of memory"
	s.AfterOOMKill()
	s.mu.Lock()
	e := s.containerOf(state.Name).currentEviction(state)
	s.mu.Unlock()
	if e != nil {
		return cmp.Or(e.KillCause, machine)
	}
	if limit := cgroups.ReachedMemoryLimit(s.cfg.Groups.Group(state.Name)); limit > 0 {
		return "for using more memory than its limit of " + v1.Size(meta.Bytes(limit))
	}
	return machine
}

// Blame returns the eviction that has ended an attempt, or nil. oomKilled is set if the attempt was not stopped, but
// has failed after one of its processes was killed.
func (s *Supervisor) Blame(state host.State, exitCode int) (_ *shortage.Eviction, oomKilled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.containerOf(state.Name).currentEviction(state)
	if e == nil {
		return nil, false
	}
	lostProcess := !e.expires.IsZero()
	if lostProcess && exitCode == 0 {
		return nil, false
	}
	e.expires = time.Time{}
	return &e.Eviction, lostProcess && e.Reason == v1.ReasonEvicted
}
