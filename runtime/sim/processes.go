package sim

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/tasks"
	"warren.io/warren/controllers/agent/volumes"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/controllers/secrets"
	"warren.io/warren/controllers/vip"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

// leader runs the leader's controllers on a manager.
type leader struct {
	process
	manager    *member
	heartbeats *nodes.Heartbeats
	applied    *vip.AppliedRevisions
	balancer   *scheduler.BalancerMemory
	cold       bool      // its term began with a cold start
	began      time.Time // when its term began, or when it woke from a pause so long that it starts over
	slept      time.Time // when it was last paused
	woke       time.Time // when it woke then
	linked     time.Time // when it was last reconnected to the store
}

// newLeader makes a manager the leader. The previous one is fenced, but continues until it notices.
func (ms *managers) newLeader(m *member) {
	l := &leader{manager: m, began: ms.w.now}
	l.process = process{w: ms.w, name: "leader", skew: m.skew}
	l.heartbeats = nodes.NewHeartbeats(l.clock(), func(n string) { l.trigger("nodes", n) })
	if len(ms.all) == 1 { // other managers are no nodes here, so the leader would not hear them
		l.heartbeats.Self, l.heartbeats.Offline = ownNode, func() bool { return ms.w.unplugged > 0 }
	}
	if l.cold, m.booted = m.booted, false; l.cold {
		l.heartbeats.ColdStart(ownNode)
	}
	l.applied = vip.NewAppliedRevisions(func(service string) { l.trigger("vip", service) })
	l.make = func() []control.Controller {
		all := registry.Leader{Liveness: l.heartbeats, Applied: l.applied, Members: noMembers{}, Secrets: secrets.Controller{Seal: sealed}}
		l.balancer = &scheduler.BalancerMemory{}
		all.Balancer = l.balancer
		all.FindImage = l.w.findImage
		return append(all.Controllers(), l.addons()...)
	}
	l.boot()
	if old := ms.leader; old != nil {
		old.fence()
	}
	ms.leader, m.leading, m.follows = l, l, l
	ms.w.actors = append(ms.w.actors, &l.process)
	for _, other := range ms.all {
		if other != m && other.hasQuorum() {
			ms.learn(other)
		}
	}
	l.beatOwn()
}

// fence rejects the commits of a deposed leader. It ends when it notices that, or hears of its successor.
func (l *leader) fence() {
	l.fenced, l.name = true, "deposed leader"
	l.lost = func() {
		if l.remove(); l.manager.leading == l {
			l.manager.leading = nil
		}
	}
	if l.w.chance(500) {
		l.w.timers.set(l.w.now.Add(l.w.upTo(3*time.Second)), func() {
			if l.manager.hasQuorum() && !l.gone {
				l.lost()
			}
		})
	}
}

func (l *leader) clock() time.Time { return l.w.now.Add(l.skew) }

// relink disconnects a leader without a quorum, and pauses it with its manager.
func (l *leader) relink() {
	l.asleep = l.manager.paused
	switch ok := l.manager.hasQuorum() || l.manager.paused; {
	case ok && l.cut:
		l.cut, l.linked = false, l.w.now
		l.relist()
	case !ok && !l.cut:
		l.disconnect()
	}
}

func (l *leader) wake() {
	l.asleep, l.woke = false, l.w.now
	if l.w.now.Sub(l.slept) >= time.Duration(l.w.check.times.SuspectAfter) {
		l.began = l.w.now
	}
	l.activate()
}

// heartbeat receives a heartbeat.
func (l *leader) heartbeat(node string, applied int64) {
	if l.gone || l.asleep {
		return
	}
	l.heartbeats.Beat(node, l.clock())
	l.applied.Heard(node, applied)
	if !l.fenced {
		l.w.check.heard[node] = l.w.now
	}
}

// ownNode is the node of the leader, which runs no tasks here.
const ownNode = "the leader's own"

// beatOwn sends the heartbeats of the leader's own node while it leads.
func (l *leader) beatOwn() {
	if l.gone {
		return
	}
	if !l.asleep {
		l.heartbeats.Beat(ownNode, l.clock())
	}
	pace := time.Duration(l.w.check.times.Heartbeat)
	if pace < time.Hour { // a longer one is for tests in which months pass
		pace = min(time.Second, pace)
	}
	l.w.timers.set(l.w.now.Add(pace), l.beatOwn)
}

// noMembers keeps the managers of the simulation: they are not nodes.
type noMembers struct{}

