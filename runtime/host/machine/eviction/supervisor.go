// Package eviction watches the memory, disks and kernel tables that the tasks of a node share, and stops the task that
// exhausts one. Package shortage decides; this one measures and acts.
package eviction

import (
	"cmp"
	"context"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/idle"
)

// Config is what a Supervisor works with. No function may be nil.
type Config struct {
	Paths   layout.Paths
	Groups  *cgroups.Tree
	Support cgroups.Support
	Log     logr.Logger
	Tasks   lifecycle.TaskSource
	// Off leaves shortages to the kernel. They are still reported. SetOff changes it.
	Off bool
	// StopSettings returns the stop signal and the grace period of a container. It must not use the disk.
	StopSettings func(container string) (syscall.Signal, time.Duration)
	// Reclaim deletes what the node can spare on the disk of a directory.
	Reclaim func(dir string)
	// FreeReserve gives a piece of the reserve back to the disk of the data directory.
	FreeReserve func() bool
	OnEvent     func(host.Event)
	OnChange    func() // Hold may return something else
	OnShortage  func() // Shortages returns something else
}

// Supervisor watches the resources that tasks share. Its watches need neither the store nor a disk, and each has a
// goroutine, so that a hanging disk does not hide a leak.
type Supervisor struct {
	ctx     context.Context
	cfg     Config
	memory  memoryWatch
	storage pacer
	off     atomic.Bool

	mu         sync.Mutex // never held during a call of a function in Config
	reports    map[sharedResource]v1.Shortage
	containers map[string]*container
}

// sharedResource identifies a tracker.
type sharedResource struct {
	resource v1.SharedResource
	path     string
}

// tenancy is what the watches know about the running attempt of a container.
type tenancy struct {
	seenFaults faultSample
	seenKills  int
	storage    []Dir
}

// tenant is a running container, as the watches see it.
type tenant struct {
	shortage.Task
	tenancy
	c     *container
	state host.State
	want  *host.Task // nil until the desired state is known
	group string
}

// New returns a Supervisor that works until ctx ends.
func New(ctx context.Context, cfg Config) *Supervisor {
	s := &Supervisor{ctx: ctx, cfg: cfg, reports: map[sharedResource]v1.Shortage{}, containers: map[string]*container{}}
	s.memory.alarm, s.memory.tracker.Resource = make(chan struct{}, 1), v1.SharedMemory
	s.memory.program = gauge.OwnProgram()
	s.storage = pacer{alarm: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	s.off.Store(cfg.Off)
	s.memory.wasOff = cfg.Off
	return s
}

// IsOff reports whether shortages are left to the kernel.
func (s *Supervisor) IsOff() bool { return s.off.Load() }

// SetOff replaces Config.Off, also for the tasks that run or are held back.
func (s *Supervisor) SetOff(off bool) {
	if s.off.Swap(off) != off {
		chans.Notify(s.memory.alarm)
		chans.Notify(s.storage.wake)
	}
}

// Run runs the watches. At their end it does not wait for a disk that hangs.
func (s *Supervisor) Run() {
	var watches sync.WaitGroup
	watches.Go(func() { gauge.WatchReclaim(s.ctx, s.memory.alarm) })
	watches.Go(s.watchMemoryLevel)
	watches.Go(s.watchKernelTables)
	go s.watchStorage()
	watches.Wait()
}

// Shortages returns what is running out, or just has.
func (s *Supervisor) Shortages() []v1.Shortage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.reports), func(a, b v1.Shortage) int {
		return cmp.Or(strings.Compare(string(a.Resource), string(b.Resource)), strings.Compare(a.Path, b.Path))
	})
}

