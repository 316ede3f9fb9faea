package images

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/standin"
)

// pushes takes images from clients of registries. What belongs to no image yet is held by a lease for each repository, like the content of an
// unfinished pull, and expires in the same way.
type pushes struct {
	*Store

	mu      sync.Mutex
	current map[string]*push   // by repository
	uploads map[string]*upload // by ref; those that were used a short time ago
}

// push is what clients are doing in a repository.
type push struct {
	requests int             // until pushPause after their end
	tidied   time.Time       // when the lease was last looked through
	named    map[string]bool // what the lease holds of images that have got their names; others may have these by now
}

// pushPause is how long a client may take from one request to the next. Until then a push goes on.
const pushPause = time.Minute

// pushPrefix, before the name of a repository, names the lease.
const pushPrefix = "push of "

// NewRegistry returns how clients of registries push and pull the images of a Store.
func NewRegistry(s *Store) host.ImageRegistry { return s.pushes }

// hold returns a context in which all new content belongs to a push, and what to call at the end of the request.
func (p *pushes) hold(ctx context.Context, repository string) (context.Context, func(), error) {
	ctx, name := p.scoped(ctx), pushPrefix+repository
	p.mu.Lock()
	defer p.mu.Unlock()
	held, err := p.pulls.partials.hold(ctx, name)
	if err != nil {
		return nil, nil, fmt.Errorf("push to %s: %w", repository, err)
	}
	c := p.current[repository]
	if c == nil {
		c = &push{tidied: time.Now(), named: map[string]bool{}}
		p.current[repository] = c
	}
	c.requests++
	return held, func() {
		time.AfterFunc(min(pushPause, PartialPullTTL), func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			switch c.requests--; {
			case p.current[repository] != c:
			case c.requests == 0:
				p.end(ctx, repository, c)
			case time.Since(c.tidied) >= PartialPullTTL: // some repositories are never quiet
				c.tidied = time.Now()
				_ = p.tidy(context.WithoutCancel(ctx), pullLease(name), c.named, false) // or the next time
			}
		})
	}, nil
}

// end lets go of what was pushed to a repository and belongs to images by now. The rest expires: an index may still come for it. The caller holds
// the lock.
func (p *pushes) end(ctx context.Context, repository string, c *push) {
	delete(p.current, repository)
	ctx = context.WithoutCancel(ctx)
	p.pulls.partials.release(ctx, pushPrefix+repository, p.tidy(ctx, pullLease(pushPrefix+repository), c.named, true))
}

var errUnnamed = errors.New("some content has no name yet")

// tidy takes from a lease what belongs to images, and what has waited for one too long: the next push begins before the lease expires, and the one after
// it. It returns nil if that is all. Until the repository is quiet, a push may need what it has found in an image, and what it has sent.
func (p *pushes) tidy(ctx context.Context, lease leases.Lease, named map[string]bool, quiet bool) error {
	held, err := p.client.LeasesService().ListResources(ctx, lease)
	if err != nil {
		return err
	}
	all, err := p.client.ImageService().List(ctx)
	if err != nil {
		return err
	}
	for _, img := range all {
		if err := p.mark(ctx, img.Target, named); err != nil {
			return err
		}
	}
	rest := slices.DeleteFunc(slices.Clone(held), func(r leases.Resource) bool {
		return (quiet || named[r.ID]) && (quiet && named[r.ID] || time.Since(p.lastTouched(ctx, r)) >= PartialPullTTL)
	})
	if len(rest) == 0 {
		return nil
	}
	keep := map[string]bool{}
	for _, r := range rest {
		keep[r.ID] = true
	}
	maps.DeleteFunc(named, func(id string, _ bool) bool { return !keep[id] })
	for _, r := range held {
		if !keep[r.ID] {
			err = errors.Join(err, p.client.LeasesService().DeleteResource(ctx, lease, r))
		}
	}
	return errors.Join(errUnnamed, err)
}

// ReleaseImage implements host.ImageRegistry. Parts that a client has found since the image got its name stay, for the image that it names next.
func (p *pushes) ReleaseImage(ctx context.Context, sum string) {
	ctx = p.scoped(ctx)
	found, err := p.named(ctx, sum)
	if err != nil {
		return
	}
	img := found[0]
	p.mu.Lock()
	defer p.mu.Unlock()
	for repository := range p.current {
		lease := pullLease(pushPrefix + repository)
		_ = p.walk(ctx, img.Target, func(d ocispec.Descriptor, info content.Info) { // or they go when the repository is quiet
			if d.Digest == img.Target.Digest || !info.UpdatedAt.After(img.UpdatedAt) {
				_ = p.client.LeasesService().DeleteResource(ctx, lease, leases.Resource{ID: d.Digest.String(), Type: contentResource})
			}
		})
	}
}

