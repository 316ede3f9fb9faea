package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Random returns a cluster whose size and faults follow from the seed.
func Random(seed uint64) *Cluster {
	n := 1 + int(seed%5)
	room := v1.ResourceList{CPU: 4000, Memory: 4 << 30 / meta.Bytes(n), Pids: 1 << 20} // memory is scarce in some clusters
	c := Config{Seed: seed, Nodes: n, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 20, StartFails: 50,
		Skew: 50 * time.Millisecond, Capacity: room, Managers: []int{1, 3, 3, 5}[seed/5%4], FollowerLag: time.Second, ManagerSkew: 50 * time.Millisecond,
		VolumePowerCuts: 30}
	if seed%7 == 0 { // a clock in 1970
		c.Skew, c.ManagerSkew = 24*time.Hour, 24*time.Hour
	}
	if seed%2 == 0 {
		c.RebalanceAfter = 2 * time.Second // so that moves meet the faults
	}
	return New(c)
}

// Chaos runs random actions of users and random faults for a time: services are created, changed, scaled and deleted while
// connections, agents, machines, leaders and processes fail.
func (w *Cluster) Chaos(d time.Duration) error {
	scenario{w}.addIngress()
	w.chaos = true
	defer func() { w.chaos = false }()
	defer w.uncordonAll()
	for end := w.now.Add(d); w.now.Before(end); {
		if w.chance(500) {
			if w.managers.quorate() {
				scenario{w}.userAction()
			}
		} else {
			scenario{w}.fault()
		}
		if err := w.Run(w.upTo(4 * time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// scenario is what users do and what fails, at random.
type scenario struct{ *Cluster }

// userAction is a random action of a user.
func (w scenario) userAction() {
	if w.usesPlacement() && w.chance(150) {
		w.Label(w.rng.IntN(len(w.nodes)), []string{"roof", "roof", "cellar", ""}[w.rng.IntN(4)])
		return
	}
	if w.usesRunRequests() && w.chance(400) {
		w.randomRunRequest()
		return
	}
	name := fmt.Sprintf("s%d", w.rng.IntN(3))
	image := fmt.Sprintf("hello:%d", 1+w.rng.IntN(3))
	key := meta.Key{Kind: "Service", Name: name}
	old, err := w.store.Get(context.Background(), key)
	switch {
	case errors.Is(err, store.ErrNotFound) || w.chance(700):
		s := Service(name, image, w.rng.IntN(6), w.randomize)
		if err == nil && w.chance(500) { // only scale
			s = old.Clone().(*v1.Service)
			if s.Spec.Replicas != nil {
				*s.Spec.Replicas = w.rng.IntN(6)
			}
		}
		w.mustCommit(store.Op{Verb: store.Put, Key: key, Object: s, Guard: store.Any})
	case w.chance(300):
		w.mustCommit(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
		if w.chance(500) { // and create it again at once
			w.mustCommit(store.Op{Verb: store.Put, Key: key, Object: Service(name, image, w.rng.IntN(6), w.randomize), Guard: store.Any})
		}
	case w.chance(300):
		w.setNodeSpec(w.rng.IntN(len(w.nodes)), []v1.NodeSpec{{}, {}, {Unschedulable: true}, gentle, gentle, force}[w.rng.IntN(6)])
	case w.chance(100):
		w.removeNode(w.rng.IntN(len(w.nodes)))
	case w.chance(500):
		w.pushes[image]++
	case w.chance(400):
		s := old.Clone().(*v1.Service) // request a restart
		s.Metadata.Annotate(v1.AnnotationRestartedAt, w.now.Format(time.RFC3339Nano))
		w.mustCommit(store.Op{Verb: store.Put, Key: key, Object: s, Guard: store.Any})
	default:
		w.deleteTask()
	}
}

func (w scenario) randomize(s *v1.Service) {
	if w.chance(200) {
		s.Spec.Mode, s.Spec.Replicas = v1.Global, nil
	}
	if l := w.rng.IntN(10); l < 3 && s.Spec.Mode != v1.Global {
		s.Spec.NodeLoss = []*v1.NodeLoss{{After: meta.Duration(20 * time.Second)}, {After: meta.Duration(5 * time.Minute)}, {Action: v1.Keep}}[l]
	}
	s.Spec.Resources.Reservations = v1.ResourceList{CPU: meta.CPU(100 * w.rng.IntN(3)), Memory: meta.Bytes(w.rng.IntN(3)) << 28}
	s.Spec.Restart.Policy = []v1.RestartPolicy{"", "", v1.RestartOnFailure, v1.RestartNever}[w.rng.IntN(4)]
	if w.usesPlacement() {
		w.placement(s)
	}
	if w.usesPriorities() {
		w.prioritize(s)
	}
	if w.usesRunRequests() {
		w.compose(s)
	}
	if w.chance(700) {
		s.Spec.Ports = []v1.ServicePort{{Port: 80}}
	}
	if w.chance(300) {
		s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	}
	if w.Seed%3 == 2 {
		w.reach(s)
	}
	if s.SetDefaults(); w.chance(300) {
		s.Spec.Restart.MaxAttempts = 2
	}
}

// The drain modes.
var (
	gentle = v1.NodeSpec{Unschedulable: true, Drain: v1.DrainGentle}
	force  = v1.NodeSpec{Unschedulable: true, Drain: v1.DrainForce}
)

func (w *Cluster) setNodeSpec(node int, spec v1.NodeSpec) {
	w.changeNode(node, func(n *v1.Node) { n.Spec = spec })
}

// changeNode changes a node like a user, if it has registered.
func (w *Cluster) changeNode(node int, change func(*v1.Node)) {
	if o, err := w.store.Get(context.Background(), meta.Key{Kind: "Node", Name: w.nodes[node].name}); err == nil {
		n := o.Clone().(*v1.Node)
		change(n)
		w.mustCommit(store.Op{Verb: store.Put, Key: n.Key(), Object: n, Guard: store.Any})
	}
}

// removeNode deletes a node if users may.
func (w *Cluster) removeNode(node int) {
	key := meta.Key{Kind: "Node", Name: w.nodes[node].name}
	err := w.User(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	if err != nil && !errors.Is(err, store.ErrForbidden) && !errors.Is(err, store.ErrNotFound) {
		w.fail("user: %v", err)
	}
}

func (w *Cluster) uncordonAll() {
	for i := range w.nodes {
		w.setNodeSpec(i, v1.NodeSpec{})
	}
}

func (w *Cluster) deleteTask() {
	if names := meta.SortedKeys(w.check.tasks); len(names) > 0 {
		key := meta.Key{Kind: "Task", Name: names[w.rng.IntN(len(names))]}
		w.mustCommit(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	}
}

func (w *Cluster) mustCommit(op store.Op) {
	if err := w.User(op); err != nil && !errors.Is(err, store.ErrNotFound) {
		w.fail("user: %v", err)
	}
}

// fault is a random fault.
func (w scenario) fault() {
	n := w.rng.IntN(len(w.nodes))
	switch w.rng.IntN(17) {
	case 0:
		w.Cut(n, w.upTo(30*time.Second))
	case 1, 2:
		w.managerFault(w.rng.IntN(len(w.managers.all)))
	case 3:
		w.managerFault(w.managers.leaderIndex())
	case 4:
		w.managers.ReplaceLeader()
	case 5:
		w.RestartAgent(n, w.upTo(3*time.Second))
	case 6:
		w.Reboot(n, w.upTo(30*time.Second))
	case 7, 8:
		w.Crash(n, w.rng.IntN(2))
	case 9:
		w.LoseWatch(w.rng.IntN(len(w.actors)))
	case 10:
		w.EmptyView(n)
	case 11:
		w.Vanish(n)
	case 12, 13:
		w.manyFaults()
	case 14:
		w.FailReadiness(n)
	case 15:
		w.FailDisk(n, []v1.DiskFaultReason{v1.DiskReadOnly, v1.DiskNoSpace, v1.DiskStalled}[w.rng.IntN(3)], w.upTo(30*time.Second))
	case 16:
		w.StopAgent(n, w.upTo(30*time.Second))
	}
}

// managerFault is a random fault of a manager.
func (w scenario) managerFault(i int) {
	switch w.rng.IntN(4) {
	case 0:
		w.managers.Split(i, w.upTo(3*time.Second))
	case 1:
		w.managers.Split(i, w.upTo(30*time.Second))
	case 2:
		w.managers.Pause(i, w.upTo(30*time.Second))
	case 3:
		w.managers.Kill(i, w.upTo(20*time.Second))
	}
}

// manyFaults causes several faults at once.
func (w scenario) manyFaults() {
	switch w.rng.IntN(6) {
	case 0:
		for _, i := range w.some() {
			w.Cut(i, w.upTo(40*time.Second))
		}
	case 1:
		for _, i := range w.some() {
			w.Reboot(i, w.upTo(40*time.Second))
		}
	case 2, 3:
		for _, i := range w.some() {
			w.Flap(i, 10*time.Second, w.upTo(time.Minute))
		}
	case 4:
		w.managers.KillAll(w.upTo(20 * time.Second))
	case 5:
		if w.chance(200) {
			w.managers.KillAll(2 * time.Minute)
		} else if w.chance(500) {
			w.PowerCut(w.upTo(10*time.Second), 40*time.Second)
		}
	}
}
