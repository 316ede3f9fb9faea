package containerd

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/distribution/reference"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/registry"
	"warren.io/warren/runtime/host/containerd/sources"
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
		if errors.As(err, new(images.PartialPullError)) && pullReason(err) == "" {
			tries = 1
		}
		message, wait := localPort.ReplaceAllString(err.Error(), "->"), delay.JitteredBackoff(tries, time.Second, 2*time.Minute)
		if closed := (registry.ClosedError{}); errors.As(err, &closed) {
			tries, message, wait = 0, closed.Error(), closed.Wait()
		}
		if moved := (images.MovedTagError{}); errors.As(err, &moved) { // a task that was given its digest gets the new one only if its service says so
			want.ImageDigest, w.rec.digest, w.rec.platforms = given, moved.Now, nil
		}
		failed = true
		w.publishPulling(message, time.Now().Add(wait), pullReason(err))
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

// localPort matches the port of this machine in errors of connections, which is another one each time.
var localPort = regexp.MustCompile(`:\d+->`)

// undeliveredError says that a pull has not begun for lack of a Secret. That says nothing against this node.
type undeliveredError struct{ error }

// Unwrap returns the cause.
func (e undeliveredError) Unwrap() error { return e.error }

// pullReason returns the reason to publish for a failed pull. One that has fetched something has none: it goes on, and with a reason the task would
// move to another node, which begins from nothing, whenever a slow link breaks.
func pullReason(err error) string {
	if errors.As(err, new(registry.ClosedError)) {
		return v1.ReasonPullWindow
	}
	if errors.As(err, new(images.MovedTagError)) {
		return host.ReasonImagePull
	}
	if errors.As(err, new(images.PartialPullError)) || errors.As(err, new(undeliveredError)) {
		return ""
	}
	return host.ReasonImagePull
}

// fetchImage is one try to get the image of a task. If the task has no digest, it decides what the tag means and sets choice. It calls starts
// before it uses the network.
func (w *worker) fetchImage(ctx context.Context, want *host.Task, choice *images.Choice, added <-chan struct{}, starts func(),
	news func(*images.Image),
) (img *images.Image, err error) {
	store, ref := w.h.imageStore, want.Template.Image
	if want.ImageDigest == "" && v1.ImageDigest(ref) == "" {
		creds := func() (registry.TaskCredentials, error) { starts(); return w.h.credentials(*want) }
		*choice, err = store.Choose(ctx, images.TagQuery{Ref: ref, Policy: want.PullPolicy, Last: want.LastDigest, Credentials: creds})
		if err != nil {
			return nil, err
		}
		want.ImageDigest, w.rec.fallback = choice.Digest, localPort.ReplaceAllString(choice.Fallback, "->")
	}
	img, err = store.Find(ctx, ref, want.ImageDigest)
	if errors.Is(err, host.ErrNotFound) {
		starts()
		img, err = w.h.pullImage(ctx, *want, choice.PeersOnly, added, news)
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

// credentials returns the logins that a task has for registries.
func (h *Host) credentials(want host.Task) (creds registry.TaskCredentials, err error) {
	key := sources.SecretKey(want.Template.ImageCredentials)
	if key.Name == "" {
		return creds, nil
	}
	values, err := h.sources.Read(want, key)
	if err != nil {
		return creds, undeliveredError{fmt.Errorf("log in to the registry: %w", err)}
	}
	if creds, err = registry.ReadTaskCredentials(values); err != nil {
		return creds, fmt.Errorf("log in to the registry with %s: %w", key, err)
	}
	return creds, nil
}

// credentialsFor returns the logins of the newest task on this node that names an image and has some.
func (h *Host) credentialsFor(ref string) (registry.TaskCredentials, error) {
	var newest host.Task
	h.mu.Lock()
	for _, w := range h.workers {
		t := w.want
		if t != nil && t.UID > newest.UID && t.Template.ImageCredentials != "" && v1.ImageName(t.Template.Image) == v1.ImageName(ref) {
			newest = *t
		}
	}
	h.mu.Unlock()
	return h.credentials(newest)
}

// ResolveImage implements host.Images.
func (h *Host) ResolveImage(ctx context.Context, ref string) (string, error) {
	creds, err := h.credentialsFor(ref)
	if err != nil {
		return "", err
	}
	return h.imageStore.Resolve(ctx, ref, creds)
}

// FindImage returns nil if the registry has an image. login are the values of a Secret with credentials, or nil.
func (h *Host) FindImage(ctx context.Context, ref string, login v1.Values) (err error) {
	var creds registry.TaskCredentials
	if login != nil {
		if creds, err = registry.ReadTaskCredentials(login); err != nil {
			return err
		}
	}
	_, err = h.imageStore.Resolve(ctx, ref, creds)
	return err
}

// PullImage implements host.Images.
func (h *Host) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	if !r.Registry {
		return h.imageStore.PullImage(ctx, r, progress)
	}
	creds, err := h.credentialsFor(r.Image)
	if err != nil {
		return host.Image{}, err
	}
	if r.Digest == "" {
		return host.Image{}, fmt.Errorf("pull %s: no digest was given", r.Image)
	}
	return h.imageStore.PullTag(ctx, r, creds, progress)
}

// pullImage pulls the image of a task with the credentials that the task has.
func (h *Host) pullImage(ctx context.Context, want host.Task, peersOnly bool, added <-chan struct{}, news func(*images.Image)) (*images.Image, error) {
	if peersOnly || want.PullPolicy == v1.PullNever {
		img, err := h.imageStore.Pull(ctx, want.Template.Image, want.ImageDigest, images.Origin{PeersOnly: true}, added, news)
		if err != nil && want.PullPolicy == v1.PullNever {
			err = fmt.Errorf("%w; the pull policy is %s", err, v1.PullNever)
		}
		return img, err
	}
	creds, err := h.credentials(want)
	if err != nil {
		return nil, err
	}
	key := sources.SecretKey(want.Template.ImageCredentials)
	img, err := h.imageStore.Pull(ctx, want.Template.Image, want.ImageDigest, images.Origin{Credentials: creds}, added, news)
	if err == nil || ctx.Err() != nil || key.Name == "" {
		return img, err
	}
	if ref, invalid := reference.ParseDockerRef(want.Template.Image); invalid == nil && !creds.Has(reference.Domain(ref)) {
		err = fmt.Errorf("%w; %s has no login for %s", err, key, reference.Domain(ref))
	}
	return nil, err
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
