package reconciler

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "reconciler", Kind: "Service", Runs: control.OnLeader, Batch: true,
		Reads: health.Reads(bounds.Inputs(v1.ServiceKind, []control.Input{
			{Kind: "Service"},
			{Kind: "Service", Dependents: relatedServices},
			control.On(awaitedOneShots),
			control.On(stoppingAfter),
			{Kind: "Task", Same: control.Same(onlyReleased), Items: trigger.ServiceOf},
			{Kind: "Task", Dependents: followersOfTask},
			control.On(ownerOfLocker),
			{Kind: "Job", Dependents: followersOfJob},
			{Kind: "Set", Dependents: withFailedUpdates},
			{Kind: "GitSource", Dependents: withFailedUpdates},
			control.On(rollback.ServicesInLockWait),
			{Kind: "Bundle", Dependents: withFailedUpdates},
			control.On(trigger.ManagerChanged),
			{Kind: "Node", Same: control.Same(sameNode), Dependents: concernedByNode},
			{Kind: "Secret", Dependents: servicesUsing},
			{Kind: "Config", Dependents: servicesUsing},
			{Kind: "Volume", Dependents: volumeUsers},
			control.On(jobplan.VolumeRestored),
			{Kind: "Revision", Items: control.NoItems},
			{Kind: "ContentRevision", Dependents: restoringServices},
			{Kind: "ImageCopy", Dependents: awaitingImages},
			{Kind: "Node", Same: control.Same(rollback.GainsNoRoom), Dependents: awaitingImages},
			{Kind: "Cluster", Items: control.NoItems},
			{Kind: "Event", Items: control.NoItems},
			{Kind: "Trial", Items: control.NoItems},
		})),
		Writes: []string{"Task", "Task.spec.runRequest", "Task.metadata.{labels,annotations}", "Volume", "Volume.metadata.annotations", "Node.status.{homes,hostData}",
			"Service.status.{observedGeneration,desired,tasks,updated,ready,unready,completed,count,image,previousImages,previousContainerImages}",
			"Service.status.{rollout,inputs,nodes,imageVolumes,dependencies,conditions,exited,runRequest}", "Service.metadata.annotations",
			"Task.status.stopRequest", "Revision", "Revision.metadata.annotations", "Revision.spec", "Revision.status"},
	}
}

// onlyReleased reports whether a deleted task has merely been allowed to stop, which concerns its agent alone.
func onlyReleased(old, new *v1.Task) bool {
	return old.Status.Released != new.Status.Released && meta.EqualExcept(old, new, "status.released", "metadata.revision")
}

// servicesUsing returns the services that refer to an object.
func servicesUsing(s *control.Snapshot, key meta.Key) []string {
	return trigger.Indexed(s, v1.ServiceKind, v1.BySource, key.String())
}

// relatedServices returns the services that follow a service, and the one whose namespaces it shares.
func relatedServices(s *control.Snapshot, key meta.Key) []string {
	names := servicesUsing(s, key)
	if o, ok := s.Get(key); ok && o.(*v1.Service).Spec.NamespaceOwner() != "" {
		names = append(names, o.(*v1.Service).Spec.NamespaceOwner())
	}
	return names
}

// stoppingAfter returns the dependencies of a service that was being stopped, since their stop waits for that.
func stoppingAfter(old, _ *v1.Service) (names []string) {
	if v1.IsStopped(old) && v1.HasOpenRunRequest(old) {
		for _, on := range v1.OnServices(old.Spec.DependsOn) {
			names = append(names, on.Service)
		}
	}
	return names
}

// awaitedOneShots returns the services for whose completion a service begins or ceases to wait.
func awaitedOneShots(old, new *v1.Service) (names []string) {
	var was, is []v1.Dependency
	if old != nil {
		was = old.Spec.DependsOn
	}
	if new != nil {
		is = new.Spec.DependsOn
	}
	for _, on := range v1.OnServices(slices.Concat(was, is)) {
		if on.Condition == v1.DependsCompleted && slices.Contains(was, on) != slices.Contains(is, on) {
			names = append(names, on.Service)
		}
	}
	return names
}

// followersOfTask returns the services that follow the service or job of a task. A task that is gone was marked as
// deleted before, or has changed the status of its service.
func followersOfTask(s *control.Snapshot, key meta.Key) []string {
	o, ok := s.Get(key)
	if !ok {
		return nil
	}
	workload := v1.WorkloadOf(o.(*v1.Task))
	if workload.Kind == v1.JobKind.Name {
		return followersOfJob(s, workload)
	}
	return servicesUsing(s, workload)
}

// followersOfJob returns the services that depend on a job, directly or through other jobs.
func followersOfJob(s *control.Snapshot, key meta.Key) (names []string) {
	jobs := []meta.Key{key}
	for i := 0; i < len(jobs); i++ {
		names = append(names, servicesUsing(s, jobs[i])...)
		s.Where(v1.JobKind.Name, v1.BySource, jobs[i].String(), func(o meta.Object) {
			if !slices.Contains(jobs, o.Key()) {
				jobs = append(jobs, o.Key())
			}
		})
	}
	return names
}

// withFailedUpdates returns the services whose rollback may depend on a set or its source.
func withFailedUpdates(s *control.Snapshot, _ meta.Key) []string {
	return trigger.Names(s, v1.ServiceKind, func(svc *v1.Service) bool { return svc.Status.Rollout != nil && svc.Status.Rollout.Failed })
}

