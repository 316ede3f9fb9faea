package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// AsDockerTask calls serve as the caller behind the Docker socket of a task: a viewer, or one with an error. serve must
// offer nothing but Docker's API. Its context ends when the rights of the task change. If they cannot be read, or the
// node is still taken for down, serve is not called, and the node tries again. It has been authenticated, and names the task.
func (a *Authorizer) AsDockerTask(ctx context.Context, node, task string, serve func(context.Context)) {
	ctx, cancel := context.WithCancel(store.WithStaleHandler(ctx, func(store.Stale) {}))
	defer cancel()
	_, after, err := store.ListRaw(ctx, a.Store, v1.ClusterKind.Name)
	if err != nil {
		return
	}
	c, service := a.dockerCaller(ctx, node, task)
	if c.err != nil && !errors.Is(c.err, store.ErrForbidden) || a.isDown(ctx, node) {
		return
	}
	read := []meta.Key{clusterKey, service, {Kind: v1.TaskKind.Name, Name: task}}
	matters := func(change store.Change) bool {
		return slices.Contains(read, change.Key) || change.Key.Kind == v1.ProjectKind.Name
	}
	hasChanged := func() bool {
		now, _ := a.dockerCaller(ctx, node, task)
		return now.Role != c.Role || now.Project != c.Project || now.hidesEnv != c.hidesEnv
	}
	go func() {
		defer cancel()
		for b := range a.Store.Watch(ctx, after) {
			if b.Err != nil || slices.ContainsFunc(b.Changes, matters) && hasChanged() {
				return
			}
		}
	}()
	serve(c.Context(ctx))
}

// isDown reports whether a node has not been heard of since it was taken for down. A proxy that asks just then would
// drop the tasks beside it.
func (a *Authorizer) isDown(ctx context.Context, node string) bool {
	o, _ := store.Find(ctx, a.Store, meta.Key{Kind: v1.NodeKind.Name, Name: node}) // the request then fails, too
	n, ok := o.(*v1.Node)
	return ok && n.Status.State == v1.NodeDown
}

// MaySeeVariables reports whether Docker's API may show the caller the values of variables that its view has. Files have
// passwords there, and programs with a socket face the internet. So a task sees only what the API would show it.
func (c Caller) MaySeeVariables() bool { return !c.hidesEnv }

// mayReadTasks reports whether the cluster's apiAccess lets a service read tasks.
func (a *Authorizer) mayReadTasks(ctx context.Context, service string) bool {
	o, err := a.Store.Get(ctx, clusterKey)
	if err != nil {
		return false
	}
	grant := o.(*v1.Cluster).Spec.APIGrantOf(service)
	return grant != nil && hasKind(slices.Concat(grant.Read, grant.Write), v1.TaskKind.Name)
}

// dockerCaller also returns the key of the task's service, if it has got that far.
func (a *Authorizer) dockerCaller(ctx context.Context, node, task string) (c Caller, service meta.Key) {
	project := ""
	svc, err := serviceOfTask(ctx, a.Store, node, task, "Docker socket", func(t *v1.Task) bool { return t.Spec.DockerSocket != "" })
	if err == nil {
		service = svc.Key()
		project, err = a.dockerProject(ctx, svc)
	}
	if errors.Is(err, store.ErrForbidden) && a.isBeingStopped(ctx, node, task) {
		err = fmt.Errorf("%w: %w", err, store.Unavailablef("it gets no more answers"))
	}
	if err != nil { // a node could name any task, so the refusal counts against the node
		return Caller{Name: "a task on node " + node, isTask: true, err: err}, service
	}
	return Caller{Name: "service/" + service.Name, Role: v1.RoleViewer.LimitedTo(project), Project: project, isTask: true,
		hidesEnv: !a.mayReadTasks(ctx, service.Name)}, service
}

// isBeingStopped reports whether a task on a node is deleted. It may still serve the connections that it has.
func (a *Authorizer) isBeingStopped(ctx context.Context, node, task string) bool {
	o, _ := store.Find(ctx, a.Store, meta.Key{Kind: v1.TaskKind.Name, Name: task}) // it is refused in any case
	t, ok := o.(*v1.Task)
	return ok && t.Spec.Node == node && !t.Metadata.Deleted.IsZero()
}

// dockerProject returns the project that a service sees, or "" if it sees all.
func (a *Authorizer) dockerProject(ctx context.Context, svc *v1.Service) (string, error) {
	o, err := a.Store.Get(ctx, clusterKey)
	if err != nil {
		return "", err
	}
	name := svc.Metadata.Name
	project := cmp.Or(projects.Recorded(svc), projects.Declared(svc), svc.Metadata.Labels[v1.SetLabel])
	switch grant := o.(*v1.Cluster).Spec.DockerGrantOf(name); {
	case grant == nil:
		return "", fmt.Errorf("%w: service/%s has no access to the Docker socket; "+
			"an administrator can grant it: warrenctl cluster set docker-socket=%[2]s", store.ErrForbidden, name)
	case !grant.AllProjects || project == "":
		return project, nil
	}
	if o, err = store.Find(ctx, a.Store, meta.Key{Kind: v1.ProjectKind.Name, Name: project}); err != nil {
		return "", err
	}
	// Without the project's grant, its users can neither change nor enter the service. They may have written it before.
	p, ok := o.(*v1.Project)
	isOpen := ok && slices.Contains(p.Spec.Grants.Allow, v1.GrantDockerSocket)
	if isOpen || svc.Metadata.Annotations[v1.AnnotationLimited] != "" {
		return "", fmt.Errorf("%w: service/%s may not see all projects, since users who are limited to %s control it; "+
			"an administrator can show it that project: warrenctl cluster set docker-socket=%[2]s", store.ErrForbidden, name, project)
	}
	return "", nil
}
