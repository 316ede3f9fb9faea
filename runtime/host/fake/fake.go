// Package fake is a machine in memory, for the simulation and for tests of agents. It has the clock of its owner, is single-threaded, and does
// only what it is told to, in an order that depends on nothing but the calls.
package fake

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/fence"
)

// Digest is what every image resolves to, unless Hooks.Resolve is set.
const Digest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"

// Machine implements host.Tasks, host.Network, host.Mesh, host.Services, host.Volumes, host.ImageRetainer and host.Machine in memory.
type Machine struct {
	Hooks
	network
	disks
	resources

	Info host.Facts
	// Starts counts the processes that were started, by Incarnation of the task.
	Starts map[string]int
	// RetainedImages are the images that were last protected.
	RetainedImages []string
	// CopiesFail keeps a standby from storing new copies, as a full disk does.
	CopiesFail bool
	// FenceError, if set, keeps every fence from changing.
	FenceError error

	containers map[string]*container
	orphans    []*container // without a record; they have what a killed warren had acquired
	reboots    int
	newsAt     time.Time   // when to tell of what Set has changed; zero if there is nothing
	isKilled   bool        // by Hooks.Fault, during the present action
	violation  error       // see Audit
	names      []string    // of the containers, sorted; nil if they have changed
	configured bool        // before the first Set nothing is removed
	want       []host.Task // sorted by name
	ready      bool
	watch      watch
	prefetched map[string]time.Time   // by image: when its download began
	files      map[replica]int64      // see SavedFiles
	fences     map[string]fence.Fence // by the task that owns the network namespace
}

// Hooks control a machine and observe it. All but Now may be nil.
type Hooks struct {
	Now func() time.Time
	// StepTime is how long each step of a start or stop takes; nil means no time.
	StepTime func() time.Duration
	// Resolve returns the present digest of an image; nil means always Digest.
	Resolve func(image string) string
	// ChooseAddress selects the address of a container among the free ones; nil means the first.
	ChooseAddress func(name string, free []netip.Addr) (address netip.Addr, kept bool)
	// StartFails reports whether the present start fails.
	StartFails func() bool
	// Fault returns what goes wrong at an action of the lifecycle, such as "acquire network".
	Fault func(container, action string) Fault
	// VolumeFault is Fault for the custody of volumes, as at "rename copy db-7 to own db-7". After WarrenDies the disk
	// stands still until the owner calls Restart or Reboot.
	VolumeFault func(action string) Fault
	// Stall returns how long the present start has to wait for the disk.
	Stall func() time.Duration
	// Behavior returns what happens to a task; nil means that nothing goes wrong.
	Behavior func(host.Task) Behavior
	// OnStart is called for each attempt that may start a process, OnStop for each task whose process is asked to stop.
	OnStart func(host.Task)
	OnStop  func(name string)
	// OnSignal is called before anything but its own program ends a process. The reason is that of the outcome, and
	// host.ReasonStopped if the agent has asked for the stop.
	OnSignal func(name, reason string)
	// OnChange is called when an observation has changed.
	OnChange func()
	// OnEvict is called when the node acts against a process, and OnStarve when one finds nothing left of a resource,
	// or the kernel kills it. OnShortage is called when Shortages has changed.
	OnEvict, OnStarve func(name string, lacks v1.SharedResource)
	OnShortage        func()
	// ConfirmLease reports whether managers confirm that a task may be the only writer of a share, or with begins start to be; nil means always.
	ConfirmLease func(task string, uid int64, begins bool) bool
	// OnWrite returns the data of a volume after a task has written to it, given the data before.
	OnWrite func(volume string, found int64) int64
	// OnSaveFiles returns the version of the files that a task writes to its Secrets and Configs, given the one that it
	// found at its start; nil means the next number.
	OnSaveFiles func(service string, slot int, found int64) int64
	// OnReplace is called when a step has replaced the data of a volume.
	OnReplace func(step v1.VolumeStep)
	// ReadRemote reads a volume on another node; ok is false if that cannot be reached.
	ReadRemote func(node, volume string) (data int64, made, ok bool)
	// ReadVolume returns a volume as a majority of the managers has it, or nil; ok is false if none answers.
	// Peer returns another machine, or nil if the mesh does not reach it. Only standbys need these two.
	ReadVolume func(name string) (v *v1.Volume, ok bool)
	Peer       func(node string) *Machine
}

