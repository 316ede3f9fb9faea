package resource

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
)

// Life has what decides whether the tasks of services can be stopped and started in place.
type Life struct {
	objects []meta.Object
	tasks   map[string][]*v1.Task // by service
}

// ReadLife reads the services, tasks and nodes.
func ReadLife(ctx context.Context, s *client.Store) (*Life, error) {
	all, _, err := s.Only(v1.ServiceKind.Name, v1.TaskKind.Name, v1.NodeKind.Name).List(ctx)
	l := &Life{objects: all, tasks: map[string][]*v1.Task{}}
	for _, t := range All[*v1.Task](all) {
		if t.Spec.Node != "" && t.Metadata.Deleted.IsZero() {
			l.tasks[t.Spec.Service] = append(l.tasks[t.Spec.Service], t)
		}
	}
	return l, err
}

// Tasks returns those of a service that have a node, and are not deleted.
func (l *Life) Tasks(service meta.Key) []*v1.Task { return l.tasks[service.Name] }

// Startable returns those of some services that are stopped, or have a task that has ended.
func (l *Life) Startable(services []meta.Key) []meta.Key {
	hasEnded := func(t *v1.Task) bool { return t.Status.Phase.Terminal() }
	return slices.DeleteFunc(slices.Clone(services), func(key meta.Key) bool {
		return !v1.IsStopped(Find[*v1.Service](l.objects, key.Name)) && !slices.ContainsFunc(l.Tasks(key), hasEnded)
	})
}

// WhyNoRequests names a manager, or a node with a task of some services, that would ignore their requests, or returns "".
func (l *Life) WhyNoRequests(services []meta.Key) string {
	for _, key := range services {
		for _, n := range All[*v1.Node](l.objects) {
			isThere := func(t *v1.Task) bool { return t.Spec.Node == n.Metadata.Name }
			isInvolved := n.Status.Role == v1.RoleManager || slices.ContainsFunc(l.Tasks(key), isThere)
			if isInvolved && v1.Lacks(n, v1.FeatureRunRequests) {
				return "node " + n.Metadata.Name + " " + v1.ExplainUnsupported(n, "how to stop and start tasks in place")
			}
		}
	}
	return ""
}
