// Package tasks runs the tasks of a node: it tells the host what should run, and reports what does. It restarts ended processes on its
// own, which also works when the node is disconnected.
package tasks

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/internal/taskdata"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/ties"
)

// Name of the controller and its finalizer. The host enqueues it.
const Name = "agent/tasks"

// Controller works on all tasks of a node at once: the host gets the complete desired state, and many reports become a single commit.
type Controller struct {
	Node string
	Host host.Tasks

	// Disconnected reports whether no manager can be reached, or none leads. If it is nil, that is never so.
	Disconnected func() bool
	// Admission makes processes wait for their network. If it is nil, they start at once.
	Admission *Admission
	// Local has the tasks that this node starts by itself. It may be nil.
	Local Local
	// Clients lets departing tasks finish their requests from the ingress. If it is nil, they do not wait for those.
	Clients Clients
	// Listens tells which tasks have requests to lose in an update. If it is nil, all have.
	Listens Listens
	// Memory tells whether a task fits beside its predecessor. If it is nil, only reservations count.
	Memory Memory
	// ChangedFiles finds what a task has saved as it ended. If it is nil, only what running tasks write counts.
	ChangedFiles ChangedFiles
	// Fences limits what tasks reach outside the cluster. If it is nil, no fence is reported to be in force.
	Fences fence.Enforcer
	// Checkpoints saves data before a new image starts on it. If it is nil, no task waits for that.
	Checkpoints taskdata.Keeper

	trials     map[string]time.Time // when each trial expires, by the clock of this machine
	rolledBack map[int64]bool       // UIDs of tasks that run their earlier template until their trial is confirmed
	// draining has the tasks that are being deleted and still run, by name.
	draining map[string]*departure
	started  time.Time // when this controller first ran
	suspects suspects
	digests  digests
	endings  endings
	crashes  crashes

	lockWaits    lockWaits
	failedFences map[string]bool // by task; see warnOfFences

	listeners  map[string]bool       // see findListeners
	successors map[string]*successor // see memoryBudget
}

// Contract implements control.Controller.
func (c *Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Task", Same: control.Same(sameTask)}, {Kind: "Cluster"}, control.On(c.vipChanged),
			control.On(c.nodeChanged), {Kind: "Node", Items: c.labelsChanged},
			control.On(c.beganReboot), control.On(trigger.Feature(v1.FeatureImageVolumes)),
			{Kind: "Service", Same: control.Same(sameService)},
			{Kind: "Delivery"}, {Kind: "Trial"}, {Kind: "Volume", Same: control.Same(sameVolume)},
			{Kind: "Ingress", Items: control.NoItems}, {Kind: "CronJob", Items: control.NoItems}},
		Writes: []string{"Task.status.{phase,ready,restarts,failures,initialized,reason,message,imageDigest,platforms,address,pid,exposedPorts," +
			"startedAt,finishedAt,exitCode,exitReason,devices,unmounted,containerImages,imageFallback,roomNeeded,warning,changedFiles,updateLock,fence}"},
		Finalizer: []string{"Task"},
	}
}

// sameTask ignores the reports of this controller, except that a task has left its terminal phase.
func sameTask(a, b *v1.Task) bool {
	isResumed := a.Status.Phase.Terminal() && !b.Status.Phase.Terminal()
	return a.Metadata.Generation == b.Metadata.Generation && a.Metadata.Deleted.Equal(b.Metadata.Deleted) &&
		a.Status.Released == b.Status.Released && a.Status.Announced == b.Status.Announced && !isResumed &&
		a.Status.StopRequest.Deadline.Equal(b.Status.StopRequest.Deadline) &&
		ties.AreChangedFilesRecorded(a) == ties.AreChangedFilesRecorded(b) && policy.SameRestoreMarks(&a.Metadata, &b.Metadata) &&
		a.Metadata.Annotations[v1.AnnotationDependsOn] == b.Metadata.Annotations[v1.AnnotationDependsOn]
}