// after returns when something ends that takes d and one step.
func (h *Hooks) after(d time.Duration) time.Time {
	at := h.Now().Add(d)
	if h.StepTime != nil {
		at = at.Add(h.StepTime())
	}
	return at
}

// New returns a machine on which nothing runs.
func New(now func() time.Time) *Machine {
	m := &Machine{Hooks: Hooks{Now: now}, Starts: map[string]int{}, containers: map[string]*container{}, ready: true,
		Info: host.Facts{OS: "linux", Arch: "amd64", Version: meta.Release + "+fake", Capacity: v1.ResourceList{CPU: 64000, Memory: 256 << 30, Pids: 1 << 20}}}
	m.disks = disks{machine: m, volumes: map[string]*volumeData{}}
	m.stored, m.watch = map[string]int64{}, newWatch()
	m.evictions, m.files = evictions{}, map[replica]int64{}
	return m
}

// Facts implements host.Machine.
func (m *Machine) Facts() host.Facts { return m.Info }

// Protect implements host.ImageRetainer.
func (m *Machine) Protect(_ context.Context, images []string) error {
	m.RetainedImages = images
	return nil
}

// Set implements host.Tasks.
func (m *Machine) Set(_ context.Context, want []host.Task) error {
	if !m.ready {
		return host.ErrNotReady
	}
	byName := func(a, b host.Task) int { return strings.Compare(a.Name, b.Name) }
	m.configured, m.want = true, want
	if !slices.IsSortedFunc(want, byName) {
		m.want = slices.SortedFunc(slices.Values(want), byName)
	}
	m.reconcile()
	return nil
}

// Observe implements host.Tasks.
func (m *Machine) Observe(context.Context) ([]host.State, error) {
	if !m.ready {
		return nil, host.ErrNotReady
	}
	out := make([]host.State, 0, len(m.containers))
	for _, name := range m.Names() {
		out = append(out, m.containers[name].State)
	}
	return out, nil
}

