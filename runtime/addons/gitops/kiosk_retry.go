package gitops

import (
	"context"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/store"
)

// watchKey sends to changed when the Secret with the key is created or changed, until ctx ends.
func (d Kiosk) watchKey(ctx context.Context, changed chan<- struct{}) {
	if d.Decryption == "" {
		return
	}
	sops.WatchSecrets(ctx, d.Sets.Store, func(name string) {
		if name == d.Decryption {
			chans.Notify(changed)
		}
	})
}

// awaitRemedy sends to changed when something happens after a revision of the store that may end a refusal, or change its reasons: an
// object is deleted, a volume is created, or a permission granted. If the watch fails, the directory is still tried again within a minute.
func (d Kiosk) awaitRemedy(ctx context.Context, after store.Revision, changed chan<- struct{}) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for b := range d.Sets.Store.Watch(ctx, after) {
		if slices.ContainsFunc(b.Changes, isRemedy) {
			chans.Notify(changed)
			return
		}
	}
}

func isRemedy(c store.Change) bool {
	switch c.Key.Kind {
	case v1.TaskKind.Name, v1.EventKind.Name:
		return false
	case v1.VolumeKind.Name, v1.ClusterKind.Name:
		return true
	}
	return c.Object == nil
}
