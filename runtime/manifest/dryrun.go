package manifest

import (
	"context"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// DryRun is Apply for a store whose commits change nothing. So it waits for no cleanup, but like Apply it compares again
// if a controller has written an object meanwhile.
func DryRun(ctx context.Context, to store.Store, objects []meta.Object, o Options) (Plan, error) {
	plan, err := Compare(ctx, to, objects, o)
	if err != nil {
		return plan, err
	}
	return plan.commitOrRepeat(ctx, to, objects, o)
}
