package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store"
)

// editionHistory is what has happened to an edition on the machines.
type editionHistory struct {
	started, answered bool
	// stumbled is set once one of its processes has failed, or could not start. Warren may then roll it back.
	stumbled bool
	// migrated is set once its migration has completed.
	migrated bool
}

// role is what a process does for its application. Its image or its argument names it.
type role string

const (
	mainRole      role = ""
	migrationRole role = "migrate"
	jobRole       role = "job"
	cronRole      role = "cron"
)

const (
	slowMigrationTime = 7 * time.Minute // longer than any deadline of the story
	slowStopTime      = 40 * time.Second
)

// instance is one attempt to run a program on a machine. It implements fake.Program.
type instance struct {
	*edition
	story *story
	role  role
	on    *node
	task  host.Task
	began time.Time // zero until it has a process
	// hostname is "" if it is that of the task, which differs with each task anyway.
	hostname string
	// isLeftBehind is set once its volume has failed over while it ran.
	isLeftBehind bool

	locksSince, locksUntil time.Time // while it holds its update lock
	signals
}

func (p *instance) String() string {
	return fmt.Sprintf("%s (%s) on %s", p.task.Name, p.task.Template.Image, p.on.name)
}

// state returns that of its container, unless a later attempt has replaced it.
func (p *instance) state() (s host.State, ok bool) {
	s, ok = p.on.machine.Container(p.task.Name)
	return s, ok && s.UID == p.task.UID && s.Attempt == p.task.Attempt
}

func (p *instance) runs() bool {
	s, ok := p.state()
	return ok && s.PID != 0
}

func (p *instance) answers() bool { return p.runs() && p.on.machine.Answers(p.task.Name) }

// replica identifies what the process is the one of: a slot, or a node of a global service.
func (p *instance) replica() string {
	if p.role == mainRole && p.task.Slot == 0 {
		return p.name + " on " + p.on.name
	}
	if p.role != mainRole {
		return p.name + " " + string(p.role)
	}
	return fmt.Sprint(p.name, " ", p.task.Slot)
}

// isSameReplica is also true for two processes of an application of which only one is global.
func (p *instance) isSameReplica(other *instance) bool {
	areMain := p.role == mainRole && other.role == mainRole
	hasChangedMode := areMain && p.name == other.name && (p.task.Slot == 0) != (other.task.Slot == 0)
	return hasChangedMode || p.replica() == other.replica()
}

// Run implements fake.Program.
func (p *instance) Run(uptime time.Duration) fake.Activity {
	if p.began.IsZero() {
		p.began = p.story.now
		if name := p.on.machine.Hostname(p.task.Name); name != p.task.Name {
			p.hostname = name
		}
		p.story.started(p)
	}
	if p.role != mainRole {
		return p.work(uptime)
	}
	awaitsMigration := p.features.has("slow migration") && !p.history.migrated
	switch {
	case p.bug == crashesAtStart, p.bug == crashesSoon && uptime >= 40*time.Second:
		return fake.Fail
	case p.bug == neverAnswers, awaitsMigration:
		return fake.Hang
	}
	p.history.answered = true
	return fake.Answer
}

// work is Run for a process that ends by itself.
func (p *instance) work(uptime time.Duration) fake.Activity {
	takes := 20 * time.Second
	switch {
	case p.role == migrationRole && p.features.has("slow migration") && p.version > 1:
		takes = slowMigrationTime
	case p.role == cronRole:
		takes = 150 * time.Second // into its next turn
	}
	if uptime < takes {
		return fake.Hang
	}
	if p.role == migrationRole {
		p.history.migrated = true
	}
	return fake.Succeed
}

// equipMachine gives a node the programs of the story, and the parts of a real node that the features need.
func (s *story) equipMachine(n *node) {
	m := n.machine
	m.MemorySize, m.DiskSize = memorySize, diskSize
	m.Behavior = func(t host.Task) fake.Behavior { return s.behaviorOf(n, t) }
	m.OnWrite = func(volume string, found int64) int64 { return s.wrote(n, volume, found) }
	n.onRollBack = func(volume string, data int64) { s.rolledBack(n, volume, data) }
	m.OnSignal = func(container, reason string) { s.signalled(n, container, reason) }
	changed := m.OnChange
	m.OnChange = func() {
		s.noteFailures(n)
		changed()
	}
	ledger := &memLedger{records: map[string][]byte{}}
	n.equip = func(a *equipment) {
		a.Listens = func(task host.State) bool {
			p := s.instanceOf(n, task.Name)
			return p == nil || !p.features.has("compose poller")
		}
		a.Ledger, a.Wake = ledger, func(controller string) { n.trigger(controller, "") }
		a.Node.HostPaths = nil
		a.Node.ApplySettings = func(declared []v1.NodeSetting, _ host.Source) (v1.NodeSettingsStatus, []string) {
			settings, values := nodesettings.Resolve(v1.NodeSettings{}, nil, declared)
			s.settings[n], m.Info.Devices = settings, nil
			if len(settings.Devices) > 0 {
				m.Info.Devices = map[string]int{"serial": 4}
			}
			return v1.NodeSettingsStatus{Values: values}, settings.HostPaths
		}
	}
	n.boot()
	n.trigger(agentnode.Name, "")
}

func (s *story) instanceOf(n *node, task string) *instance {
	i := slices.IndexFunc(s.instances, func(p *instance) bool { return p.on == n && p.task.Name == task })
	if i < 0 {
		return nil
	}
	return s.instances[i]
}