// tenants returns the containers that have processes.
func (s *Supervisor) tenants() (all []tenant) {
	s.each(func(task *lifecycle.ListedTask, c *container) {
		name, state := task.Name, task.State
		if state.PID == 0 || !sameAttemptOf(c.last, state) {
			return
		}
		t := tenant{c: c, state: state, want: task.Want, tenancy: c.tenancy, group: s.cfg.Groups.Group(name)}
		t.Task = shortage.Task{Name: name, Service: c.service, Standing: task.Standing, StartedAt: state.StartedAt}
		t.Exempt = t.Exempt || s.IsOff()
		if e := c.openEviction(state); e != nil && e.Attempt < state.Attempt {
			t.Last = &e.Eviction
		}
		t.Stateful = slices.ContainsFunc(t.storage, func(d Dir) bool { return d.Lasts })
		if t.want != nil {
			t.Stateful = t.want.Template.WritesStorage()
		}
		all = append(all, t)
	})
	slices.SortFunc(all, func(a, b tenant) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// reservations returns those of the container, as far as they are known.
func (t *tenant) reservations() v1.ResourceList {
	if t.want == nil {
		return v1.ResourceList{}
	}
	return t.want.Template.Resources.Reservations
}

// account returns what the processes of the container have. All of it is new if they have started since a time.
func (t *tenant) account(used int64, since time.Time) []shortage.Account {
	a := shortage.Account{ID: t.Name + " " + t.StartedAt.String(), Used: used}
	if t.StartedAt.After(since) {
		a.New = used
	}
	return []shortage.Account{a}
}

// measure returns the usage of all containers, which a function fills in.
func (s *Supervisor) measure(all []tenant, fill func(*tenant)) (u shortage.Usage) {
	for i := range all {
		t := &all[i]
		fill(t)
		u.Tasks = append(u.Tasks, t.Task)
	}
	return u
}

func (s *Supervisor) updateTenancy(t *tenant, update func(*tenancy)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sameAttemptOf(t.c.last, t.state) {
		update(&t.c.tenancy)
	}
}

func sameAttemptOf(a, b host.State) bool { return a.UID == b.UID && a.Attempt == b.Attempt }

// look shows a level to its tracker, and acts on the plan. measure gets the containers.
func (s *Supervisor) look(t *shortage.Tracker, level shortage.Level, measure func([]tenant, time.Time, bool) shortage.Usage) {
	key := sharedResource{t.Resource, t.Path}
	if level.Size <= 0 { // unknown, or without a limit
		s.forget(key)
		return
	}
	all := s.tenants()
	running := s.measure(all, func(x *tenant) {
		if x.Last != nil && key != (sharedResource{x.Last.Resource, x.Last.Path}) {
			x.Last = nil
		}
		if x.Last != nil {
			x.Written = x.sum(gauge.Written)
		}
	})
	t.WrittenByOthers = func(task string) (sum int64) {
		for _, x := range all {
			if x.Name != task {
				sum += x.sum(gauge.Written)
			}
		}
		return sum
	}
	plan := t.Observe(time.Now(), level, running.Tasks, func(since time.Time, urgent bool) shortage.Usage {
		return measure(all, since, urgent)
	})
	s.carryOut(plan, all, level)
	s.endHolds(key, t.HasRoom)
	report, ok := t.Report()
	s.setReport(key, report, ok)
}

// forget ends the report about a resource that is no longer watched, and the holds for it.
func (s *Supervisor) forget(key sharedResource) {
	s.endHolds(key, func(shortage.Eviction) bool { return true })
	s.setReport(key, v1.Shortage{}, false)
}

func (s *Supervisor) setReport(key sharedResource, report v1.Shortage, exists bool) {
	s.mu.Lock()
	changed := !reflect.DeepEqual(s.reports[key], report)
	if delete(s.reports, key); exists {
		s.reports[key] = report
	}
	s.mu.Unlock()
	if changed {
		s.cfg.OnShortage()
	}
}

// alertTime is how long a watch looks often after an alarm.
const alertTime = time.Second

// pacer decides when a watch looks again: rarely, until the kernel reports activity or the level falls.
type pacer struct {
	alarm      chan struct{}
	wake       chan struct{} // like alarm, but also heard while alert
	alertUntil time.Time
}

func (p *pacer) isAlert() bool { return time.Now().Before(p.alertUntil) }

// wait waits for a pause or an alarm. It returns false when the host is closed.
func (p *pacer) wait(done <-chan struct{}, pause time.Duration) bool {
	alarm := p.alarm
	if p.isAlert() {
		alarm = nil
	}
	next := time.After(pause)
	if pause >= shortage.Interval {
		next = idle.Next(shortage.Interval)
	}
	select {
	case <-done:
		return false
	case <-alarm:
		p.alertUntil = time.Now().Add(alertTime)
	case <-p.wake:
		p.alertUntil = time.Now().Add(alertTime)
	case <-next:
	}
	return true
}

// watchKernelTables watches the numbers of processes and of open files. The kernel gives no sign of them.
func (s *Supervisor) watchKernelTables() {
	processes, files := &shortage.Tracker{Resource: v1.SharedProcesses}, &shortage.Tracker{Resource: v1.SharedFiles}
	commandLine, _ := os.ReadFile("/proc/cmdline")
	limit := fileLimit{file: fileLimitFile, log: s.cfg.Log, isCharged: chargesFiles(s.cfg.Support, commandLine)}
	for p := (pacer{}); ; {
		s.look(processes, gauge.Processes(s.cfg.Groups), func(all []tenant, since time.Time, _ bool) shortage.Usage {
			return s.measure(all, func(t *tenant) {
				t.Reserved, t.Accounts = t.reservations().Pids, t.account(cgroups.Threads(t.group), since)
			})
		})
		level := gauge.Files()
		if !s.IsOff() && limit.lift(level.Size) {
			level = gauge.Files()
		}
		s.look(files, level, func(all []tenant, since time.Time, _ bool) shortage.Usage {
			return s.measure(all, func(t *tenant) {
				t.Accounts = t.account(t.sum(gauge.CountOpenFiles), since)
			})
		})
		if !p.wait(s.ctx.Done(), min(processes.Pause(false), files.Pause(false))) {
			return
		}
	}
}

// sum adds up something of each process of the container.
func (t *tenant) sum(of func(pid int) int64) (sum int64) {
	pids, _ := cgroups.PIDs(t.group)
	for _, pid := range pids {
		sum += of(pid)
	}
	return sum
}

// DefaultPIDLimit returns the limit of a container that has none. A fork bomb is faster than any watch, and a node
// that cannot start a thread dies. The limit lies beyond the level at which the watch acts.
func (s *Supervisor) DefaultPIDLimit() int64 {
	if s.IsOff() {
		return 0
	}
	level := gauge.Processes(s.cfg.Groups)
	return max(level.Free-level.Size/16, level.Size/2)
}
