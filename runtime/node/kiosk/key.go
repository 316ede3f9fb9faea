package kiosk

import (
	"context"
	"time"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/sets"
	"warren.io/warren/runtime/sops"
)

// load reads the directory. It waits while the store cannot give the key, since no change of a file or of the Secret would announce the
// end of that.
func (d Directory) load(ctx context.Context, o loader.Options) (*loader.Result, error) {
	for failures := 1; ; failures++ {
		read, err := sops.WithSecret(ctx, d.Sets.Store, d.Decryption, "warren run --manifests-decryption").Load(ctx, o, ".")
		if !sets.IsTemporary(err) || ctx.Err() != nil {
			return read, err
		}
		d.SetHealth(err)
		delay.Sleep(ctx, delay.Backoff(failures, time.Second, 30*time.Second))
	}
}

// watchKey sends to changed when the Secret with the key is created or changed, until ctx ends.
func (d Directory) watchKey(ctx context.Context, changed chan<- struct{}) {
	if d.Decryption == "" {
		return
	}
	sops.WatchSecrets(ctx, d.Sets.Store, func(name string) {
		if name == d.Decryption {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	})
}