// editionOf returns the edition that an image belongs to, or nil.
func (s *story) editionOf(image string) (*edition, role) {
	repository, version, _ := strings.Cut(image, ":")
	name, r, _ := strings.Cut(repository, "-")
	return s.editions[name+":"+version], role(r)
}

func (s *story) behaviorOf(n *node, t host.Task) fake.Behavior {
	e, r := s.editionOf(t.Template.Image)
	if slices.Contains(t.Template.Args, string(migrationRole)) {
		r = migrationRole
	}
	switch {
	case t.Template.Image == leakerImage:
		return fake.Behavior{Use: fake.Use{Memory: 50 * mebibyte, Leak: 20 * mebibyte}}
	case e == nil:
		return fake.Behavior{}
	case strings.HasSuffix(t.Name, "_prepare"):
		return fake.Behavior{Lives: 3 * time.Second}
	}
	b := fake.Behavior{ImageArrives: e.imageArrives}
	if t.Name == fake.PrefetchName {
		return fake.Behavior{NoImage: s.now.Before(b.ImageArrives)}
	}
	p := &instance{edition: e, story: s, role: r, on: n, task: t}
	s.instances = slices.DeleteFunc(s.instances, func(old *instance) bool { return old.on == n && old.task.Name == t.Name })
	s.instances = append(s.instances, p)
	if s.onArrival != nil {
		s.onArrival(p)
	}
	b.Program, b.StopTime, b.Use.Memory = p, 2*time.Second, 20*mebibyte
	if r != mainRole {
		return b
	}
	if e.features.has("slow stop") {
		b.StopTime = slowStopTime
	}
	mountsImageVolume := slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Path == "/data" })
	b.ImageVolume = e.features.has("volume of the image") && !mountsImageVolume
	b.SavesAtStop = e.features.has("writable upload")
	b.ChangesFiles = b.SavesAtStop && !e.features.has("saves at its stop")
	b.StartFails = b.ImageVolume || s.machineLacks(p) != "" || s.lacksHostData(p)
	return b
}

// machineLacks returns what keeps a real machine from starting a process, or "".
func (s *story) machineLacks(p *instance) string {
	if needsHostPath(&p.task.Template) && len(s.settings[p.on].HostPaths) == 0 {
		return "its host path"
	}
	if p.task.Template.HasDevices() && len(s.settings[p.on].Devices) == 0 {
		return "its device"
	}
	return ""
}

// lacksHostData reports whether a task expects data at a host path, and no process has written any on this machine.
func (s *story) lacksHostData(p *instance) bool {
	return len(p.task.HostData) > 0 && !s.hostData[p.name+" on "+p.on.name]
}

// noteFailures records which editions have had a process that failed by itself. A machine that goes down is no such failure.
func (s *story) noteFailures(n *node) {
	for _, p := range s.instances {
		if p.on != n {
			continue
		}
		state, ok := p.state()
		crashed := state.Phase == host.Exited && state.ExitCode != 0 &&
			!slices.Contains([]string{host.ReasonLost, host.ReasonStopped, host.ReasonRenumbered}, state.Reason)
		cannotStart := state.Reason == host.ReasonStartFailed
		if ok && cannotStart {
			s.failedStarts[p.task.Name] = true
		}
		if ok && (crashed || cannotStart || state.Reason == host.ReasonImagePull) {
			p.history.stumbled = true
		}
	}
}

// tick lets the programs work for a second.
func (s *story) tick() {
	s.instances = slices.DeleteFunc(s.instances, func(p *instance) bool { _, ok := p.state(); return !ok })
	for _, n := range s.nodes {
		n.machine.RunPrograms()
	}
	for _, p := range s.instances {
		if !p.locksUntil.IsZero() && s.now.After(p.locksUntil) {
			p.locksSince, p.locksUntil = time.Time{}, time.Time{}
			p.on.machine.EndWork(p.task.Name)
			p.on.wake()
		}
	}
	s.commitTransactions()
	s.sell()
	s.runControllers()
	s.observe()
	s.timers.set(s.now.Add(time.Second), s.tick)
}

// lock has a process begin work under its update lock, if it gets that.
func (p *instance) lock(d time.Duration) {
	if p.task.Template.UpdateLock != nil && !p.isSignalled && p.on.machine.BeginWork(p.task.Name) {
		p.locksSince, p.locksUntil = cmp.Or(p.locksSince, p.story.now), p.story.now.Add(d)
		p.story.tell("%s holds its lock for %s", p, d)
	}
}

// cameraController is the name of the controller of the feature "controller", and of its finalizer.
const cameraController = "cameras"

func cameraOf(application string) string { return meta.CustomKey("Camera", application).Name }

// runControllers does the work of the applications that are controllers. Each answers for the Camera of its name.
func (s *story) runControllers() {
	for _, p := range s.instances {
		if p.role != mainRole || p.on.cut || !p.features.has("controller") || !p.answers() {
			continue
		}
		camera, ok := storedObject[v1.CustomResource](s, cameraOf(p.name))
		if !ok {
			continue
		}
		isDeleted := !camera.Metadata.Deleted.IsZero()
		if !isDeleted && camera.Status.ObservedGeneration == camera.Metadata.Generation {
			continue
		}
		camera.Metadata.Finalizers = []string{cameraController}
		if isDeleted {
			camera.Metadata.Finalizers = nil
		}
		camera.Status.ObservedGeneration = camera.Metadata.Generation
		camera.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.True, Reason: "Online"}}
		s.command(func(ctx context.Context, to store.Store) error {
			_, err := to.Commit(store.WithController(ctx, cameraController), store.UpdateOp(camera))
			return err
		})
	}
}