// mark notes what an image consists of.
func (p *pushes) mark(ctx context.Context, target ocispec.Descriptor, named map[string]bool) error {
	return p.walk(ctx, target, func(d ocispec.Descriptor, _ content.Info) { named[d.Digest.String()] = true })
}

// lastTouched returns when content was last sent, or found by a client.
func (p *pushes) lastTouched(ctx context.Context, r leases.Resource) time.Time {
	if r.Type != contentResource {
		st, _ := p.client.ContentStore().Status(ctx, r.ID) // of an upload
		return st.UpdatedAt
	}
	info, _ := p.client.ContentStore().Info(ctx, digest.Digest(r.ID))
	return info.UpdatedAt
}

// contentResource is how leases call content that is complete.
const contentResource = "content"

// endAll ends all pushes, since the store is closed or emptied.
func (p *pushes) endAll(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, u := range p.uploads {
		if u.requests == 0 { // others end with the server
			u.idle.Stop()
			u.closeWriter()
		}
	}
	clear(p.uploads)
	for repository, c := range p.current {
		p.end(ctx, repository, c)
	}
}

// ImageTags implements host.ImageRegistry.
func (p *pushes) ImageTags(ctx context.Context) (map[string][]string, error) {
	all, err := p.client.ImageService().List(p.scoped(ctx))
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	tags := map[string][]string{}
	for _, img := range all {
		named, err := reference.ParseNormalizedNamed(img.Name)
		if err != nil || strings.Contains(reference.Domain(named), ":") { // no path of a request can have it
			continue
		}
		if t, ok := named.(reference.Tagged); ok {
			repository := reference.FamiliarName(named)
			tags[repository] = append(tags[repository], t.Tag())
		}
	}
	for _, list := range tags {
		slices.Sort(list)
	}
	return tags, nil
}

// TaggedDigest implements host.ImageRegistry.
func (p *pushes) TaggedDigest(ctx context.Context, repository, tag string) (string, error) {
	found, err := p.named(p.scoped(ctx), repository+":"+tag)
	if err != nil {
		return "", err
	}
	return found[0].Target.Digest.String(), nil
}

// OpenBlob implements host.ImageRegistry.
func (p *pushes) OpenBlob(ctx context.Context, sum string) (host.SizedReaderAt, error) {
	ctx = p.scoped(ctx)
	info, err := p.info(ctx, digest.Digest(sum))
	if err != nil && standin.Replaces(ctx, p.client.ContentStore(), digest.Digest(sum)) {
		err = fmt.Errorf("%w; this manager has that layer only in another compression; pull the image from its own registry", err)
	}
	if err != nil {
		return nil, err
	}
	r, err := p.client.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: info.Digest, Size: info.Size})
	switch {
	case errdefs.IsNotFound(err): // it was removed a moment ago, or lost in a crash
		return nil, fmt.Errorf("%s: %w", sum, host.ErrNotFound)
	case err == nil && r.Size() != info.Size:
		_ = r.Close()
		return nil, fmt.Errorf("%s has %d of %d bytes", sum, r.Size(), info.Size)
	}
	return r, err
}

func (p *pushes) info(ctx context.Context, sum digest.Digest) (content.Info, error) {
	info, err := p.client.ContentStore().Info(ctx, sum)
	if errdefs.IsNotFound(err) {
		err = fmt.Errorf("%s: %w", sum, host.ErrNotFound)
	}
	return info, err
}

// HoldBlob implements host.ImageRegistry.
func (p *pushes) HoldBlob(ctx context.Context, repository, sum string) error {
	if _, err := p.info(p.scoped(ctx), digest.Digest(sum)); err != nil {
		return err
	}
	ctx, release, err := p.hold(ctx, repository)
	if err != nil {
		return err
	}
	defer release()
	lease, _ := leases.FromContext(ctx)
	if err := p.client.LeasesService().AddResource(ctx, leases.Lease{ID: lease}, leases.Resource{ID: sum, Type: contentResource}); err != nil {
		return err
	}
	// The lease keeps it from now on. Any update notes the time.
	_, err = p.client.ContentStore().Update(ctx, content.Info{Digest: digest.Digest(sum)}, "labels."+labelPrefix+"found")
	return err
}

