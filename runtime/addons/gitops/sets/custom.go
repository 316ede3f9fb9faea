package sets

import (
	"context"
	"slices"

	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
)

// dropMisfits leaves out the custom objects whose earlier spec is no longer valid, because somebody has changed or
// deleted their definition since. They must not keep the services of a set from going back.
func (s Store) dropMisfits(ctx context.Context, plan *manifest.Plan) error {
	var writes []store.Op
	for _, step := range plan.Steps {
		writes = append(writes, store.Op{Key: step.Key, Object: step.To})
	}
	checker := customkinds.NewStoreChecker(ctx, s.Store, writes)
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return len(checker.Check(step.From, step.To)) > 0 })
	return checker.Err()
}