// Reconcile implements control.Controller.
func (c *Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	seen, err := c.Host.Observe(ctx)
	if errors.Is(err, host.ErrNotReady) {
		return control.Result{}, nil // the host triggers another run when it is ready
	}
	if err != nil {
		return control.Result{}, err
	}
	states := seen
	c.begin(tx)
	given, local := c.withLocal(tx)
	all := stopDebuggers(c.effectiveTasks(tx, given, seen), seen)
	delivered := control.Where[v1.Delivery](tx, v1.ByNode, c.Node)
	running := processesOf(all, seen)
	c.listeners, c.lockWaits = c.findListeners(all, seen), c.lockWaits.retain(all)
	c.crashes = c.crashes.retain(all)
	memory := c.newMemoryBudget(tx, all, states)
	want := make([]host.Task, 0, len(all))
	fences := c.setFences(ctx, tx, all)
	gate := c.beginAdmissions(ctx, tx, all, states)
	defer gate.end()
	saver := c.beginCheckpoints(tx, given, all, states, running)
	if saver != nil {
		defer saver.End()
	}
	ranks, ended := newStandings(tx, all), endings{}
	nodes := sync.OnceValue(func() []*v1.Node { return control.List[v1.Node](tx) })
	var d decision // it and own are large, so all tasks use the same memory
	var own []host.Task
	for i, t := range all {
		for len(seen) > 0 && seen[0].Name < t.Metadata.Name { // both are sorted
			seen = seen[1:]
		}
		s := first(seen, t)
		d = c.drain(tx, t, s)
		if !d.wanted {
			d = c.endings.decide(given[i], t, s, tx.Now())
			c.waitForRoom(tx, t, all, s, &d)
		}
		c.followUpdateLock(t, s, partners{all, states}, &d, tx.Now())
		d.switchTemplate(given[i], t, s)
		c.addVolumes(tx, t, s, all, running, &d)
		d.waitForWriters(t, s, all, running)
		d.addSources(t, s, delivered)
		c.checkDependencies(tx, t, s, all, states, &d)
		d.waitForNamespaceOwner(t, s, all, states)
		c.waitForReboot(tx, t, s, &d)
		c.checkDevices(tx, t, s, all, &d)
		c.checkPermissions(tx, t, s, &d)
		fences.admit(t, s, &d)
		c.addNodeLabels(tx, t, s, &d)
		memory.admit(t, s, &d)
		d.awaitCheckpoint(saver, t, s, states)
		d.want.NeedsImageVolumes = policy.NeedsImageVolumes(t, nodes)
		inputs := func() host.Task { return c.sidecarInputs(tx, t, s, all, running, delivered) }
		own = append(own[:0], d.otherContainers(t, s, states, tx.Now(), inputs)...)
		memory.announce(t, &d)
		ended.add(given[i], t, &d)
		d.status.Devices = devicesOf(t, s, states)
		d.status.Warning = warningOf(t, s, states)
		c.crashes.report(t, s, &d, tx.Now())
		d.status.Fence = fences.statusOf(t, given[i].Status.Fence)
		d.status.ExposedPorts = exposedPorts(tx, given[i], s)
		d.status.RoomNeeded = roomNeeded(t, s, states)
		d.rest(t, s)
		d.reportRestart(t, s)
		if d.wanted {
			own = append(own, d.want)
		}
		joinNetwork(t, all, own)
		joinNamespaces(t, all, states, own)
		setStopOrder(t, own)
		allowHostPaths(t, own)
		gate.admit(t, &d, own)
		d.joinDebugTarget(t, all, own)
		own = d.endJobTask(t, s, states, own)
		setLogOrigin(t, own)
		ranks.set(tx, t, own)
		want = append(want, own...)
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			continue
		}
		d.reportRollback(given[i], t)
		c.reportChangedFiles(t, all, &d)
		d.resume(given[i], s)
		local.report(tx, given[i], d)
		tx.RequeueAfter(d.after)
	}
	c.digests, c.endings = c.digests.pin(want, states), ended
	if err := c.Host.Set(ctx, append(want, local.prefetch(states)...)); err != nil {
		return control.Result{}, err
	}
	c.requeueForTrials(tx)
	return tx.Result(), nil
}

// begin updates what the controller remembers from earlier runs.
func (c *Controller) begin(tx *control.Tx) {
	if now := tx.Now(); c.started.IsZero() || now.Before(c.started) {
		c.started = now
	}
	c.suspects.clear(tx)
}

