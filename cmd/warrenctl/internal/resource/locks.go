package resource

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
)

// TasksIfReadable returns all tasks, or none if they cannot be read: a change does not fail for want of a warning.
func TasksIfReadable(ctx context.Context, s *client.Store) []*v1.Task {
	all, _, _ := s.Only(v1.TaskKind.Name).List(ctx)
	return Sorted[*v1.Task](v1.TaskKind, all)
}

// IgnoredLocks returns a warning for each task with an update lock that the deletion of some objects stops. The tasks
// have to be from before the deletion.
func IgnoredLocks(deleted []meta.Key, tasks []*v1.Task) (warnings []manifest.Finding) {
	withLock := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool { return t.Spec.UpdateLock == nil })
	gate := policy.Gate{Clients: func(string) []*v1.Task { return withLock }}
	named := map[*v1.Task]bool{}
	for _, t := range tasks {
		service := v1.WorkloadOf(t)
		if !isService(service) || !slices.Contains(deleted, service) {
			continue
		}
		for _, locker := range gate.Lockers(t) {
			if !named[locker] {
				named[locker] = true
				warnings = append(warnings, manifest.Finding{Object: service, Message: fmt.Sprintf(
					"deleting %s stops task %s%s without waiting for its update lock", ctl.RefName(service.Kind, service.Name),
					locker.Metadata.Name, ctl.When(locker != t, ", which shares its namespaces,"))})
			}
		}
	}
	return warnings
}

func isService(key meta.Key) bool { return key.Kind == v1.ServiceKind.Name }
