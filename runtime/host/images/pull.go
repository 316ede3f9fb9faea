package images

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/internal/chans"
)

// PartialPullError says that a pull has failed after it had fetched something. It is worth trying again soon.
type PartialPullError struct{ Err error }

// Error implements error.
func (e PartialPullError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e PartialPullError) Unwrap() error { return e.Err }

// puller fetches images from registries.
type puller struct {
	*catalog
	registry *registry.Source
	measure  func(host.Measurement)
	onFailed func() // what has been fetched may have filled the disk
	onPulled func(*Image, host.Pull) *Image
	partials *partials
	locks    registry.Locks // of content and snapshots that several pulls need
	work     sync.WaitGroup

	mu      sync.Mutex
	flights map[string]*flight // by full name
}

// flight is one pull, for which any number of tasks may wait.
type flight struct {
	done     chan struct{}
	img      *Image
	err      error
	known    chan struct{} // closed once identity is set
	identity Image
	waiting  int
	cancel   context.CancelFunc
	progress *registry.Pull
	from     source
}

// source says from where an image is fetched.
type source struct {
	creds registry.TaskCredentials
	peers bool // from other nodes only
	// release is set for a release of Warren, which is not unpacked.
	release bool
	forTask bool // and not at the request of a user or manager
	naming  bool // the caller has called beginNaming
	// platform is that of the context. Callers share a result only if it is the same.
	platform string
}

func newPuller(c *catalog, from *registry.Source, measure func(host.Measurement)) *puller {
	p := &puller{catalog: c, registry: from, measure: measure, flights: map[string]*flight{}}
	from.Local = &registry.Local{Images: c.client.ImageService(), Content: c.client.ContentStore()}
	p.partials = &partials{leases: c.client.LeasesService(), pulling: p.pulling, expiring: map[string]*time.Timer{}}
	return p
}

// pulling reports whether an image is being pulled.
func (p *puller) pulling(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flights[name] != nil
}

// pull fetches an image, and calls news as Store.Pull says. Callers that want the same image share the work, which ends when the
// last one gives up. A pull that failed with the credentials of another task, or with other nodes alone, says nothing about this one, so there is another.
func (p *puller) pull(ctx context.Context, ref, pinned string, from source, news func(*Image)) (*Image, error) {
	name, err := ociarchive.FullName(ref, pinned)
	if err != nil {
		return nil, err
	}
	from.platform = platformIn(ctx)
	ctx = WithPlatform(ctx, from.platform) // no other variant will do
	for {
		f := p.join(ctx, name, from)
		img, err := p.await(ctx, name, ref, f, news)
		if err == nil && f.from.release && !from.release {
			continue // a task needs it unpacked
		}
		if err == nil && f.from.platform != from.platform {
			continue
		}
		if err == nil || ctx.Err() != nil || f.from == from {
			return img, err
		}
	}
}