// PutManifest implements host.ImageRegistry. The image is unpacked when a task needs it: it may be for other nodes only.
func (p *pushes) PutManifest(ctx context.Context, m host.PushedManifest) ([]host.Image, error) {
	ctx, release, err := p.hold(ctx, m.Repository)
	if err != nil {
		return nil, err
	}
	defer release()
	target := ocispec.Descriptor{MediaType: m.MediaType, Digest: digest.FromBytes(m.Data), Size: int64(len(m.Data))}
	if !images.IsManifestType(target.MediaType) && !images.IsIndexType(target.MediaType) {
		return nil, fmt.Errorf("%w: its type is %q", host.ErrInvalidManifest, target.MediaType)
	}
	if m.Tag == "" { // only its index tells whether it is an image
		target.Platform = &ocispec.Platform{OS: noPlatform, Architecture: noPlatform}
	}
	cs := p.client.ContentStore()
	if err := content.WriteBlob(ctx, cs, "manifest "+rand.Text(), bytes.NewReader(m.Data), target); err != nil {
		return nil, err
	}
	// The labels keep the parts before it is checked that all of them are here.
	err = images.Walk(ctx, images.SetChildrenLabels(cs, images.HandlerFunc(p.checkPart)), target)
	if errdefs.IsResourceExhausted(err) { // an index can name itself a million times by way of others
		err = fmt.Errorf("%w: %w", host.ErrInvalidManifest, err)
	}
	if err != nil || m.Tag == "" {
		return nil, err
	}
	return p.name(ctx, m, target)
}

// checkPart returns the parts of a part of an image that is being pushed.
func (p *pushes) checkPart(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	if d.Digest.Validate() != nil {
		return nil, fmt.Errorf("%w: %.100q is not a digest", host.ErrInvalidManifest, d.Digest)
	}
	info, err := p.info(ctx, d.Digest)
	switch {
	case errors.Is(err, host.ErrNotFound):
		return nil, host.MissingPartError{Digest: d.Digest.String()}
	case err != nil:
		return nil, err
	case info.Size != d.Size:
		return nil, fmt.Errorf("%w: %s has %d bytes, not %d", host.ErrInvalidManifest, d.Digest, info.Size, d.Size)
	case !images.IsManifestType(d.MediaType) && !images.IsIndexType(d.MediaType):
		return nil, nil
	case info.Size > host.MaxManifest:
		return nil, fmt.Errorf("%w: %s is too large", host.ErrInvalidManifest, d.Digest)
	}
	parts, err := images.Children(ctx, p.client.ContentStore(), d)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", host.ErrInvalidManifest, err)
	case images.IsIndexType(d.MediaType):
		for _, part := range parts {
			if !images.IsManifestType(part.MediaType) && !images.IsIndexType(part.MediaType) {
				return nil, fmt.Errorf("%w: the index has a part of type %q", host.ErrInvalidManifest, part.MediaType)
			}
		}
	case parts[0].Size > host.MaxManifest:
		return nil, fmt.Errorf("%w: its configuration is too large", host.ErrInvalidManifest)
	case !isStatement(d):
		for i, part := range parts {
			if ok := i == 0 && images.IsConfigType(part.MediaType) || i > 0 && images.IsLayerType(part.MediaType); !ok {
				return nil, fmt.Errorf("%w: it has a part of type %q", host.ErrInvalidManifest, part.MediaType)
			}
		}
	}
	return parts, nil
}

// noPlatform is the operating system and the architecture of what only accompanies the images of an index.
const noPlatform = "unknown"

// isStatement reports whether a part of an index says something about an image, such as how docker buildx has built it.
func isStatement(d ocispec.Descriptor) bool { return d.Platform != nil && d.Platform.OS == noPlatform }

// name gives a pushed image the name that tasks use, and the one with which it was pushed, since that may be in a compose file.
func (p *pushes) name(ctx context.Context, m host.PushedManifest, target ocispec.Descriptor) (named []host.Image, err error) {
	short := m.Repository + ":" + m.Tag
	full, err := ociarchive.TaggedName(short, "")
	if err != nil {
		return nil, err
	}
	names := []string{full}
	if long, err := reference.ParseNamed(m.Server + "/" + short); err == nil {
		names = append(names, long.String())
	}
	defer p.beginNaming(ctx)()
	labels := usedNow(map[string]string{labelSource: host.FromPush})
	for _, name := range names {
		if err := p.retainUsed(ctx, name, target.Digest.String()); err != nil {
			return nil, err
		}
		stored, err := p.put(ctx, images.Image{Name: name, Target: target, Labels: maps.Clone(labels)})
		if err != nil {
			return nil, fmt.Errorf("name image %s: %w", name, err)
		}
		named = append(named, host.Image{Name: name, Digest: target.Digest.String(), Pinned: stored.Labels[labelPinned] != ""})
	}
	p.announce()
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.current[m.Repository]; c != nil {
		_ = p.mark(ctx, target, c.named) // or it expires
	}
	return named, nil
}