// Names implements nodes.Members.
func (noMembers) Names() []string { return nil }

// Remove implements nodes.Members.
func (noMembers) Remove(string) {}

func (a *process) remove() {
	a.gone = true
	a.w.actors = slices.DeleteFunc(slices.Clone(a.w.actors), func(x *process) bool { return x == a })
}

// node is a machine with its agent.
type node struct {
	process
	machine *fake.Machine
	proxy   proxy
	lan     *fake.LAN
	port    *fake.Port
	program program
	system  system
	wakes   time.Time
	// excused counts the starts of each task that are due to faults.
	excused   map[string]int
	sealKey   string
	disk      sickDisk
	off       bool
	severed   int              // number of faults that disconnect it
	unmeshed  int              // number of faults that keep it from other nodes
	via       *member          // the manager that it is connected to
	moving    bool             // is changing its manager
	linked    time.Time        // since when it has been connected, with its machine ready
	heartbeat time.Duration    // interval
	applied   int64            // the turn of VIPs that it has applied
	equip     func(*equipment) // changes what the controllers work with, or is nil
	// onRollBack, if set, is called when a rollback has given a volume the data from before an update.
	onRollBack func(volume string, data int64)
}

func (w *Cluster) newNode(name string) {
	n := &node{excused: map[string]int{}, sealKey: "key of " + name}
	n.process = process{w: w, name: name, visible: tasks.Visible(name)}
	n.skew = w.someSkew(w.Skew)
	n.connect(w.managers.all[w.rng.IntN(len(w.managers.all))])
	n.machine = fake.New(func() time.Time { return w.now.Add(n.skew) })
	n.machine.StepTime = func() time.Duration { return w.upTo(w.StepTime) }
	n.machine.Stall = n.stalledFor
	n.machine.OnChange = n.changed
	n.machine.OnShortage = func() { n.trigger(agentnode.Name, "") }
	n.machine.Name = name
	n.plug()
	n.installProgram()
	n.system.n = n
	n.machine.Resolve = w.pushes.resolve
	n.machine.ReadRemote = func(from, volume string) (int64, bool, bool) { return n.readVolume(from, volume) }
	n.machine.ReadVolume, n.machine.Peer = n.currentVolume, n.peer
	n.machine.ConfirmLease = func(task string, uid int64, begins bool) bool {
		get := func(key meta.Key) (meta.Object, error) { return n.Get(context.Background(), key) }
		return v1.ConfirmWriter(get, task, uid, begins) == nil
	}
	n.machine.OnStart = func(t host.Task) { w.check.checkSources(n, t) }
	n.machine.OnStop = func(task string) { w.check.leaves(n, task) }
	n.machine.StartFails = func() bool { return n.refusesWrites() || w.chaos && w.chance(w.StartFails) }
	n.machine.VolumeFault = func(string) fake.Fault {
		if w.chaos && w.VolumePowerCuts > 0 && w.chance(w.VolumePowerCuts) {
			return n.cutPowerAfterAction(w.upTo(20 * time.Second))
		}
		return fake.NoFault
	}
	if w.Capacity != (v1.ResourceList{}) {
		n.machine.Info.Capacity = w.Capacity
	}
	n.make = func() []control.Controller {
		a := equipment{Agent: registry.Agent{
			Cluster: clusterID,
			Node: agentnode.Controller{Node: name, Machine: n.machine, Network: n.machine, SetHeartbeat: n.setHeartbeat, Role: v1.RoleWorker,
				SetRole: func(v1.Role) {}, SealKey: n.sealKey, DiskFault: n.diskFault, Shortages: n.machine.Shortages,
				HostPaths: []string{"/"}},
			Mesh: n.machine, Tasks: &notifyingMachine{n.machine, n}, Services: []host.Services{n.machine}, Applied: n.setApplied, Images: n.machine, Volumes: disks{n},
		}}
		a.Memory, a.ChangedFiles = n.machine, n.machine.HasChangedFiles
		a.Prefetcher, a.Fences = n.machine, n.machine
		a.Floating, a.Upgrader, a.Rebooter = n.port, &n.program, &n.system
		a.Admission = &tasks.Admission{Wake: func() { n.engine.Enqueue(tasks.Name, "") }}
		a.Ingress = n.proxy.controller(n)
		a.Checkpoints, a.Wake = machineCheckpoints{n.machine, n}, func(controller string) { n.trigger(controller, "") }
		if n.equip != nil {
			n.equip(&a)
		}
		return a.controllers()
	}
	n.boot()
	w.check.heard[name] = w.now
	w.nodes, w.byName[name] = append(w.nodes, n), n
	w.actors = append(w.actors, &n.process)
	n.setHeartbeat(v1.DefaultHeartbeat)
}

