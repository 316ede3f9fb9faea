package admission

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// ErrJobRuns refuses a change that would cut a job short. A set tries it again.
var ErrJobRuns = errors.New("new address ranges restart all tasks")

// checkNewRanges refuses to change the address ranges of the cluster while a job or a migration runs.
func (g Guard) checkNewRanges(ctx context.Context, o meta.Object) error {
	next, ok := o.(*v1.Cluster)
	if !ok {
		return nil
	}
	stored, err := g.Store.Get(ctx, next.Key())
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	was := meta.CloneOf(stored.(*v1.Cluster)).Spec
	was.Default()
	keeps := func(is, was string) bool { return is == "" || is == was }
	if keeps(next.Spec.TaskNetwork, was.TaskNetwork) && keeps(next.Spec.ServiceNetwork, was.ServiceNetwork) {
		return nil
	}
	tasks, _, err := store.ListOf[*v1.Task](ctx, g.Store, v1.TaskKind.Name)
	for _, t := range tasks {
		if !isAtWork(t) {
			continue
		}
		work, end := "job/"+t.Spec.Job, "suspend or delete it"
		if t.Spec.Job == "" {
			work, end = "the migration service/"+t.Spec.Service, "scale it to 0"
		}
		return fmt.Errorf("%s: %w: %w, and would interrupt %s; wait until it has ended, or %s",
			next.Key(), store.ErrInUse, ErrJobRuns, work, end)
	}
	return err
}

// isAtWork reports whether a task has begun work that is meant to end, and nobody has asked it to stop.
func isAtWork(t *v1.Task) bool {
	runs := t.Status.Phase == v1.TaskStarting || t.Status.Phase == v1.TaskRunning
	isWanted := t.Spec.Stop == "" && t.Metadata.Deleted.IsZero()
	return runs && isWanted && (t.Spec.Job != "" || policy.IsMigration(t))
}