func (p *puller) await(ctx context.Context, name, ref string, f *flight, news func(*Image)) (*Image, error) {
	f.progress.AddRef(ref)
	defer p.leave(name, f)
	for answered, known := f.progress.Answered(), f.known; ; {
		select {
		case <-answered:
			news(nil)
			answered = nil
		case <-known:
			news(&f.identity)
			known = nil
		case <-f.done:
			if known != nil && chans.IsClosed(known) { // further tries need not resolve the tag
				news(&f.identity)
			}
			return f.img, f.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (p *puller) join(ctx context.Context, name string, from source) *flight {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.flights[name]
	if f == nil || f.from != from && chans.IsClosed(f.done) {
		work, cancel := context.WithCancel(context.WithoutCancel(ctx))
		f = &flight{done: make(chan struct{}), known: make(chan struct{}), cancel: cancel, progress: p.registry.Begin(name), from: from}
		p.flights[name] = f
		p.work.Go(func() {
			since := time.Now()
			f.img, f.err = p.fetch(work, name, f)
			if f.err == nil {
				f.img = p.onPulled(f.img, f.progress.State())
			}
			f.progress.End()
			p.measure(pullMeasurement(f.err, since))
			if f.err != nil {
				p.onFailed()
			}
			close(f.done)
		})
	}
	f.waiting++
	return f
}

func (p *puller) leave(name string, f *flight) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.waiting--; f.waiting > 0 {
		return
	}
	f.cancel()
	if p.flights[name] == f {
		delete(p.flights, name)
	}
}

// fetch pulls and unpacks an image for this machine, if it is admitted.
func (p *puller) fetch(ctx context.Context, name string, f *flight) (img *Image, err error) {
	a := p.admission.newArrival(name, !f.from.release)
	a.isNaming = f.from.naming
	err = a.run(ctx, func(ctx context.Context) (err error) {
		img, err = p.fetchOnce(ctx, name, f, a)
		return err
	})
	return img, err
}

// fetchOnce is one try of fetch. What it has fetched when it fails or is killed stays for the next one.
func (p *puller) fetchOnce(ctx context.Context, name string, f *flight, a *arrival) (*Image, error) {
	held, err := p.partials.hold(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("pull %s: %w", name, err)
	}
	resolver := p.registry.ResolverWith(f.from.creds)
	unpack, prepare := client.WithPullUnpack, p.prepare
	if f.from.release {
		resolver = p.registry.SharedTagResolver()
		unpack = func(*client.Client, *client.RemoteContext) error { return nil }
		prepare = p.keepPacked
	}
	if f.from.peers {
		resolver = p.registry.PeerResolver()
	}
	_, err = p.client.ImageService().Get(ctx, name)
	isNew := errdefs.IsNotFound(err)
	labels := usedNow(pullLabels(ctx))
	if err := p.serials.assign(ctx, p.client.ImageService(), labels); err != nil {
		p.partials.release(ctx, name, err)
		return nil, err
	}
	if isNew && f.from.forTask {
		labels[labelCached] = "true"
	}
	held, standIns := p.newSubstitution(held, resolver, f.progress)
	pulled, err := p.client.Pull(held, name, client.WithResolver(resolver), client.WithPlatformMatcher(wanted(ctx)),
		unpack, client.WithPullSnapshotter(Snapshotter), client.WithPullLabels(labels),
		client.WithUnpackOpts([]client.UnpackOpt{client.WithUnpackDuplicationSuppressor(&p.locks)}),
		client.WithImageHandlerWrapper(func(inner images.Handler) images.Handler {
			return a.admit(p.identify(standIns.wrap(p.trackProgress(inner, f.progress)), f))
		}))
	if err == nil && p.status(held, pulled.Target()) != "" {
		err = p.fetchUnpacked(held, standIns, name, pulled.Target())
		if err != nil && isNew { // or the next try would find the image, and leave it incomplete for ever
			_ = p.client.ImageService().Delete(context.WithoutCancel(ctx), name)
		}
	}
	var img *Image
	if err == nil {
		p.labelPulled(held, pulled.Metadata(), f.progress)
		img, err = prepare(held, pulled.Metadata())
	} else if err = p.explainPull(held, resolver, name, err); f.progress.Received() > 0 && !errdefs.IsFailedPrecondition(err) {
		err = PartialPullError{err}
	}
	p.partials.release(ctx, name, err)
	return img, err
}

// fetchUnpacked fetches the layers that a pull has left out, since their files are here, although no blob has them. Without
// one the image cannot be sent to other nodes, nor unpacked again.
func (p *puller) fetchUnpacked(ctx context.Context, standIns *substitution, name string, target ocispec.Descriptor) error {
	from, err := standIns.resolver.Fetcher(ctx, name)
	if err != nil {
		return err
	}
	cs := p.client.ContentStore()
	children := images.FilterPlatforms(images.SetChildrenMappedLabels(cs, images.ChildrenHandler(cs), nil), wanted(ctx))
	inner := images.Handlers(remotes.FetchHandler(cs, from), images.LimitManifests(children, wanted(ctx), 1))
	return images.Dispatch(ctx, standIns.wrap(p.trackProgress(inner, standIns.progress)), nil, target)
}

// identify notes which image is being fetched, and for which platforms it was made, as soon as its index or its configuration is here.
func (p *puller) identify(inner images.Handler, f *flight) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := inner.Handle(ctx, d)
		if err != nil || !images.IsIndexType(d.MediaType) && !images.IsConfigType(d.MediaType) {
			return children, err
		}
		target, _ := f.progress.Target()
		has := p.platformsOf(ctx, target)
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(has) > 0 && f.identity.Digest == "" {
			f.identity = Image{Digest: target.Digest.String(), Platforms: has}
			close(f.known)
		}
		return children, nil
	})
}

