package access

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// roleService is the role of a call through the API socket of a task. It has no rights but those of a grant.
const roleService v1.Role = "service"

var clusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// serviceIdentity is a task that acts for its service.
type serviceIdentity struct {
	node, task string
	grant      v1.APIGrant
}

// TaskCaller returns the caller behind the API socket of a task. The node has been authenticated, and names the task.
func (a *Authorizer) TaskCaller(ctx context.Context, node, task string) Caller {
	grant, err := grantOf(ctx, a.Store, node, task)
	if err != nil { // a node could name any task, so the refusal counts against the node
		return Caller{Name: "a task on node " + node, isTask: true, err: err}
	}
	return Caller{Name: "service/" + grant.Service, Role: roleService, isTask: true, service: &serviceIdentity{node, task, *grant}}
}

// IsService reports whether the caller is a task that acts for its service.
func (c Caller) IsService() bool { return c.service != nil }

// serviceOfTask returns the service for which a task on a node may use a socket now, or why there is none.
func serviceOfTask(ctx context.Context, s store.Store, node, task, socket string, hasSocket func(*v1.Task) bool) (*v1.Service, error) {
	o, err := store.Find(ctx, s, meta.Key{Kind: v1.TaskKind.Name, Name: task})
	if err != nil {
		return nil, err
	}
	// A deleted task stays until its node has stopped it, which a stolen node never does.
	t, ok := o.(*v1.Task)
	isRunning := ok && t.Metadata.Deleted.IsZero() && !t.Status.Phase.Terminal()
	if !isRunning || t.Spec.Node != node || !hasSocket(t) {
		return nil, fmt.Errorf("%w: task %q on node %s is being stopped, or has no %s", store.ErrForbidden, task, node, socket)
	}

	name := t.Spec.Service
	if o, err = store.Find(ctx, s, meta.Key{Kind: v1.ServiceKind.Name, Name: name}); err != nil {
		return nil, err
	}
	if o == nil || meta.OwnerOf(o) != t.Metadata.Owner || !o.Meta().Deleted.IsZero() {
		return nil, fmt.Errorf("%w: service/%s was deleted", store.ErrForbidden, name)
	}
	return o.(*v1.Service), nil
}

// grantOf returns what a task on a node may do now, or why that is nothing.
func grantOf(ctx context.Context, s store.Store, node, task string) (*v1.APIGrant, error) {
	svc, err := serviceOfTask(ctx, s, node, task, "API socket", func(t *v1.Task) bool { return t.Spec.APISocket })
	if err != nil {
		return nil, err
	}
	o, err := s.Get(ctx, clusterKey)
	if err != nil {
		return nil, err
	}
	name := svc.Metadata.Name
	grant := o.(*v1.Cluster).Spec.APIGrantOf(name)
	if grant == nil {
		return nil, fmt.Errorf("%w: service/%s has no access to the API\n"+
			"try: ask an administrator for warrenctl cluster set api-read=%[2]s:KIND", store.ErrForbidden, name)
	}
	return grant, nil
}

// dependsOn reports whether a change can end the identity or alter its grant.
func (id *serviceIdentity) dependsOn(c store.Change) bool {
	task := meta.Key{Kind: v1.TaskKind.Name, Name: id.task}
	service := meta.Key{Kind: v1.ServiceKind.Name, Name: id.grant.Service}
	return c.Key == task || c.Key == service || c.Key == clusterKey
}
