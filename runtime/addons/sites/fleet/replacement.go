package fleet

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/restore"
)

// PlanReplacement returns the plan that a blank box will make for an approval, at a relay with a fingerprint. It
// contacts only the target, since the addresses of the site's nodes mean nothing at head office.
func PlanReplacement(ctx context.Context, a Approval, fingerprint string) (*restore.RecoveryPlan, error) {
	from := a.Restore
	t, err := restore.OpenFromAfar(from.From, from.Credentials, from.PassphraseTexts())
	if err != nil {
		return nil, restore.Unread(err)
	}
	defer t.Close()
	p, err := restore.PlanRecovery(ctx, t, from.From, from.Options(), true)
	if err == nil {
		err = restore.CheckSite(p.Objects, a.Site, fingerprint, from.Site != "")
	}
	if err != nil {
		return nil, err
	}
	if startsLocked(p.Objects) && from.UnlockKey == "" {
		return nil, errors.New("the managers of this site start locked, so its successor needs the unlock key")
	}
	blank := restore.Machine{Node: p.State.Node, HasData: func(string) bool { return false }}
	return p, p.Review(ctx, blank, func(context.Context, string) bool { return false })
}

func startsLocked(objects []meta.Object) bool {
	return slices.ContainsFunc(objects, func(o meta.Object) bool {
		a, ok := o.(*v1.Authority)
		return ok && a.Spec.Autolock
	})
}
