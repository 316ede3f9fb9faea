package containers

import (
	"context"
	"errors"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/internal/delay"
)

func hasShares(t *host.Task) bool {
	return slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Share != nil })
}

func mayNeedLease(t *host.Task) bool {
	return hasShares(t) || slices.ContainsFunc(t.Volumes, func(v host.Volume) bool { return v.Standby.Node != "" })
}

func (w *worker) takeLease() error {
	if !mayNeedLease(w.life.Task) {
		return nil
	}
	return w.awaitStorage(w.h.shares.TakeLease)
}

func (w *worker) mountShares() error {
	w.h.shares.Forget(w.name) // those of the last attempt
	if !hasShares(w.life.Task) {
		return nil
	}
	return w.awaitStorage(w.h.shares.Mount)
}

// awaitStorage makes one try. A manager or a server that boots more slowly than this machine is no failure of the task.
func (w *worker) awaitStorage(try func(context.Context, host.Task) error) error {
	maxPause := 1600 * time.Millisecond // asking a standby is cheap, and a database is waiting
	if hasShares(w.life.Task) {
		maxPause = 30 * time.Second
	}
	return w.untilSuperseded(func(ctx context.Context) error {
		err := try(ctx, *w.life.Task)
		if err == nil || errors.Is(err, errInvalid) {
			return err
		}
		return lifecycle.Wait{Retry: delay.JitteredBackoff(w.life.Tries+1, 200*time.Millisecond, maxPause),
			Phase: host.Pulling, Reason: v1.ReasonUndelivered, Message: "waits for " + err.Error()}
	})
}

func (w *worker) unmountShares() error { return w.h.shares.UnmountExclusive(w.name) }

func (w *worker) endLease() error {
	w.h.shares.Forget(w.name)
	return w.h.shares.EndLease(w.name)
}
