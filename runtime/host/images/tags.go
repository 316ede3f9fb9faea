package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
)

// resolveTimeout is how long a task whose image is in the cluster waits for a registry.
const resolveTimeout = 10 * time.Second

// TagQuery asks what a tag means for a task that was given no digest.
type TagQuery struct {
	Ref    string
	Policy v1.PullPolicy
	Last   string // what it meant last in the cluster, or ""
	// Credentials is called only if the registry is asked.
	Credentials func() (registry.TaskCredentials, error)
}

// Choice is the answer to a TagQuery. The zero value stands for whatever has the tag here, or else in the registry.
type Choice struct {
	Digest    string // to find or pull
	PeersOnly bool   // the registry is not to be asked
	Current   bool   // a registry has said that the tag means Digest
	Fallback  string // why no registry has decided, if one should have
}

// Choose decides what a tag means: an image that was pushed or imported here, else what the registry says, else what the cluster has.
func (s *Store) Choose(ctx context.Context, q TagQuery) (Choice, error) {
	name, err := ociarchive.FullName(q.Ref, "")
	if err != nil {
		return Choice{}, err
	}
	if img, err := s.client.ImageService().Get(ctx, name); err == nil && s.imported(ctx, img) {
		return Choice{}, nil
	}
	cached, ok := s.cached(ctx, name, q.Last)
	if !ok || q.Policy.PrefersCache() {
		return cached, nil
	}
	creds, err := q.Credentials()
	if err != nil {
		return Choice{}, err
	}
	limited, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	digest, err := s.Resolve(limited, name, creds)
	if err != nil && limited.Err() != nil {
		err = fmt.Errorf("%w within %s", registry.ErrNoAnswer, resolveTimeout)
	}
	if err != nil && !errors.As(err, new(registry.ClosedError)) {
		digest = s.cfg.Registry.ResolveElsewhere(ctx, name)
	}
	if digest != "" {
		return Choice{Digest: digest, Current: true}, nil
	}
	cached.Fallback = fmt.Sprintf("image %s is taken from the cache, and may be out of date: %v", q.Ref, err)
	return cached, ctx.Err()
}

// cached returns what the cluster has for a tag. A digest that it has run goes before the tag, which is not moved on every node.
func (s *Store) cached(ctx context.Context, name, last string) (_ Choice, ok bool) {
	onPeers := func(pinned string) bool {
		ref, err := ociarchive.FullName(name, pinned)
		if err == nil {
			_, _, err = s.cfg.Registry.PeerResolver().Resolve(ctx, ref)
		}
		return err == nil
	}
	here := func(pinned string) bool { _, err := s.Find(ctx, name, pinned); return err == nil }
	switch {
	case last != "" && (here(last) || onPeers(last)):
		return Choice{Digest: last}, true
	case here(""):
		return Choice{}, true
	case onPeers(""):
		return Choice{PeersOnly: true}, true
	}
	return Choice{}, false
}

// Resolve returns what a tag means in its registry now.
func (s *Store) Resolve(ctx context.Context, ref string, creds registry.TaskCredentials) (string, error) {
	name, err := ociarchive.FullName(ref, "")
	if err != nil {
		return "", err
	}
	return s.cfg.Registry.Resolve(ctx, name, creds)
}

// MoveTag makes a tag mean on this node what it means in the registry. The image that had it stays while it is needed, and one that was
// imported meanwhile keeps it.
func (s *Store) MoveTag(ctx context.Context, ref string, to *Image) error {
	name, err := ociarchive.FullName(ref, "")
	if err != nil {
		return err
	}
	stays := func(old images.Image, err error) bool {
		return err == nil && (old.Target.Digest.String() == to.Digest || s.imported(ctx, old))
	}
	if stays(s.client.ImageService().Get(ctx, name)) { // the usual case needs no lock
		return nil
	}
	defer s.beginNaming(ctx)()
	s.naming.Lock()
	defer s.naming.Unlock()
	old, err := s.client.ImageService().Get(ctx, name)
	if stays(old, err) {
		return nil
	}
	wasRequested := !errdefs.IsNotFound(err) && !isCached(old)
	if err := s.retainUsed(ctx, name, to.Digest); err != nil {
		return err
	}
	img, err := s.client.ImageService().Get(ctx, to.Name)
	if err != nil {
		return err
	}
	source := host.FromRegistry
	if img.Labels[labelSource] == host.FromNode {
		source = host.FromNode
	}
	moved := images.Image{Name: name, Target: img.Target, Labels: usedNow(map[string]string{labelSource: source})}
	if isCached(img) && !wasRequested {
		moved.Labels[labelCached] = "true"
	}
	_, err = s.putLocked(ctx, moved)
	if err == nil && v1.ImageDigest(img.Name) != "" && img.Labels[labelPinned] == "" && !s.imported(ctx, img) {
		// The name by which it was pulled goes like any second name.
		err = s.setLabels(ctx, img.Name, map[string]string{labelRetained: "true"})
	}
	return err
}

// PullTag fetches an image that the registry has named, from other nodes or from there, and gives it the tag.
func (s *Store) PullTag(ctx context.Context, r host.PullRequest, creds registry.TaskCredentials, progress func(host.Pull) error) (host.Image, error) {
	ctx = s.scoped(ctx)
	name, ref, err := namesToPull(r)
	if err != nil {
		return host.Image{}, err
	}
	if old, err := s.client.ImageService().Get(ctx, name); err == nil && s.imported(ctx, old) {
		return host.Image{}, fmt.Errorf("pull %s: %w", r.Image, host.ErrImported)
	}
	s.admission.ledger.Forget(name)
	img, err := s.Find(ctx, name, r.Digest)
	if err != nil || !s.complete(ctx, img) {
		err = s.withProgress(ctx, ref, progress, func(ctx context.Context) (err error) {
			img, err = s.pulls.pull(ctx, name, r.Digest, source{creds: creds}, func(*Image) {})
			return err
		})
		if err == nil {
			err = progress(img.pull) // samples miss the totals
		}
	}
	if err == nil {
		err = s.MoveTag(ctx, name, img)
	}
	if err != nil {
		return host.Image{}, err
	}
	defer s.announce() // once it counts as requested
	named, err := s.client.ImageService().Get(ctx, name)
	if err != nil || named.Target.Digest.String() != img.Digest {
		return host.Image{}, fmt.Errorf("pull %s: %w", r.Image, cmp.Or(err, host.ErrImported))
	}
	return s.requested(ctx, named)
}

func (s *Store) complete(ctx context.Context, img *Image) bool {
	stored, err := s.client.ImageService().Get(ctx, img.Name)
	return err == nil && s.status(ctx, stored.Target) == ""
}

// withProgress runs a pull, and meanwhile calls progress with its state. An error of progress ends it.
func (s *Store) withProgress(ctx context.Context, ref string, progress func(host.Pull) error, pull func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		cancel(s.WatchPulls(ctx, func(all []host.Pull) error {
			if i := slices.IndexFunc(all, func(p host.Pull) bool { return p.Name == ref }); i >= 0 {
				return progress(all[i])
			}
			return nil
		}))
	}()
	err := pull(ctx)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	cancel(nil)
	<-watched // progress is not called after the return
	return err
}