// nameByTag gives an image that was pulled by its digest also the tag by which an earlier try had begun: the digest was known when that ended, and the
// tag would otherwise mean nothing here without the registry.
func (p *puller) nameByTag(ctx context.Context, ref string, pulled *Image) {
	tag, err := ociarchive.FullName(ref, "")
	if err != nil || !p.partials.waits(tag) {
		return
	}
	img, err := p.client.ImageService().Get(ctx, pulled.Name)
	if err == nil {
		img.Name = tag
		delete(img.Labels, labelRetained)
		_, err = p.client.ImageService().Create(ctx, img)
	}
	if err == nil || errdefs.IsAlreadyExists(err) { // an image that was imported meanwhile keeps the tag
		p.partials.release(ctx, tag, nil)
	}
}

// MovedTagError says that a registry no longer has the image that a tag meant when its digest was found out.
type MovedTagError struct {
	Err error
	Now string // the digest that the tag means now
}

// Error implements error.
func (e MovedTagError) Error() string {
	return fmt.Sprintf("%v; the tag now points to %s", e.Err, e.Now)
}

// Unwrap returns the cause.
func (e MovedTagError) Unwrap() error { return e.Err }

// explainMissing finds out whether a pull by digest failed because the tag has moved since, and the registry has deleted what it meant before.
func (p *puller) explainMissing(ctx context.Context, ref, pinned string, creds registry.TaskCredentials, cause error) error {
	tag, err := ociarchive.FullName(ref, "")
	if err != nil || pinned == "" || !errdefs.IsNotFound(cause) || ociarchive.PinnedDigest(ref, "") != "" {
		return cause
	}
	_, target, err := p.registry.ResolverWith(creds).Resolve(ctx, tag)
	if err != nil || target.Digest.String() == pinned {
		return cause
	}
	return MovedTagError{cause, target.Digest.String()}
}

// explainPull finds out whether a pull failed because the image was not made for this machine.
func (p *puller) explainPull(ctx context.Context, resolver remotes.Resolver, name string, cause error) error {
	if blocked := (registry.BlockedError{}); errors.As(cause, &blocked) {
		return blocked // containerd's text before it names the registry
	}
	cause = fmt.Errorf("pull %s: %w", name, explainFull(cause))
	if isFull(cause) || errors.As(cause, new(*RetryError)) {
		return cause
	}
	isUnresolved := errors.Is(cause, registry.ErrNoAnswer) || errors.As(cause, new(registry.MixedAnswersError))
	if ctx.Err() != nil || isUnresolved || errors.As(cause, new(*url.Error)) || errors.As(cause, new(registry.ClosedError)) {
		return cause
	}
	_, target, err := resolver.Resolve(ctx, name)
	if err != nil {
		return cause
	}
	missing := error(host.ErrNotFound)
	if _, err := images.Manifest(ctx, p.client.ContentStore(), target, wanted(ctx)); err != nil {
		missing = err
	}
	var other *PlatformError
	if errors.As(p.explain(ctx, name, target, missing), &other) {
		return other
	}
	return cause
}

// fetchMissing fetches what an image lacks, by its digest: its tag may mean something else by now. Its layers may be unpacked, so this is no pull,
// which would leave out their content.
func (p *puller) fetchMissing(ctx context.Context, img images.Image) error {
	name, err := ociarchive.FullName(img.Name, img.Target.Digest.String())
	if err != nil {
		return err
	}
	return p.admission.newArrival(name, false).run(withRestoring(ctx, true), func(ctx context.Context) error {
		return p.fetchMissingOnce(ctx, img, name)
	})
}

func (p *puller) fetchMissingOnce(ctx context.Context, img images.Image, name string) error {
	_, there := p.client.ImageService().Get(ctx, name)
	held, err := p.partials.hold(ctx, name)
	if err != nil {
		return err
	}
	resolver := p.registry.Resolver()
	if release.HasDefaultName(name) {
		resolver = p.registry.PeerResolver()
	}
	variant := p.variant(ctx, img.Target)
	held, standIns := p.newSubstitution(held, resolver, nil)
	_, err = p.client.Fetch(held, name, client.WithResolver(resolver), client.WithPlatformMatcher(variant),
		client.WithImageHandlerWrapper(func(inner images.Handler) images.Handler {
			inner = images.LimitManifests(inner.Handle, variant, 1)
			return standIns.wrap(images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
				return p.fetchBlob(ctx, inner, d, nil)
			}))
		}))
	if err == nil {
		err = p.prepareAhead(ctx, img)
	}
	if err == nil && p.status(ctx, img.Target) != "" {
		err = errors.New("it is still incomplete")
	}
	if errdefs.IsNotFound(there) && name != img.Name {
		err = errors.Join(err, ignoreNotFound(p.client.ImageService().Delete(ctx, name)))
	}
	p.partials.release(ctx, name, err)
	return err
}

