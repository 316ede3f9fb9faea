package sets

import (
	"context"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// checkLockOut refuses a plan that leaves a site behind a relay without an administrator who logs in through it.
// It lets one key replace another, since the old one may have been stolen.
func (s Store) checkLockOut(ctx context.Context, set string, plan manifest.Plan) error {
	lost := map[string]bool{}
	for _, step := range plan.Steps {
		to, _ := step.To.(*v1.User)
		from, _ := step.From.(*v1.User)
		hadKey := from != nil && from.Spec.Key != "" // a key stays if it is left out
		if to != nil && to.Spec.Role == v1.RoleAdmin && (hadKey || to.Spec.Key != "") {
			return nil
		}
		changes := step.Action == manifest.Configured || step.Action == manifest.Deleted
		if changes && isRemoteAdmin(step.From) {
			lost[step.Key.Name] = true
		}
	}
	if len(lost) == 0 {
		return nil
	}
	all, err := manifest.ListKinds(ctx, s.Store, v1.UserKind.Name, v1.RelayKind.Name)
	relayed := false
	for _, o := range all {
		if isRemoteAdmin(o) && !lost[o.Key().Name] {
			return nil
		}
		relayed = relayed || o.Key().Kind == v1.RelayKind.Name
	}
	if !relayed {
		return err
	}
	how := "first give another user that role: warrenctl site grant"
	if name, ok := strings.CutPrefix(set, v1.GitSetPrefix); ok {
		how += "; if you mean it: warrenctl gitops sync " + name + " --force"
	}
	return fmt.Errorf("this would take the role admin from %s, and leave no administrator who logs in through the relay\n%s",
		strings.Join(meta.SortedKeys(lost), " and "), how)
}

func isRemoteAdmin(o meta.Object) bool {
	u, ok := o.(*v1.User)
	return ok && u.Spec.Role == v1.RoleAdmin && u.Spec.Key != ""
}
