package reconciler

import (
	"cmp"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// commit writes a decision to the transaction.
func (d *decision) commit(tx *control.Tx, o *observed) {
	p, svc := d.plan, o.stored
	if o.refs.missing == "" {
		d.markRevision(tx, svc, &o.history)
		d.noteContent(tx, &o.history)
	}
	p.writeSteps(tx, svc)
	d.markMigrations(tx, o)
	d.noteLeavingTasks(tx, o)
	control.Modify(tx, svc, func(s *v1.Service) {
		s.Status = d.status
		o.recordHostnames(s)
	})
	// The notes on nodes and tasks get the room that is left.
	dataFit := o.recordHomes(tx, d.status.Nodes) && o.recordNodeNames(tx) && d.recordWriters(tx, o)
	dataFit = dataFit && o.recordCompanions(tx)
	allFit := dataFit && labelTasks(tx, o, p.remove) && p.requestStops(tx, o)
	if !allFit {
		tx.Requeue()
	}
	p.recordEvents(tx, svc)
	tx.RequeueAfter(p.after)
}

func (p *plan) writeSteps(tx *control.Tx, svc *v1.Service) {
	for _, t := range p.remove {
		setReason(tx, t, svc, p.causes[t.Metadata.Name])
		tx.Delete(t)
	}
	for _, t := range p.guests {
		tx.Reason(t, nil, "%s, whose %s it shares, is stopped", t.Spec.NetworkTask, sharedPart(&t.Spec.TaskTemplate))
		tx.Delete(t)
	}
	for _, v := range p.volumes {
		tx.Reason(v, svc, "service %s has a slot that needs it", svc.Metadata.Name)
		tx.Create(v)
	}
	for _, t := range p.create {
		setReason(tx, t, svc, p.causes[t.Metadata.Name])
		tx.Create(t)
	}
	for _, r := range p.requests {
		r.write(tx)
	}
	for _, e := range p.explanations {
		if e.task == nil {
			tx.Explain(svc, "%s", e.text)
		} else {
			tx.Explain(e.task, "%s", e.text)
		}
	}
}

// setReason stores why a task is created or removed. If somebody requested it, the reason refers to the service,
// which leads to the user.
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

func (p *plan) recordEvents(tx *control.Tx, svc *v1.Service) {
	for _, n := range p.events {
		if n.Warning {
			tx.Warn(svc, n.Reason, "%s", n.Message)
		} else {
			tx.Event(svc, n.Reason, "%s", n.Message)
		}
	}
}

// markRevision marks the revision of the rollout as good or failed.
func (d *decision) markRevision(tx *control.Tx, svc *v1.Service, all *history) {
	r, was := d.status.Rollout, svc.Status.Rollout
	if r == nil {
		return
	}
	is := all.of(r.Template)
	if is == nil {
		return
	}
	changed := was == nil || was.Phase != r.Phase || was.Template != r.Template
	if r.Phase == v1.RolloutProgressing && !changed && !d.doubtful {
		return // an ordinary step says nothing about the revision
	}
	hasPassed := !changed && r.Phase == v1.RolloutComplete && was.Probation && !r.Probation
	control.Modify(tx, is, func(x *v1.Revision) {
		if r.Phase == v1.RolledBack && changed {
			x.Status.Failure = r.Message
		} else if r.Retry != nil && changed || hasPassed {
			x.Status.Failure = ""
		}
		switch {
		case d.doubtful && !all.rolledBack(): // otherwise the tasks are those of an earlier revision
			x.Status.Good = x.Status.Good && isRestoredBySet(tx, svc) && !rollback.Skips(is, all.all)
		case r.Phase == v1.RolloutComplete && (changed || was.Probation):
			// A migration is good when it has completed, see markMigrations.
			migrates := d.status.Conditions.Find(v1.ConditionAvailable).Reason == v1.ReasonNotCompleted
			serves := d.status.Desired > 0 && !migrates && mayServe(tx, svc, d.plan.remove...)
			x.Status.Good = x.Status.Good || serves
			x.Status.Image = d.status.Image
		}
	})
}

// noteLeavingTasks keeps what a rollback has to know about the tasks that an update in progress loses.
func (d *decision) noteLeavingTasks(tx *control.Tx, o *observed) {
	r := o.history.of(o.history.wanted)
	goesBack := o.history.rolledBack() || d.status.Rollout != nil && d.status.Rollout.Phase == v1.RolledBack
	if r == nil || r.Status.Good || goesBack {
		return
	}
	for _, t := range d.plan.remove {
		rollback.NoteLeavingTask(tx, o.stored, r, t)
	}
	for _, t := range o.all {
		if !t.Metadata.Deleted.IsZero() {
			rollback.NoteLeavingTask(tx, o.stored, r, t)
		}
	}
}

// markMigrations keeps the revisions of a one-shot service true to what its tasks have done.
func (d *decision) markMigrations(tx *control.Tx, o *observed) {
	if o.isMigrated(d.status.Desired) {
		r, rollout := o.history.of(o.history.hash), d.status.Rollout
		if r != nil && rollout != nil && rollout.Phase == v1.RolloutComplete {
			control.Modify(tx, r, func(r *v1.Revision) { r.Status.Good = true })
		}
		return
	}
	for _, t := range o.all {
		if d.plan.wasInterrupted(t) {
			o.markIncomplete(tx, t, t.Metadata.Name+" was interrupted")
		} else if policy.IsMigration(t) && t.Status.Phase == v1.TaskFailed {
			o.markIncomplete(tx, t, t.Metadata.Name+" has failed: "+v1.TaskProblem(t))
		}
	}
}

func (o *observed) markIncomplete(tx *control.Tx, t *v1.Task, failure string) {
	r := o.history.of(t.Spec.TemplateHash)
	if r == nil || tx.Room() <= 1 { // the service has yet to be written
		return
	}
	control.Modify(tx, r, func(r *v1.Revision) {
		r.Status.Good = false
		if r.Spec.Hash != o.history.hash && r.Status.Failure == "" { // the current one may still be retried
			r.Status.Failure = failure
		}
	})
}

// labelTasks updates the label of the set, the host paths to create, the dependencies and AnnotationRunsOnce on existing
// tasks, in place. It reports whether the commit had room for all of them.
func labelTasks(tx *control.Tx, o *observed, removed []*v1.Task) bool {
	set, paths := o.svc.Metadata.Labels[v1.SetLabel], o.svc.Metadata.Annotations[v1.AnnotationCreateHostPaths]
	needs, once := dependencyList(o.svc), o.svc.Metadata.Annotations[v1.AnnotationRunsOnce]
	for _, t := range o.live {
		want := cmp.Or(set, t.Spec.Labels[v1.SetLabel])
		has := t.Metadata.Annotations
		isAnnotated := has[v1.AnnotationCreateHostPaths] == paths && has[v1.AnnotationDependsOn] == needs && has[v1.AnnotationRunsOnce] == once
		var clients []string
		mayComplete := !t.Status.Phase.Terminal() && t.Spec.Restart.Policy != v1.RestartAlways
		if o.dependencies.oneShot && mayComplete { // it may be older than its clients
			clients = o.dependencies.clients
			isAnnotated = isAnnotated && policy.IsMigration(t)
		}
		if t.Metadata.Labels[v1.SetLabel] == want && isAnnotated || slices.Contains(removed, t) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, t, func(t *v1.Task) {
			setLabel(t, want)
			dependencies.MarkMigration(t, clients)
			t.Metadata.Annotate(v1.AnnotationCreateHostPaths, paths)
			t.Metadata.Annotate(v1.AnnotationDependsOn, needs)
			t.Metadata.Annotate(v1.AnnotationRunsOnce, once)
		})
	}
	return true
}