// trackProgress shows how far a pull is.
func (p *puller) trackProgress(inner images.Handler, progress *registry.Pull) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if err := checkMetadataSize(d); err != nil {
			return nil, err
		}
		progress.Need(d, func() int64 { return p.presentBytes(ctx, d) })
		if t, _ := progress.Target(); t.Digest == d.Digest && !images.IsIndexType(d.MediaType) && !images.IsManifestType(d.MediaType) {
			return nil, fmt.Errorf("unexpected media type %s: a proxy or captive portal answered instead of the registry", d.MediaType)
		}
		children, err := p.fetchBlob(ctx, inner, d, progress)
		if err != nil {
			return children, err
		}
		for _, c := range children {
			progress.Need(c, func() int64 { return p.presentBytes(ctx, c) })
		}
		progress.Have(d)
		return children, nil
	})
}

// presentBytes returns how much of a blob is here.
func (c *catalog) presentBytes(ctx context.Context, d ocispec.Descriptor) int64 {
	if info, err := c.client.ContentStore().Info(ctx, d.Digest); err == nil {
		return info.Size
	}
	if st, err := c.client.ContentStore().Status(ctx, remotes.MakeRefKey(ctx, d)); err == nil {
		return st.Offset
	}
	return 0
}

// fetchBlob fetches a blob within its budget.
func (p *puller) fetchBlob(ctx context.Context, inner images.Handler, d ocispec.Descriptor, progress *registry.Pull) (children []ocispec.Descriptor, err error) {
	err = fetchWithinBudget(ctx, d, func() int64 { return p.presentBytes(ctx, d) }, func(ctx context.Context) (err error) {
		children, err = p.fetchIntact(ctx, inner, d, progress)
		return err
	})
	return children, err
}

// fetchIntact fetches a blob. If it does not match its digest, or the registry does not continue where an earlier try ended, it is deleted, since each
// later try would resume it. If part of it was from an earlier try, another node or another layer, it is fetched again from the beginning, whole and
// from the registry.
func (p *puller) fetchIntact(ctx context.Context, inner images.Handler, d ocispec.Descriptor, progress *registry.Pull) ([]ocispec.Descriptor, error) {
	before := p.presentBytes(ctx, d)
	children, err := inner.Handle(ctx, d)
	if err == nil || !errdefs.IsFailedPrecondition(err) && !refusesRange(err) {
		return children, err
	}
	if aborted := ignoreNotFound(p.client.ContentStore().Abort(ctx, remotes.MakeRefKey(ctx, d))); aborted != nil || before == 0 && !progress.Shared(d) {
		return nil, errors.Join(err, aborted)
	}
	if !affords(ctx, d.Size) {
		return nil, err
	}
	children, err = inner.Handle(registry.WithoutPeers(ctx), d)
	if errdefs.IsFailedPrecondition(err) {
		err = errors.Join(err, ignoreNotFound(p.client.ContentStore().Abort(ctx, remotes.MakeRefKey(ctx, d))))
	}
	return children, err
}

// refusesRange reports whether a registry was asked for the rest of a blob and sends only whole ones.
func refusesRange(err error) bool {
	var answer remoteerrors.ErrUnexpectedStatus
	return errors.As(err, &answer) && answer.StatusCode == http.StatusRequestedRangeNotSatisfiable
}

func pullMeasurement(err error, since time.Time) host.Measurement {
	outcome := "pulled"
	switch {
	case errors.Is(err, context.Canceled), errors.As(err, new(registry.ClosedError)):
		outcome = "given_up"
	case err != nil:
		outcome = "failed"
	}
	return host.Measurement{Kind: host.ImagePull, Outcome: outcome, Duration: time.Since(since)}
}
