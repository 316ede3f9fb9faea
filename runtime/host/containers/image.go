package containers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/readiness"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/internal/delay"
)

// acquireImage gets the image, and completes the record from it.
func (w *worker) acquireImage() error {
	r := w.life
	err := w.untilSuperseded(func(ctx context.Context) (err error) {
		if err := w.ensureArchiveImages(ctx); err != nil {
			return err
		}
		w.image, err = w.ensureImage(images.WithPlatform(ctx, r.Task.Template.Platform), *r.Task)
		return err
	})
	if other, ok := errors.AsType[*images.PlatformError](err); ok {
		r.Platforms, r.Digest = other.Platforms, other.Digest
		return lifecycle.Failure{Phase: host.Rejected, Reason: host.ReasonPlatformMismatch, Message: err.Error()}
	}
	if err != nil {
		return err
	}
	r.Digest, r.Platforms = w.image.Digest, w.image.Platforms
	r.Unmounted = r.Task.Template.Unmounted(meta.SortedKeys(w.image.Config.Volumes))
	r.ExposedPorts = exposedPorts(w.image.Config.ExposedPorts)
	var errs [3]error
	r.Startup, errs[0] = readiness.ResolveProbe(r.Startup, w.image.Healthcheck, 5*time.Minute)
	r.Readiness, errs[1] = readiness.ResolveProbe(r.Readiness, w.image.Healthcheck, 0)
	if own := r.Task.Template.Readiness; own == nil || own.Image && r.Task.Healthcheck != nil {
		r.Readiness = readiness.ProbeOfImage(r.Task.Healthcheck, w.image.Healthcheck)
	}
	r.Liveness, errs[2] = readiness.ResolveProbe(r.Liveness, w.image.Healthcheck, 0)
	return cmp.Or(errs[:]...)
}

// ensureArchiveImages gets the images that the task mounts. No registry has them.
func (w *worker) ensureArchiveImages(ctx context.Context) error {
	for _, ref := range w.life.Task.Template.ArchiveImages() {
		want := *w.life.Task
		want.Template.Image, want.ImageDigest, want.PullPolicy = ref, "", v1.PullNever
		if _, err := w.ensureImage(ctx, want); err != nil {
			return err
		}
	}
	return nil
}

// publishPulling reports a pull. failure is that of the last try, or nil.
func (w *worker) publishPulling(message string, retry time.Time, failure error) {
	wait := lifecycle.Wait{Phase: host.Pulling, Message: message, RetryAt: retry}
	if failure != nil {
		wait.Reason = pullReason(failure)
	}
	w.life.Report(wait)
	state := w.life.State()
	if lack, ok := errors.AsType[*images.RoomError](failure); ok {
		state.RoomNeeded = lack.Total()
	}
	w.publish(state)
}

// ensureImage finds the task's image here or pulls it, until ctx ends or it turns out that the image can never run here.
func (w *worker) ensureImage(ctx context.Context, want host.Task) (*images.Image, error) {
	// A failure stays published until the registry answers: each change is written to the store of a cluster that is idle.
	given := want.ImageDigest
	begins, failed := func() { w.publishPulling("pulling "+want.Template.Image, time.Time{}, nil) }, false
	news := func(known *images.Image) {
		if known != nil && want.Template.Image == w.life.Task.Template.Image { // all further tries are for the same image, whatever its tag means then, since other tasks use it now
			want.ImageDigest, w.life.Digest, w.life.Platforms = known.Digest, known.Digest, known.Platforms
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
		isFinal := errors.As(err, new(*images.PlatformError)) || errors.Is(err, errInvalid)
		if err == nil || isFinal || ctx.Err() != nil {
			return img, err
		}
		if known, ok := errors.AsType[*images.RetryError](err); ok && known.Override(want.Origin.Template, !failed) {
			continue
		}
		choice.PeersOnly = false // the other node may be gone
		if errors.As(err, new(images.PartialPullError)) && pullReason(err) == "" {
			tries = 1
		}
		message, wait := stablePullError(err.Error()), delay.JitteredBackoff(tries, time.Second, 2*time.Minute)
		if closed := (registry.ClosedError{}); errors.As(err, &closed) {
			tries, message, wait = 0, closed.Error(), closed.Wait()
		}
		if moved := (images.MovedTagError{}); errors.As(err, &moved) { // a task that was given its digest gets the new one only if its service says so
			want.ImageDigest, w.life.Digest, w.life.Platforms = given, moved.Now, nil
		}
		failed = true
		w.publishPulling(message, time.Now().Add(wait), err)
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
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
		want.ImageDigest, w.life.Fallback = choice.Digest, stablePullError(choice.Fallback)
	}
	img, err = store.Find(ctx, ref, want.ImageDigest)
	if errors.Is(err, host.ErrNotFound) {
		starts()
		img, err = w.h.puller.Pull(ctx, *want, choice.PeersOnly, added, news)
	}
	switch {
	case !choice.Current:
	case err != nil: // a task on a node that reaches the registry can fetch it for this one
		w.life.Digest = choice.Digest
	default:
		if err := store.MoveTag(ctx, ref, img); err != nil { // tasks go by the digest
			w.h.cfg.Log.Error(err, "cannot move the tag of an image", "image", ref)
		}
	}
	return img, err
}

var exposedPortForm = meta.Pattern(`^[0-9]{1,5}(/(tcp|udp))?$`)

// exposedPorts returns the lowest of the ports that an image declares. They go into the status of each task.
func exposedPorts(declared map[string]struct{}) []string {
	const most = 16
	ports := slices.DeleteFunc(meta.SortedKeys(declared), func(p string) bool { return !exposedPortForm().MatchString(p) })
	if len(ports) == 0 {
		return nil // as it is read back after a restart
	}
	slices.SortStableFunc(ports, func(a, b string) int { return len(a) - len(b) })
	return ports[:min(len(ports), most)]
}
