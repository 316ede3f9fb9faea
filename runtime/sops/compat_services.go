package sops

import (
	"cmp"
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/store"
)

// KeepSubmitted is for files that are read again unasked, as at the start of a kiosk, and must replace no task only
// because Warren was upgraded. submitted returns the objects that they gave before, or nil if one was saved since.
func (d *Decrypter) KeepSubmitted(submitted func(*loader.Result) ([]meta.Object, error)) {
	d.submitted = submitted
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
	var submitted []meta.Object
	if d.submitted != nil {
		if submitted, err = d.submitted(r); err != nil {
			return err
		}
	}
	if err := r.FitTo(ctx, site, uncorrected, submitted); !errors.Is(err, store.ErrForbidden) {
		return err
	}
	return nil // whoever may not read the site cannot apply to it either, and is told so then
}
