package resource

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
)

// TasksIfReadable returns all tasks, or none if they cannot be read: a change does not fail for want of a warning.
func TasksIfReadable(ctx context.Context, s *client.Store) []*v1.Task {
	all, _, _ := s.Only(v1.TaskKind.Name).List(ctx)
	return Sorted[*v1.Task](v1.TaskKind, all)
}

func isService(key meta.Key) bool { return key.Kind == v1.ServiceKind.Name }
