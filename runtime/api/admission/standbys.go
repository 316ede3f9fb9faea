package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// checkNewStandbys denies a commit that takes the votes of managers without which the cluster could not go on.
func (g Guard) checkNewStandbys(ctx context.Context, ops []store.Op) error {
	written, hasStandby := map[string]v1.NodeSpec{}, false
	for _, op := range ops {
		if n, ok := op.Object.(*v1.Node); ok && op.Verb == store.Put {
			written[op.Key.Name] = n.Spec
			hasStandby = hasStandby || n.Spec.ManagerMode == v1.ManagerStandby
		}
	}
	if !hasStandby {
		return nil
	}
	all, _, err := store.ListOf[*v1.Node](ctx, g.Store, v1.NodeKind.Name)
	if err != nil {
		return err
	}
	var leaving []string
	hasLeader := false
	for _, n := range all {
		name, was := n.Metadata.Name, n.Spec
		mode := cmp.Or(written[name].ManagerMode, was.ManagerMode, v1.ManagerFull)
		switch {
		case !g.IsManager(name), cmp.Or(written[name].Role, was.Role) == v1.RoleWorker:
		case mode == v1.ManagerFull:
			hasLeader = true
		case mode == v1.ManagerStandby && was.ManagerMode != mode:
			leaving = append(leaving, name)
		}
	}
	for _, name := range slices.Sorted(slices.Values(leaving)) {
		if !hasLeader {
			return fmt.Errorf("node %s: %w: a standby needs another manager that votes and is no witness",
				name, store.ErrForbidden)
		}
		if err := g.CheckRemove(ctx, name); err != nil && !errors.Is(err, store.ErrNotFound) {
			return fmt.Errorf("node %s: %w: %w", name, store.ErrForbidden, err)
		}
	}
	return nil
}
