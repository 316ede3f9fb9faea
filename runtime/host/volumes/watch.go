package volumes

import (
	"context"
	"os"
	"time"

	"warren.io/warren/runtime/internal/idle"
)

// watchInterval is how soon the loss of data is noticed. A running task does not notice it, and volumes are reconciled once a minute.
const watchInterval = 3 * time.Second

// Watch reports a change when the data of a volume disappears or is damaged, or its baselines have to go, until the context ends.
func (k *Store) Watch(ctx context.Context) {
	var nextLook time.Time
	for idle.Wait(ctx, watchInterval) {
		k.noticeLoss()
		if began := time.Now(); began.After(nextLook) {
			k.noticeDamage()
			nextLook = time.Now().Add(min(damageShare*time.Since(began), time.Minute))
		}
	}
}

// damageShare is the part of the time that goes to looks for damage. A pool may have thousands of groups to ask.
const damageShare = 300

func (k *Store) noticeDamage() {
	for _, id := range *k.present.Load() {
		k.damage.look(id)
	}
}

func (k *Store) noticeLoss() {
	for _, id := range *k.present.Load() {
		if _, err := os.Stat(k.env.path(id)); err != nil || k.baselines.haveToGo(id) {
			k.Notify()
			return
		}
	}
}