// sidecarInputs returns the secrets, configs and volumes of a stopping task for its sidecars, which continue meanwhile.
func (c *Controller) sidecarInputs(tx *control.Tx, t *v1.Task, s *host.State, all []*v1.Task, running processes, delivered []*v1.Delivery) host.Task {
	d := decision{status: t.Status}
	d.start(t, s.Attempt, s.Failures)
	d.want.Earlier = s.Earlier
	c.addVolumes(tx, t, s, all, running, &d)
	d.addSources(t, s, delivered)
	return d.want
}

// first returns the first state if it belongs to the task, also by its UID, or nil.
func first(seen []host.State, t *v1.Task) *host.State {
	if len(seen) == 0 || seen[0].Name != t.Metadata.Name || seen[0].UID != t.Metadata.UID {
		return nil
	}
	return &seen[0]
}

// report writes the status if it has changed, keeps the finalizer while anything of the task may be on this machine, and records
// events.
func report(tx *control.Tx, t *v1.Task, d decision) {
	tx.Finalize(t, !d.gone)
	if d.gone {
		return
	}
	if !same(&t.Status, &d.status) {
		control.Modify(tx, t, func(t *v1.Task) { t.Status = d.status })
	}
	if d.event.Reason != "" {
		if d.event.Warning {
			tx.Warn(t, d.event.Reason, "%s", d.event.Message)
		} else {
			tx.Event(t, d.event.Reason, "%s", d.event.Message)
		}
	}
}

// same compares two statuses field by field. Most tasks do not change, and finding that out is most of the work of an agent.
func same(a, b *v1.TaskStatus) bool {
	return a.Phase == b.Phase && a.Ready == b.Ready && a.Released == b.Released && a.Restarts == b.Restarts && a.Failures == b.Failures && a.Initialized == b.Initialized && a.Reason == b.Reason &&
		a.Message == b.Message && a.ImageDigest == b.ImageDigest && a.Address == b.Address && a.PID == b.PID &&
		a.ExitReason == b.ExitReason && a.StartedAt.Equal(b.StartedAt) && a.FinishedAt.Equal(b.FinishedAt) &&
		slices.Equal(a.Platforms, b.Platforms) && slices.Equal(a.Pending, b.Pending) && slices.Equal(a.Devices, b.Devices) &&
		slices.Equal(a.Unmounted, b.Unmounted) && slices.Equal(a.ContainerImages, b.ContainerImages) && a.ImageFallback == b.ImageFallback &&
		a.RoomNeeded == b.RoomNeeded && a.Fence == b.Fence && slices.Equal(a.ExposedPorts, b.ExposedPorts) &&
		a.Announced == b.Announced && a.DisplacedBy == b.DisplacedBy && a.Warning == b.Warning &&
		a.ChangedFiles == b.ChangedFiles && a.UpdateLock == b.UpdateLock && a.StopRequest == b.StopRequest &&
		(a.ExitCode == b.ExitCode || a.ExitCode != nil && b.ExitCode != nil && *a.ExitCode == *b.ExitCode)
}

// Visible returns which objects the agent of a node sees: its own tasks and what they use, the cluster, the nodes, services, VIPs and
// trials, and on a manager jobs and which images it has to keep. Of other kinds it sees what is indexed by its node.
func Visible(node string) func(meta.Object) bool {
	return func(o meta.Object) bool {
		switch o := o.(type) {
		case *v1.Task:
			return o.Spec.Node == node
		case *v1.Volume:
			return v1.HasCopy(o, node)
		case *v1.Cluster, *v1.Node, *v1.Service, *v1.Job, *v1.CronJob, *v1.VIP, *v1.Trial, *v1.Ingress, *v1.ImageCopy, *v1.FloatingAddress:
			return true
		case *v1.Event:
			return o.Spec.Source == Name && o.Spec.Node == node
		}
		k, known := v1.Kinds.ByName(o.Key().Kind)
		return known && k.Index != nil && slices.Contains(k.Index(o), meta.IndexEntry{Index: v1.ByNode, Value: node})
	}
}
