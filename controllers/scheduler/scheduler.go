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
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "scheduler", Runs: control.OnLeader,
		Reads: []control.Input{{Kind: "Task", Items: taskChanged}, {Kind: "Node", Items: nodeChanged}, {Kind: "Service", Items: serviceChanged},
			{Kind: "Job", Items: jobChanged}, {Kind: "Volume", Items: volumeChanged}, {Kind: "VolumeOperation", Items: moveRequested},
			{Kind: "CronJob", Items: bindingChanged}, {Kind: "Cluster", Items: control.NoItems}},
		Writes: []string{"Task.spec.node", "Task.status.pending", "Volume.status.node",
			"Volume.status.move.{turn,to,phase,leftovers}",
			"Volume.status.standby.{node,turn,maxLoss,obstacle,silentSince,images,left,failover}"},
	}
}

// taskChanged triggers a run if a task needs a node, or has released resources.
func taskChanged(old, new meta.Object) []string {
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
			v1.SamePlacementAttributes(old.(*v1.Node), new.(*v1.Node)) {
			return nil
		}
	}
	return control.One(old, new)
}

// serviceChanged triggers a run if a service is gone or its ports, placement or awaited jobs have changed: pending tasks may fit now.
func serviceChanged(old, new meta.Object) []string {
	if old == nil {
		return nil
	}
	if new != nil && slices.Equal(jobsAwaitedBy(old.(*v1.Service)), jobsAwaitedBy(new.(*v1.Service))) {
		a, b := &old.(*v1.Service).Spec, &new.(*v1.Service).Spec
		if slices.Equal(a.Ports, b.Ports) && slices.Equal(a.NodePorts, b.NodePorts) && a.Placement.Equal(b.Placement) {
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
	if all = all || !s.settled; all {
		changed = pendingTasks(tx, "")
	}
	if len(changed) > tx.Room() {
		if urgent := urgentAmong(tx, changed); len(urgent) > 0 {
			changed, all = withFirst(urgent, pendingTasks(tx, "")), true
		}
	}
	var result control.Result
	s.written, s.settled = nil, true
	s.departing = nil
	for len(changed) > 0 {
		t, ok := control.Get[v1.Task](tx, changed[0])
		if tx.Room() == 0 || ok && tx.Room() <= len(s.unplacedVolumes(t)) {
			if result.After = 1; s.settled { // else the next run looks at all tasks
				s.written = append(s.written, changed...)
			}
			break
		}
		name := changed[0]
		if ok && isPending(t) && !isOrphan(tx, t) && !s.moveChanged(t) {
			s.assign(tx, t, places)
		}
		if changed = changed[1:]; !all && !s.settled { // there is less room now for all following tasks
			all, changed = true, pendingTasks(tx, name)
		}
	}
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

// pendingTasks returns the tasks without a node whose names follow after.
func pendingTasks(tx *control.Tx, after string) (names []string) {
	for _, t := range control.Where[v1.Task](tx, v1.ByNode, "") {
		if t.Metadata.Name > after {
			names = append(names, t.Metadata.Name)
		}
	}
	return names
}

// urgentAmong returns those of some sorted tasks whose services a user has just changed.
func urgentAmong(tx *control.Tx, sorted []string) (names []string) {
	for _, service := range control.Urgent[v1.Service](tx) {
		for _, t := range control.Where[v1.Task](tx, v1.ByService, service) {
			if _, found := slices.BinarySearch(sorted, t.Metadata.Name); found && isPending(t) {
				names = append(names, t.Metadata.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// withFirst returns the sorted names first, followed by the others of all.
func withFirst(first, all []string) []string {
	return slices.Concat(first, slices.DeleteFunc(all, func(name string) bool {
		_, found := slices.BinarySearch(first, name)
		return found
	}))
}

func (s *Cache) assign(tx *control.Tx, t *v1.Task, places []*nodeInfo) {
	if isNeedlessStandIn(tx, t) {
		s.revisit = true
		return
	}
	rankSpread(t, places)
	best, refused := choose(t, places)
	if best == nil {
		reasons := homeReasons(tx, t, places, s.volumeReasons(t, places, explain(t, refused, places)))
		if !slices.Equal(t.Status.Pending, reasons) {
			s.written = append(s.written, t.Metadata.Name)
			tx.Warn(t, "Pending", "%s", sentence(reasons))
			control.Modify(tx, t, func(t *v1.Task) { t.Status.Pending = reasons })
		}
		explainEach(tx, t, places)
		return
	}
	if s.holdBack(tx, t) || s.awaitWriter(tx, t, best) {
		return
	}
	tx.Reason(t, nil, "%s", choice(t, best, refused, places))
	s.written = append(s.written, t.Metadata.Name)
	s.place(t, best)
	s.fixVolumes(tx, t, best.name)
	control.Modify(tx, t, func(t *v1.Task) { t.Spec.Node, t.Status.Pending = best.name, nil })
}
