// Package reconciler creates and removes the tasks of each service, so that the desired number of tasks run the current template,
// each in a stable slot.
package reconciler

import (
	"cmp"
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/why"
)

// Controller works on one Service at a time.
type Controller struct {
	// Up remembers how long tasks have been ready. If it is nil, only the times in their status count.
	Up *Uptimes
	// FindImage asks a registry for an image that a failed update has lacked. It may be nil.
	FindImage rollback.FindImage
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "reconciler", Kind: "Service", Runs: control.OnLeader, Batch: true,
		Reads: why.Reads([]control.Input{
			{Kind: "Service"},
			{Kind: "Service", Dependents: relatedServices},
			{Kind: "Service", Items: awaitedJobs},
			{Kind: "Task", Items: trigger.ServiceOf},
			{Kind: "Task", Dependents: followersOfTask},
			{Kind: "Job", Dependents: followersOfJob},
			{Kind: "Set", Dependents: withFailedUpdates},
			{Kind: "GitSource", Dependents: withFailedUpdates},
			{Kind: "Bundle", Dependents: withFailedUpdates},
			{Kind: "Node", Items: trigger.AllUnless(sameNode)},
			{Kind: "Node", Same: sameState, Dependents: concernedByState},
			{Kind: "Node", Items: trigger.AllUnless(sameShortages)},
			{Kind: "Secret", Dependents: servicesUsing},
			{Kind: "Config", Dependents: servicesUsing},
			{Kind: "Volume", Dependents: volumeUsers},
			{Kind: "Revision", Items: control.NoItems},
			{Kind: "ContentRevision", Dependents: restoringServices},
			{Kind: "ImageCopy", Dependents: awaitingImages},
			{Kind: "Cluster", Items: control.NoItems},
			{Kind: "Event", Items: control.NoItems},
			{Kind: "Trial", Items: control.NoItems},
		}),
		Writes: []string{"Task", "Task.metadata.{labels,annotations}", "Volume", "Node.status.{homes,hostData}",
			"Service.status.{observedGeneration,desired,tasks,updated,ready,unready,completed,count,image,previousImages,previousContainerImages}",
			"Service.status.{rollout,inputs,nodes,imageVolumes,dependencies,conditions}",
			"Revision", "Revision.spec", "Revision.status"},
	}
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	svc, ok := control.Get[v1.Service](tx, name)
	if !ok {
		return control.Result{}, nil // its tasks are removed with their owner
	}
	revisions := historyOf(tx, svc)
	if len(revisions.orphans) > 0 { // the collector has not come to them yet
		for _, r := range revisions.orphans[:min(len(revisions.orphans), tx.Room())] {
			tx.Delete(r)
		}
		return control.Result{After: 1}, nil
	}
	tasks := slices.Clone(control.Where[v1.Task](tx, v1.ByService, name))
	is, supply := c.wanted(tx, svc, tasks, revisions)
	is = supply.awaitJobs(tx, is)
	supply.checkSharing(tx, is)
	supply.checkOrder(tx, is)
	supply.dependsOn = dependencyStatus(tx, svc, cmp.Or(supply.history.wanted, svc.Status.Image.Template))
	own := 1 + min(len(supply.history.all), 1) // the service, and a revision
	w := observed{svc: is, all: tasks, nodes: control.List[v1.Node](tx), now: tx.Now(), room: tx.Room() - own, up: c.Up, dependencies: supply,
		on: func(node string) []*v1.Task { return control.Where[v1.Task](tx, v1.ByNode, node) }}
	w.volume = func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) }
	w.service = func(name string) (*v1.Service, bool) { return control.Get[v1.Service](tx, name) }
	w.imageCopy = func(name string) (*v1.ImageCopy, bool) { return control.Get[v1.ImageCopy](tx, name) }
	w.allVolumes = func() []*v1.Volume { return control.List[v1.Volume](tx) }
	w.restorable = func(r *v1.Revision) bool { return restorable(tx, r) }
	w.setGoesBack = setGoesBack(tx, svc)
	w.restoredBySet = isRestoredBySet(tx, svc)
	w.judge = c.Up.judge(tx)
	w.imagesArrived = rollback.ImagesArrived(tx, retryOf(svc), c.FindImage)
	w.mounted = mountedBy(tx, is, tasks)
	p := makePlan(w)
	if all := p.writes(svc); tx.RoomFor(all) < len(all) { // they are large; the rest comes with the next commit
		w.room = tx.RoomFor(all) - own
		p = makePlan(w)
	}
	if supply.missing == "" {
		p.finishRollout(tx, svc, &supply.history)
	}
	for _, t := range p.remove {
		setReason(tx, t, svc, p.causes[t.Metadata.Name])
		tx.Delete(t)
	}
	for _, v := range p.volumes {
		tx.Reason(v, svc, "service %s has a slot that needs it", name)
		tx.Create(v)
	}
	for _, t := range p.create {
		setReason(tx, t, svc, p.causes[t.Metadata.Name])
		tx.Create(t)
	}
	for _, w := range p.explanations {
		if w.task == nil {
			tx.Explain(svc, "%s", w.text)
		} else {
			tx.Explain(w.task, "%s", w.text)
		}
	}
	if supply.inputsCanWait(svc, w.nodes) {
		p.status.Inputs = nil
	}
	control.Modify(tx, svc, func(s *v1.Service) { s.Status = p.status })
	if !w.recordHomes(tx, p.status.Nodes) || !labelTasks(tx, &w, p.remove) {
		p.after = 1
	}
	p.recordEvents(tx, svc)
	return control.Result{After: p.after}, nil
}

func (p plan) recordEvents(tx *control.Tx, svc *v1.Service) {
	for _, n := range p.events {
		if n.Warning {
			tx.Warn(svc, n.Reason, "%s", n.Message)
		} else {
			tx.Event(svc, n.Reason, "%s", n.Message)
		}
	}
}

// wanted returns the service as its tasks should run it, which is an earlier revision after a rollback, and records new revisions.
func (c Controller) wanted(tx *control.Tx, svc *v1.Service, tasks []*v1.Task, all history) (*v1.Service, dependencies) {
	s := dependenciesOf(tx, svc, nil)
	if s.missing != "" {
		s.history, s.inputs = all, svc.Status.Inputs
		return svc, s
	}
	all.wanted = s.hashOf(svc, &all)
	if s.inputs != nil {
		s.inputs.Template = all.wanted
	}
	all.record(tx, svc, tasks, &s)
	all.markRejected(tx, svc)
	is, earlier := all.effective(svc)
	all.hash = all.wanted
	if earlier != nil {
		inputs := s.inputs
		s = dependenciesOf(tx, is, earlier)
		all.hash, s.inputs = s.hashOf(is, &all), inputs
	}
	s.history = all
	s.checkTrial(tx, is)
	s.failTried(tx, tasks)
	return is, s
}

// writes returns the objects that a plan changes.
func (p plan) writes(svc *v1.Service) []meta.Object {
	all := []meta.Object{svc}
	for _, t := range slices.Concat(p.create, p.remove) {
		all = append(all, t)
	}
	for _, v := range p.volumes {
		all = append(all, v)
	}
	return all
}

// setReason stores why a task is created or removed. If somebody requested it, the reason refers to the service, which leads to the
// user.
func setReason(tx *control.Tx, t *v1.Task, svc *v1.Service, why cause) {
	var from meta.Object
	switch {
	case why.asked:
		from = svc
	case why.successor != nil:
		from = why.successor
	}
	tx.Reason(t, from, "%s", why.text)
}
