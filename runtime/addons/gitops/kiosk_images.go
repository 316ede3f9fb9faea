package gitops

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// watchImages sends to changed when an import moves a tag that the manifests name, until ctx ends.
func (d Kiosk) watchImages(ctx context.Context, changed chan<- struct{}) {
	listed := false
	check := func() {
		listed = true
		if moved, err := d.Sets.HasMovedImages(ctx, KioskSet); err != nil || moved { // submitting reports the error
			chans.Notify(changed)
		}
	}
	store.Follow(ctx, d.Sets.Store, v1.ImageCopyKind.Name, time.Second, func(_ string, o meta.Object) {
		if listed && o != nil {
			check()
		}
	}, check)
}
