// Package scheduler assigns each task to a node, or records why no node fits.
package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Controller works on all pending tasks at once, since the assignment of one affects the others.
type Controller struct {
	Cache *Cache // nil: each run starts from scratch
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	return control.Contract{
		Name: "scheduler", Runs: control.OnLeader,
		Reads: []control.Input{{Kind: "Task", Items: c.taskChanged}, {Kind: "Node", Items: nodeChanged}, {Kind: "Service", Items: serviceChanged},
			{Kind: "Job", Items: jobChanged}, {Kind: "Volume", Items: volumeChanged}, {Kind: "VolumeOperation", Items: moveRequested},
			{Kind: "CronJob", Items: bindingChanged}, {Kind: "Cluster", Items: control.NoItems}},
		Writes: []string{"Task.spec.node", "Task.status.{pending,displacedBy}", "Volume.status.node",
			"Volume.status.move.{turn,to,phase,leftovers}",
			"Volume.status.standby.{node,former,turn,maxLoss,obstacle,silentSince,images,left,failover}"},
	}
}

// taskChanged triggers a run if a task needs a node, or has released resources.
func (c Controller) taskChanged(old, new meta.Object) []string {
	if new == nil || new.(*v1.Task).Spec.Node == "" {
		return control.One(old, new)
	}
	if old == nil {
		return nil
	}
	if old.Meta().Deleted.IsZero() != new.Meta().Deleted.IsZero() && new.(*v1.Task).Spec.WritesStorage() {
		return control.One(old, new) // see awaitWriter
	}
	a, b := &old.(*v1.Task).Status, &new.(*v1.Task).Status
	if !a.Ready && b.Ready && c.Cache != nil && c.Cache.awaitsReadiness {
		return control.One(old, new)
	}
	if a.StartedAt.IsZero() && !b.StartedAt.IsZero() && len(new.(*v1.Task).Spec.Volumes()) > 0 {
		return control.One(old, new) // a standby needs its images
	}
	if !a.Phase.Terminal() && b.Phase.Terminal() || new.(*v1.Task).Spec.HasDevices() && !(a.Initialized == b.Initialized && slices.Equal(a.Devices, b.Devices)) {
		return control.One(old, new)
	}
	return nil
}

func nodeChanged(old, new meta.Object) []string {
	if old != nil && new != nil {
		a, b := old.(*v1.Node).Status, new.(*v1.Node).Status
		if old.(*v1.Node).Spec == new.(*v1.Node).Spec && a.State == b.State && a.Capacity == b.Capacity && a.Version == b.Version && maps.Equal(a.Devices, b.Devices) &&
			maps.EqualFunc(a.DeviceNames, b.DeviceNames, slices.Equal) && v1.SameKept(old.(*v1.Node), new.(*v1.Node)) &&
			a.DiskFault == b.DiskFault && a.DiskFree == b.DiskFree && v1.SameFeatures(old.(*v1.Node), new.(*v1.Node)) &&
			a.VolumesFault == b.VolumesFault && v1.SamePlacementAttributes(old.(*v1.Node), new.(*v1.Node)) {
			return nil
		}
	}
	return control.One(old, new)
}

// serviceChanged triggers a run if a service is gone or its ports, placement, priority or awaited jobs have changed: pending
// tasks may fit now.
func serviceChanged(old, new meta.Object) []string {
	if old == nil {
		return nil
	}
	if new != nil && slices.Equal(jobsAwaitedBy(old.(*v1.Service)), jobsAwaitedBy(new.(*v1.Service))) {
		a, b := &old.(*v1.Service).Spec, &new.(*v1.Service).Spec
		if failsOver(a) != failsOver(b) {
			return control.One(old, new) // see awaitLAN
		}
		if slices.Equal(a.Ports, b.Ports) && slices.Equal(a.NodePorts, b.NodePorts) && a.Placement.Equal(b.Placement) && a.Priority == b.Priority {
			return nil
		}
	}
	return control.One(old, new)
}

// jobChanged triggers a run if the placement of a job has changed.
func jobChanged(old, new meta.Object) []string {
	if old == nil || new == nil || old.(*v1.Job).Spec.Placement.Equal(new.(*v1.Job).Spec.Placement) {
		return nil
	}
	return control.One(old, new)
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var s Cache
	if c.Cache != nil {
		s, *c.Cache = *c.Cache, s // if this run fails, the next one starts from scratch
	}
	s.updateVolumes(tx)
	changed, all := s.update(tx)
	places := s.list(tx)
	after, room := s.stepMoves(tx, places)
	s.placeForRuns(tx)
	result := control.Result{After: s.newRound(tx, places).run(changed, all)}
	if s.revisit {
		s.revisit, s.settled = false, false
		result.After = cmp.Or(result.After, time.Second)
	}
	result.After = cmp.Or(result.After, after)
	if !room {
		s.settled, result.After = false, 1
	}
	if c.Cache != nil {
		*c.Cache = s
	}
	return result, nil
}

