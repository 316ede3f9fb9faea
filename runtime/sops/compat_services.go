package sops

import (
	"cmp"
	"context"
	"errors"

	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/store"
)

// RepeatedIf tells how to recognize files that are read again although nobody has touched them, as at the start of a
// kiosk. These replace no task only because Warren was upgraded.
func (d *Decrypter) RepeatedIf(isRepeated func(*loader.Result) (bool, error)) {
	d.isRepeated = isRepeated
}

// fitServices adapts the services that release 0.2.3 converted differently to the site.
func (d *Decrypter) fitServices(ctx context.Context, r *loader.Result) error {
	if d.connect == nil || !r.HasCorrectedServices() {
		return nil
	}
	uncorrected, err := cmp.Or(d.misread, r).ReloadUncorrected(ctx)
	if err == nil && len(d.files) > 0 {
		_, err = d.replaceTokens(uncorrected)
	}
	if err != nil { // that release cannot have applied these files
		return ctx.Err()
	}
	d.usedCluster = true
	site, err := d.connect()
	if err != nil {
		return err
	}
	isRepeated := false
	if d.isRepeated != nil {
		if isRepeated, err = d.isRepeated(r); err != nil {
			return err
		}
	}
	if err := r.FitTo(ctx, site, uncorrected, isRepeated); !errors.Is(err, store.ErrForbidden) {
		return err
	}
	return nil // whoever may not read the site cannot apply to it either, and is told so then
}