func (n *node) changed() {
	n.engine.Enqueue(tasks.Name, "")
	n.trigger(volumes.Name, "")
	n.wake()
}

// wake sets a timer for the next step of the machine.
func (n *node) wake() {
	at, ok := n.machine.Next()
	if at = at.Add(-n.skew); ok && !at.Equal(n.wakes) {
		n.wakes = at
		n.w.timers.set(at, func() {
			if n.wakes.Equal(at) { // or each timer that is outdated would set another one
				n.wakes = time.Time{}
			}
			n.machine.Tick()
			n.wake()
		})
	}
}

// setHeartbeat changes the interval of the heartbeats at once.
func (n *node) setHeartbeat(d time.Duration) {
	if n.heartbeat != d {
		n.heartbeat = d
		n.w.timers.set(n.w.now, func() { n.beat(d) })
	}
}

// beat sends heartbeats until the interval changes.
func (n *node) beat(pace time.Duration) {
	if n.heartbeat != pace {
		return
	}
	n.sendHeartbeat()
	n.w.timers.set(n.w.now.Add(pace), func() { n.beat(pace) })
}

// sendHeartbeat sends a heartbeat to the node's manager.
func (n *node) sendHeartbeat() {
	if n.severed == 0 && !n.off {
		n.via.forward(n.name, n.applied)
	}
}

// setApplied reports at once which turn of VIPs the machine has applied.
func (n *node) setApplied(turn int64) {
	if n.applied != turn {
		n.applied = turn
		n.sendHeartbeat()
	}
}

// connect sets the manager of a node.
func (n *node) connect(m *member) { n.via, n.lag = m, m.lag }

// relink updates the connection after a change of the node or its manager. If the manager has no quorum, the node tries others.
func (n *node) relink() {
	switch ok := !n.off && n.severed == 0 && n.via.hasQuorum(); {
	case ok && n.cut:
		n.cut, n.linked = false, n.w.now
		n.relist()        // the watch has ended
		n.sendHeartbeat() // a new connection begins with a heartbeat
	case !ok && !n.cut:
		n.disconnect()
	}
	if n.moving || n.via.hasQuorum() {
		return
	}
	n.moving = true
	n.w.timers.set(n.w.now.Add(n.w.upTo(failoverTime)), func() {
		n.moving = false
		if !n.via.hasQuorum() {
			n.connect(n.w.managers.all[n.w.rng.IntN(len(n.w.managers.all))])
		}
		n.relink()
	})
}

// images has how often each tag has moved.
type images map[string]int

// resolve returns the digest of an image, which changes when the tag moves.
func (i images) resolve(image string) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d", image, i[image])
	return "sha256:" + strings.Repeat(fmt.Sprintf("%016x", h.Sum64()), 4) // messages show only its beginning
}

// Service returns a service for tests.
func Service(name, image string, replicas int, change func(*v1.Service)) *v1.Service {
	s := meta.New[v1.Service](name)
	s.Spec.Image, s.Spec.Replicas = image, &replicas
	if change != nil {
		change(s)
	}
	return s
}

// notifyingMachine is a machine that notifies its node when it has something to do.
type notifyingMachine struct {
	*fake.Machine
	n *node
}

// Set implements host.Tasks.
func (m *notifyingMachine) Set(ctx context.Context, want []host.Task) error {
	err := m.Machine.Set(ctx, want)
	m.n.wake()
	return err
}

// disks provides the volumes of a machine.
type disks struct{ n *node }

// ReconcileVolumes implements host.Volumes.
func (d disks) ReconcileVolumes(ctx context.Context, all []host.Volume) []host.VolumeState {
	out := d.n.machine.ReconcileVolumes(ctx, all)
	d.n.wake()
	return out
}

// KeptData implements host.Volumes.
func (d disks) KeptData() ([]v1.KeptData, error) { return d.n.machine.KeptData() }

// readVolume returns the data of a volume on another node.
func (n *node) readVolume(from, volume string) (data int64, made, ok bool) {
	other := n.w.byName[from]
	if other == nil || other.cut || other.off || n.cut || n.off {
		return 0, false, false
	}
	data, made = other.machine.VolumeData(volume)
	return data, made, true
}