// awaitingImages returns the services that are tried again when an image arrives.
func awaitingImages(s *control.Snapshot, _ meta.Key) []string {
	return trigger.Names(s, v1.ServiceKind, func(svc *v1.Service) bool { return rollback.AwaitsImages(retryOf(svc)) })
}

// restoringServices returns the services that use earlier versions of Secrets or Configs, if such a version is gone.
func restoringServices(s *control.Snapshot, key meta.Key) []string {
	if _, there := s.Get(key); there {
		return nil
	}
	return trigger.Names(s, v1.ServiceKind, func(svc *v1.Service) bool {
		r := svc.Status.Rollout
		return r != nil && r.Phase == v1.RolledBack || svc.Metadata.Annotations[v1.AnnotationRestoredSources] != ""
	})
}

// volumeUsers returns the services that use a volume, or one with perSlot that it may belong to.
func volumeUsers(s *control.Snapshot, key meta.Key) []string {
	names := servicesMounting(s, key)
	for at, c := range key.Name {
		if c == '-' {
			names = append(names, servicesUsing(s, meta.Key{Kind: key.Kind, Name: key.Name[:at]})...)
		}
	}
	for i := 0; i < len(names); i++ { // the owner of a service's namespaces has to follow the volume, too
		o, ok := s.Get(meta.Key{Kind: v1.ServiceKind.Name, Name: names[i]})
		if !ok {
			continue
		}
		if owner := o.(*v1.Service).Spec.NamespaceOwner(); owner != "" && !slices.Contains(names, owner) {
			names = append(names, owner)
		}
	}
	return names
}

// servicesMounting returns the services that use a volume, or have a task that does.
func servicesMounting(s *control.Snapshot, key meta.Key) []string {
	names := servicesUsing(s, key)
	v, ok := s.Get(key)
	if !ok {
		return names
	}
	add := func(o meta.Object) {
		t := o.(*v1.Task)
		if _, uses := t.Spec.Volumes()[key.Name]; uses && !slices.Contains(names, t.Spec.Service) {
			names = append(names, t.Spec.Service)
		}
	}
	st := &v.(*v1.Volume).Status
	s.Where(v1.TaskKind.Name, v1.ByNode, st.Node, add)
	if from := st.Standby.Failover.From; from != "" { // tasks do not stop before a failover
		s.Where(v1.TaskKind.Name, v1.ByNode, from, add)
	}
	return names
}

func sameNode(a, b *v1.Node) bool { return sameOffer(a, b) && sameState(a, b) && sameShortages(a, b) }

// sameOffer is false if a node's drain, disk, release or labels change: services may lose tasks, and global ones
// gain or lose a slot.
func sameOffer(a, b *v1.Node) bool {
	return a.Spec == b.Spec && a.Status.DiskFault.Reason == b.Status.DiskFault.Reason &&
		v1.SameFeatures(a, b) && v1.SamePlacementAttributes(a, b)
}

// sameState is false if a node falls silent or is heard again.
func sameState(a, b *v1.Node) bool {
	return a.Status.State == b.Status.State && v1.IsOverdue(a) == v1.IsOverdue(b) && stateSince(a).Equal(stateSince(b))
}

// concernedByNode returns the services that have a task on a node, or may be waiting for one. A silent node is often
// the sign of an overloaded leader, which must not answer it with a reconcile of everything.
func concernedByNode(s *control.Snapshot, node meta.Key) []string {
	hasFault := func(n *v1.Node) bool { return n.Status.DiskFault.Reason != "" }
	if len(trigger.Names(s, v1.NodeKind, hasFault)) > 0 { // also a ready task may be waiting to leave that node
		return control.All
	}
	names := trigger.ServicesOn(s, node)
	s.Each(v1.ServiceKind.Name, func(o meta.Object) bool {
		svc := o.(*v1.Service)
		if isUnsettled(svc) {
			names = append(names, svc.Metadata.Name)
		}
		if owner := svc.Spec.NamespaceOwner(); owner != "" { // it goes to the node with the data of its guest
			names = append(names, owner)
		}
		return true
	})
	return names
}

// isUnsettled is false for a service that depends on nothing but the nodes on which its tasks run.
func isUnsettled(svc *v1.Service) bool {
	st := &svc.Status
	moving, _ := v1.MovingTask(svc)
	isUpdating := st.Rollout != nil && (st.Rollout.Phase != v1.RolloutComplete || st.Rollout.Probation)
	isComplete := st.Tasks == st.Desired && st.Ready == st.Desired && st.Updated == st.Desired
	follows := len(svc.Spec.DependsOn) > 0 || svc.Spec.NamespaceOwner() != ""
	return svc.Spec.Mode == v1.Global || moving != "" || isUpdating || !isComplete || follows
}

// sameShortages is false if an acute shortage begins or ends, or gets another offender. Updates are judged by that.
func sameShortages(a, b *v1.Node) bool { return slices.Equal(offendersOn(a), offendersOn(b)) }

func offendersOn(n *v1.Node) (tasks []string) {
	for _, s := range n.Status.Shortages {
		if s.Acute {
			tasks = append(tasks, s.Task)
		}
	}
	return tasks
}