func isPending(t *v1.Task) bool {
	return t.Spec.Node == "" && t.Metadata.Deleted.IsZero() && !t.Status.Phase.Terminal()
}

// isOrphan reports whether the job of a task is gone or going. The task must not start without the rules of its job.
func isOrphan(tx *control.Tx, t *v1.Task) bool {
	if t.Spec.Job == "" {
		return false
	}
	j, ok := control.Get[v1.Job](tx, t.Spec.Job)
	return !ok || !j.Metadata.Deleted.IsZero() || t.Metadata.Owner.UID != 0 && t.Metadata.Owner.UID != j.Metadata.UID
}

// run gives nodes to pending tasks, and returns when to run again. If nothing else has changed, the tasks that did not
// fit still do not, so it only looks at the changed ones, unless one of these gets room.
func (r *round) run(changed []string, all bool) (after time.Duration) {
	defer r.release()
	var pending, vacancies []*v1.Task
	if all = all || !r.settled; !all {
		pending = r.pendingAmong(changed)
		all = len(pending) > 0 && (len(r.failed) > 0 || slices.ContainsFunc(r.places, isLost) || slices.ContainsFunc(pending, r.getsRoom))
	}
	if all {
		pending = slices.DeleteFunc(control.Where[v1.Task](r.tx, v1.ByNode, ""), func(t *v1.Task) bool { return !r.needsNode(t) })
		r.awaitsReadiness = false
	}
	if all && len(pending) > 0 {
		vacancies, after = r.vacancies()
	}
	r.written, r.settled, r.departing = nil, true, nil
	queue := r.queue(pending, vacancies)
	for i, w := range queue {
		switch t := w.task; {
		case w.vacant:
			rankSpread(t, r.places)
			if best, _ := choose(t, r.places); best != nil {
				r.hold(t, best)
			}
		case r.tx.Room() <= len(r.unplacedVolumes(t)):
			r.postpone(queue[i:])
			return 1
		case !r.moveChanged(t):
			r.assign(t)
		}
	}
	if len(r.held) == 0 {
		return 0
	}
	return after
}

func isLost(p *nodeInfo) bool { return p.node.Status.State == v1.NodeDown && p.tasks > 0 }

func (r *round) needsNode(t *v1.Task) bool { return isPending(t) && !isOrphan(r.tx, t) }

func (r *round) pendingAmong(names []string) (tasks []*v1.Task) {
	for _, name := range names {
		if t, ok := control.Get[v1.Task](r.tx, name); ok && r.needsNode(t) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func (r *round) getsRoom(t *v1.Task) bool {
	best, _ := choose(t, r.places)
	return best != nil || r.findClearance(t) != nil
}

// postpone leaves tasks to the next run, since the commit is full.
func (r *round) postpone(rest []waiter) {
	if !r.settled { // that run looks at all tasks
		return
	}
	for _, w := range rest {
		r.written = append(r.written, w.task.Metadata.Name)
	}
}

func (r *round) assign(t *v1.Task) {
	s, tx, places := r.Cache, r.tx, r.places
	if isNeedlessStandIn(tx, t) {
		s.revisit = true
		return
	}
	rankSpread(t, places)
	best, refused := choose(t, places)
	if lacksRoom := best == nil || refusedBy(t, best) >= 0 && r.mustOverlap(t); lacksRoom && r.makeRoom(t, refused) {
		return
	}
	if best == nil {
		r.reportUnfit(t, refused)
		return
	}
	if s.awaitLAN(tx, t) || s.holdBack(tx, t) || s.awaitWriter(tx, t, best) {
		r.hold(t, best)
		return
	}
	tx.Reason(t, nil, "%s", choice(t, best, refused, places))
	s.written = append(s.written, t.Metadata.Name)
	s.place(t, best)
	r.served(t)
	s.fixVolumes(tx, t, best.name)
	control.Modify(tx, t, func(t *v1.Task) { t.Spec.Node, t.Status.Pending = best.name, nil })
}

// reportUnfit records why no node accepts a task.
func (r *round) reportUnfit(t *v1.Task, refused []int) {
	reasons := r.volumeReasons(t, r.places, explain(t, refused, r.places))
	reasons = withDisplacement(t, homeReasons(r.tx, t, r.places, reasons))
	if !slices.Equal(t.Status.Pending, reasons) {
		r.written = append(r.written, t.Metadata.Name)
		r.tx.Warn(t, "Pending", "%s", sentence(reasons))
		control.Modify(r.tx, t, func(t *v1.Task) { t.Status.Pending = reasons })
	}
	explainEach(r.tx, t, r.places)
}
