package sets

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/store"
)

// How long a revision that removes a controller waits for it to clean up. Something is broken during a rollback, and
// it may be that controller.
const (
	cleanupTime           = 2 * time.Minute
	cleanupTimeOfRollback = 15 * time.Second
)

// cleanupError is the temporary result of a job that waits for a controller.
type cleanupError struct{ object string }

func (e cleanupError) Error() string {
	return fmt.Sprintf("waits for the controller to clean up after %s, before it is removed", e.object)
}

func (cleanupError) Unwrap() error { return manifest.ErrDeleting }

// cleanUp deletes custom objects ahead of their controller, and fails while the rest of the plan has to wait for them.
func (s Store) cleanUp(ctx context.Context, j sets.Job, plan manifest.Plan, guard store.Op) error {
	awaited, err := plan.StartCleanup(ctx, s.Admit(withOps{Store: s.Store, ops: []store.Op{guard}}))
	if err != nil {
		return err
	}
	limit := cleanupTime
	if j.Back {
		limit = cleanupTimeOfRollback
	}
	for _, o := range awaited {
		// An object without that time has been deleted just now. Abs is for a clock that was set back.
		if deleted := o.Meta().Deleted; deleted.IsZero() || s.Now().Sub(deleted).Abs() < limit {
			return cleanupError{undo.Ref(o.Key())}
		}
	}
	return nil
}