// Next returns when the next step ends, and false if there is none.
func (m *Machine) Next() (time.Time, bool) {
	var first time.Time
	sooner := func(at time.Time) {
		if !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	sooner(m.watch.lookAt)
	sooner(m.newsAt)
	for _, b := range m.containers {
		sooner(b.wakeAt)
		sooner(b.checkAt)
		sooner(b.exitsAt)
		sooner(b.renewAt)
		sooner(b.expiresAt)
	}
	for _, d := range m.volumes {
		sooner(d.passEnds)
		sooner(d.wakeAt)
	}
	return first, !first.IsZero()
}

// Tick ends the steps that are due.
func (m *Machine) Tick() {
	now := m.Now()
	due := func(at time.Time) bool { return !at.IsZero() && !at.After(now) }
	changed := due(m.newsAt)
	for _, name := range m.Names() {
		b := m.containers[name]
		if due(b.renewAt) {
			m.renew(b)
		}
		switch {
		case due(b.expiresAt):
			m.expireLease(b)
		case due(b.exitsAt):
			m.exit(b)
		case due(b.checkAt):
			m.check(b)
		default:
			continue
		}
		changed = true
	}
	changed = m.advanceDue() || changed
	for _, id := range m.VolumeIDs() {
		switch d := m.volumes[id]; {
		case due(d.passEnds) && d.round != nil:
			m.endRound(d)
		case due(d.passEnds):
			m.endPass(d)
		case due(d.wakeAt):
			m.follow(d)
		default:
			continue
		}
		changed = true
	}
	if changed {
		m.lookSoon()
	}
	if due(m.watch.lookAt) {
		m.look()
	}
	if changed || m.hasNews {
		m.settle()
	}
}

// settle has warren react to what has happened to processes, and tells of it.
func (m *Machine) settle() {
	m.advanceDue()
	m.hasNews, m.newsAt = false, time.Time{}
	m.changed()
}

// Crash ends the process of a task with an exit code. It reports whether one was running.
func (m *Machine) Crash(name string, code int) bool {
	b, ok := m.containers[name]
	if !ok || b.Phase != host.Running {
		return false
	}
	m.kill(b, code, host.ReasonExited)
	m.settle()
	return true
}

// FailReadiness makes a ready task fail its readiness check for the duration of a step. It reports whether there was one.
func (m *Machine) FailReadiness(name string) bool {
	b, ok := m.containers[name]
	if !ok || !b.hasReadiness || b.Phase != host.Running || b.Reason != "" {
		return false
	}
	b.beginChecks(host.ReasonNotReady, errAsTold.Error())
	m.changed()
	return true
}

// RemoveContainer removes a container as somebody with other tools would. It reports whether its process was running.
func (m *Machine) RemoveContainer(name string) bool {
	b, ok := m.containers[name]
	if !ok {
		return false
	}
	m.remove(name)
	m.want = slices.DeleteFunc(slices.Clone(m.want), func(t host.Task) bool { return t.Name == name }) // until the next Set
	m.changed()
	return b.Phase == host.Running
}

// SetReady ends the start of warren: from now on the host knows what runs.
func (m *Machine) SetReady() {
	m.ready = true
	for _, name := range m.Names() {
		if b := m.containers[name]; m.ready && b.life == nil {
			b.adopt()
		}
	}
	m.lookSoon()
	m.changed()
}

// Restart kills warren and starts it again. What is wanted is forgotten, and what runs goes on. Until SetReady is called
// the host does not know what runs.
func (m *Machine) Restart() {
	m.configured, m.want, m.ready = false, nil, false
	m.watch, m.claimed, m.isDead = newWatch(), nil, false
	m.lookSoon()
	for _, d := range m.volumes {
		d.volumeMemory = volumeMemory{}
		d.restart()
	}
	for _, name := range m.Names() {
		b := m.containers[name]
		b.worker, b.checkAt, b.UpdateLock = worker{}, time.Time{}, ""
		if b.stored == nil {
			m.remove(name)
			m.orphans = append(m.orphans, b)
		}
	}
}

// Reboot is a power cut: every process is gone.
func (m *Machine) Reboot() {
	m.Restart()
	m.Services, m.orphans, m.fences = nil, nil, nil
	m.reboots++
	for _, name := range m.Names() {
		b := m.containers[name]
		b.noteSignal(host.ReasonLost)
		b.end(255, host.ReasonLost)
		b.volatile = volatile{}
	}
}

// Running returns the sorted names of the tasks whose process runs.
func (m *Machine) Running() []string {
	var out []string
	for _, name := range m.Names() {
		if m.containers[name].Phase == host.Running {
			out = append(out, name)
		}
	}
	return out
}

// Incarnation distinguishes a task from earlier ones of the same name.
func (m *Machine) Incarnation(name string) string { return Incarnation(name, m.containers[name].UID) }

// Incarnation is the key of a task in Starts.
func Incarnation(name string, uid int64) string { return name + "@" + strconv.FormatInt(uid, 10) }

// Container returns the state of a container, even if the host itself does not know it yet.
func (m *Machine) Container(name string) (host.State, bool) {
	if b, ok := m.containers[name]; ok {
		return b.State, true
	}
	return host.State{}, false
}

// Names returns the sorted names of all containers.
func (m *Machine) Names() []string {
	if m.names == nil {
		m.names = meta.SortedKeys(m.containers)
	}
	return m.names
}

// String is for messages of tests.
func (m *Machine) String() string {
	return fmt.Sprintf("%d containers, %d running", len(m.containers), len(m.Running()))
}

func (m *Machine) remove(name string) {
	delete(m.containers, name)
	m.names = nil
}

func (m *Machine) changed() {
	if m.OnChange != nil {
		m.OnChange()
	}
}