// maxHomes limits the slots and the paths that a node remembers, since nothing tells that a service is gone for good.
const maxHomes = 200

// recordHomes notes on the nodes what the slots have written. It returns false if the commit has no room for that.
func (o *observed) recordHomes(tx *control.Tx, homes []string) bool {
	writers := map[int]*v1.Task{} // the newest of each slot
	for _, t := range o.all {
		last := writers[t.Spec.Slot]
		if o.hasWritten(t) && t.Metadata.Deleted.IsZero() && (last == nil || countOf(t) > countOf(last)) {
			writers[t.Spec.Slot] = t
		}
	}
	if len(writers) == 0 {
		return true
	}
	atHome := map[string][]*v1.Task{} // by node
	nodeOf := map[string]string{}     // by homeName
	for _, slot := range slices.Sorted(maps.Keys(writers)) {
		t := writers[slot]
		nodeOf[homeName(t.Spec.Service, slot)] = t.Spec.Node
		if homeIn(homes, slot) == t.Spec.Node {
			atHome[t.Spec.Node] = append(atHome[t.Spec.Node], t)
		}
	}
	for _, n := range o.nodes {
		hasLeft := func(name string) bool { return nodeOf[name] != "" && nodeOf[name] != n.Metadata.Name }
		names := slices.DeleteFunc(slices.Clone(n.Status.Homes), hasLeft)
		data := slices.DeleteFunc(slices.Clone(n.Status.HostData), func(x v1.HostData) bool {
			return x.Service == o.svc.Metadata.Name && hasLeft(homeName(x.Service, x.Slot))
		})
		for _, t := range atHome[n.Metadata.Name] {
			if name := homeName(t.Spec.Service, t.Spec.Slot); !slices.Contains(names, name) && len(names) < maxHomes {
				names = append(names, name)
			}
			data = o.withDataOf(t, data)
		}
		names = withoutInherited(names, n.Status.HostData, data)
		if slices.Equal(names, n.Status.Homes) && slices.Equal(data, n.Status.HostData) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Homes, n.Status.HostData = names, data })
	}
	return true
}

// withoutInherited removes the slots that have lost their last record. If such a name is used again, it has to follow
// the data, which may have moved on.
func withoutInherited(names []string, before, after []v1.HostData) []string {
	if slices.Equal(before, after) {
		return names
	}
	lost := map[string]bool{}
	for _, x := range before {
		lost[homeName(x.Service, x.Slot)] = true
	}
	for _, x := range after {
		delete(lost, homeName(x.Service, x.Slot))
	}
	return slices.DeleteFunc(names, func(name string) bool { return lost[name] })
}

// withDataOf adds the paths of a task to the records of its node, in place of those that it has inherited.
func (o *observed) withDataOf(t *v1.Task, all []v1.HostData) []v1.HostData {
	for _, path := range t.Spec.DataPaths() {
		own := v1.HostData{Path: path, Service: t.Spec.Service, Slot: t.Spec.Slot}
		if slices.Contains(all, own) || o.isAbandoned(own) {
			continue
		}
		all = slices.DeleteFunc(all, func(x v1.HostData) bool { return x.Path == path && o.belongsTo(x, own.Slot) })
		if len(all) >= maxHomes {
			oldest := slices.IndexFunc(all, o.isAbandoned)
			if oldest < 0 {
				break
			}
			all = slices.Delete(all, oldest, oldest+1)
		}
		all = append(all, own)
	}
	return all
}
