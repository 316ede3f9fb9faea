package containerd

import (
	"context"
	"errors"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/pulls"
	"warren.io/warren/runtime/host/containerd/registry"
	"warren.io/warren/runtime/internal/delay"
)

// ensureImage finds the task's image here or pulls it, however long that takes. It returns nil if the desired state has changed, or the image was
// rejected.
func (w *worker) ensureImage(want host.Task) *images.Image {
	ctx, done := w.interruptible(want)
	if ctx == nil {
		return nil
	}
	defer done()
	// A failure stays published until the registry answers: each change is written to the store of a cluster that is idle.
	given := want.ImageDigest
	begins, failed := func() { w.publishPulling("pulling "+want.Template.Image, time.Time{}, "") }, false
	news := func(known *images.Image) {
		if known != nil { // all further tries are for the same image, whatever its tag means then, since other tasks use it now
			want.ImageDigest, w.rec.digest, w.rec.platforms = known.Digest, known.Digest, known.Platforms
		}
		begins()
	}
	var choice images.Choice
	for tries := 1; ; tries++ {
		added, pulled := w.h.imageStore.Added(), w.h.imageStore.Pulled()
		starts := begins
		if failed {
			starts = func() {}
		}
		img, err := w.fetchImage(ctx, &want, &choice, added, starts, news)
		if err == nil {
			return img
		}
		if ctx.Err() != nil || w.rejectImage(err) {
			return nil
		}
		choice.PeersOnly = false // the other node may be gone
		if errors.As(err, new(images.PartialPullError)) && pulls.Reason(err) == "" {
			tries = 1
		}
		message, wait := pulls.Stable(err.Error()), delay.JitteredBackoff(tries, time.Second, 2*time.Minute)
		if closed := (registry.ClosedError{}); errors.As(err, &closed) {
			tries, message, wait = 0, closed.Error(), closed.Wait()
		}
		if moved := (images.MovedTagError{}); errors.As(err, &moved) { // a task that was given its digest gets the new one only if its service says so
			want.ImageDigest, w.rec.digest, w.rec.platforms = given, moved.Now, nil
		}
		failed = true
		w.publishPulling(message, time.Now().Add(wait), pulls.Reason(err))
		select {
		case <-ctx.Done():
			return nil
		case <-added:
			tries = 0
		case <-pulled: // or the task would be moved for lack of an image that its node has
		case <-time.After(wait):
		}
	}
}

// fetchImage is one try to get the image of a task. If the task has no digest, it decides what the tag means and sets choice. It calls starts
// before it uses the network.
func (w *worker) fetchImage(ctx context.Context, want *host.Task, choice *images.Choice, added <-chan struct{}, starts func(),
	news func(*images.Image),
) (img *images.Image, err error) {
	store, ref := w.h.imageStore, want.Template.Image
	if want.ImageDigest == "" && v1.ImageDigest(ref) == "" {
		creds := func() (registry.TaskCredentials, error) { starts(); return w.h.puller.Credentials(*want) }
		*choice, err = store.Choose(ctx, images.TagQuery{Ref: ref, Policy: want.PullPolicy, Last: want.LastDigest, Credentials: creds})
		if err != nil {
			return nil, err
		}
		want.ImageDigest, w.rec.fallback = choice.Digest, pulls.Stable(choice.Fallback)
	}
	img, err = store.Find(ctx, ref, want.ImageDigest)
	if errors.Is(err, host.ErrNotFound) {
		starts()
		img, err = w.h.puller.Pull(ctx, *want, choice.PeersOnly, added, news)
	}
	switch {
	case !choice.Current:
	case err != nil: // a task on a node that reaches the registry can fetch it for this one
		w.rec.digest = choice.Digest
	default:
		if err := store.MoveTag(ctx, ref, img); err != nil { // tasks go by the digest
			w.h.cfg.Log.Error(err, "cannot move the tag of an image", "image", ref)
		}
	}
	return img, err
}

// rejectImage rejects the task if the error says that its image can never run here.
func (w *worker) rejectImage(err error) bool {
	var other *images.PlatformError
	switch {
	case errors.As(err, &other):
		w.rec.platforms, w.rec.digest, w.rec.reason = other.Platforms, other.Digest, host.ReasonPlatformMismatch
	case errors.Is(err, errInvalid):
		w.rec.reason = host.ReasonInvalidSpec
	default:
		return false
	}
	w.rec.result, w.rec.message = host.Rejected, err.Error()
	w.measureStart("rejected", 0)
	w.unstarted = false
	w.publish(w.rec.state(w.name, host.Rejected))
	return true
}
