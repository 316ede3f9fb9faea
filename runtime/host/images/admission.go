package images

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/standin"
	"warren.io/warren/runtime/store/durable"
)

// admission decides whether an image is fetched or unpacked now, and cleans up after one that does not fit.
type admission struct {
	store  *Store
	disk   imageDisk
	ledger *retryLedger
}

func newAdmission(ctx context.Context, s *Store) *admission {
	file := ""
	if s.cfg.DataDir != "" {
		file = filepath.Join(s.cfg.DataDir, "containerd", "failed-images.json") // a reset removes that directory
	}
	return &admission{store: s, disk: imageDisk{Dir: imageDir(ctx, s.cfg)}, ledger: openRetryLedger(file, s.cfg.Log)}
}

// imageDir returns a directory on the disk that has the images.
func imageDir(ctx context.Context, cfg Config) string {
	if isExisting := cfg.ContentDir == "" && cfg.DataDir != ""; !isExisting {
		return cfg.DataDir
	}
	found, err := cfg.Client.IntrospectionService().Plugins(ctx, fmt.Sprintf("type==%s,id==%s", plugins.SnapshotPlugin, Snapshotter))
	if err != nil || len(found.Plugins) == 0 || found.Plugins[0].Exports["root"] == "" {
		return cfg.DataDir
	}
	return found.Plugins[0].Exports["root"]
}

// arrival is an image on its way to the disk.
type arrival struct {
	name    string
	digest  digest.Digest // "" until the name is resolved
	unpacks bool
	// isNaming says that it is between beginNaming and its end, and may have other images removed all the same.
	isNaming bool

	store      *Store
	ledger     *retryLedger
	disk       imageDisk
	attempt    *pullAttempt
	layers     []layer // nil until its configuration is here
	hasWritten bool    // it was admitted, and has gone on to its layers
}

// layer is one of an arrival.
type layer struct {
	ocispec.Descriptor
	chain    string   // its snapshot
	unpacked diskSize // at least
}

// newArrival returns the arrival of an image by its full name.
func (x *admission) newArrival(name string, unpacks bool) *arrival {
	pinned := digest.Digest(ociarchive.PinnedDigest(name, ""))
	return &arrival{name: name, digest: pinned, unpacks: unpacks, store: x.store, ledger: x.ledger, disk: x.disk}
}

// maxTries is how often an arrival is begun: as it is, with room for its blobs, and with room for its files.
const maxTries = 3

// run calls try unless the image is known to fail. If the image does not fit, unused ones make room for it. If they
// cannot, its partial data is deleted, and the error has the sizes.
func (a *arrival) run(ctx context.Context, try func(context.Context) error) error {
	ctx, a.attempt = a.ledger.Begin(ctx, a.name)
	a.disk = a.disk.For(ctx)
	for tries := 1; ; tries++ {
		var err error
		if a.digest != "" {
			err = a.attempt.Admit(a.digest, a.disk.Claim)
		}
		if err == nil {
			err = try(ctx)
		}
		known, isKnown := errors.AsType[*RetryError](err)
		switch {
		case err == nil:
			a.attempt.Succeed(a.blobs()...)
			return nil
		case isKnown:
			lack, isFull := errors.AsType[*RoomError](known)
			if !isFull || !known.IsRemembered() || tries == maxTries || !a.makeRoom(ctx, lack.Need) {
				return known
			}
		case ctx.Err() != nil:
			return a.attempt.Fail(err)
		case isFull(err):
			a.measure(ctx)
			if a.layers == nil || tries == maxTries || !a.makeRoom(ctx, a.need(ctx)) {
				return a.refuse(ctx, err)
			}
		case cannotUnpack(err):
			return a.attempt.FailToUnpack(err)
		default:
			return a.attempt.Fail(err)
		}
	}
}

func (a *arrival) blobs() (all []digest.Digest) {
	for _, l := range a.layers {
		all = append(all, l.Digest)
	}
	return all
}

// isFull looks at the text, since containerd's services pass on nothing else.
func isFull(err error) bool { return strings.Contains(err.Error(), syscall.ENOSPC.Error()) }

// cannotUnpack reports whether a layer is here, and is itself to blame that it was not unpacked.
func cannotUnpack(err error) bool {
	if unpack, ok := errors.AsType[unpackError](err); ok {
		return !errdefs.IsNotFound(unpack) && !durable.IsDiskError(unpack)
	}
	return strings.Contains(err.Error(), wrongDiffID)
}

// wrongDiffID is in the error about a layer whose files do not match their digest. containerd has no type for it.
const wrongDiffID = "wrong diff id"

// admit ends a pull as soon as its digest shows that it has failed before, or its configuration that it cannot fit.
func (a *arrival) admit(inner images.Handler) images.Handler {
	var target ocispec.Descriptor // it comes first, and alone
	return images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if target.Digest == "" {
			target, a.digest = d, d.Digest
			if err := a.attempt.Admit(d.Digest, a.disk.Claim); err != nil {
				return nil, err
			}
		}
		children, err := inner.Handle(ctx, d)
		if err == nil && images.IsConfigType(d.MediaType) {
			err = a.claim(ctx, target)
		}
		return children, err
	})
}

// claim makes sure that there is room for the layers of an image, as far as their sizes are known.
func (a *arrival) claim(ctx context.Context, target ocispec.Descriptor) error {
	if a.layers == nil {
		a.layers = a.store.layersOf(ctx, target)
	}
	if need := a.need(ctx); need != (diskSize{}) {
		if err := a.disk.Claim(need); err != nil {
			return err
		}
	}
	a.hasWritten = true
	return nil
}

// layersOf returns nil for an image that cannot run here. Whoever reads it next says why.
func (c *catalog) layersOf(ctx context.Context, target ocispec.Descriptor) (all []layer) {
	manifest, err := images.Manifest(ctx, c.client.ContentStore(), target, c.variant(ctx, target))
	if err != nil {
		return nil
	}
	diffs, err := images.RootFS(ctx, c.client.ContentStore(), manifest.Config)
	if err != nil || len(diffs) != len(manifest.Layers) {
		return nil
	}
	standIns := standin.Of(ctx, c.client.ContentStore(), target)
	for i, chain := range identity.ChainIDs(diffs) {
		d := manifest.Layers[i]
		if blob, ok := standIns[d.Digest]; ok {
			d = blob
		}
		all = append(all, layer{d, chain.String(), diskSize{Bytes: d.Size}})
	}
	return all
}

// need returns at least how much the image takes beyond what is here.
func (a *arrival) need(ctx context.Context) (sum diskSize) {
	counted := map[digest.Digest]bool{}
	for _, l := range a.layers {
		if !counted[l.Digest] {
			counted[l.Digest] = true
			sum.Bytes += max(l.Size-a.store.presentBytes(ctx, l.Descriptor), 0)
		}
		if a.isPacked(ctx, l) {
			sum = sum.Plus(l.unpacked)
		}
	}
	return sum
}

// isPacked reports whether a layer has yet to be unpacked.
func (a *arrival) isPacked(ctx context.Context, l layer) bool {
	if !a.unpacks {
		return false
	}
	_, err := a.store.client.SnapshotService(Snapshotter).Stat(ctx, l.chain)
	return err != nil
}

// measure learns the sizes of the layers that are here by now, and frees the files of one that was half unpacked.
func (a *arrival) measure(ctx context.Context) {
	if !a.hasWritten || !a.unpacks {
		return
	}
	defer a.store.collectGarbage(ctx)
	for i, l := range a.layers {
		usage, err := a.store.client.SnapshotService(Snapshotter).Usage(ctx, l.chain)
		size := diskSize{Bytes: usage.Size, Inodes: usage.Inodes}
		if err != nil {
			size = a.disk.Measure(ctx, a.store.client.ContentStore(), l.Descriptor)
		}
		if size.Inodes > 0 {
			a.layers[i].unpacked = size
		}
	}
}

// collectGarbage has containerd delete now what nothing refers to. It has no call for that but the end of a lease.
func (c *catalog) collectGarbage(ctx context.Context) {
	all := c.client.LeasesService()
	if lease, err := all.Create(ctx, leases.WithRandomID(), leases.WithExpiration(PartialPullTTL)); err == nil {
		_ = all.Delete(ctx, lease, leases.SynchronousDelete) // or containerd does it a little later
	}
}

// makeRoom reports whether so much fits, if necessary after the removal of what nobody needs.
func (a *arrival) makeRoom(ctx context.Context, need diskSize) bool {
	if err := a.store.gc.makeRoom(ctx, a, need); err != nil && !errors.Is(err, ErrBusy) && ctx.Err() == nil {
		a.store.cfg.Log.Error(err, "cannot make room for an image", "image", a.name)
	}
	return a.disk.Claim(need) == nil
}

// isOwn reports whether a pull by some name may hold data of the image. It may have begun by its tag.
func (a *arrival) isOwn(name string) bool {
	return repositoryOfName(name) == repositoryOfName(a.name)
}

// refuse deletes the partial data of an image that does not fit, and records how much it needs.
func (a *arrival) refuse(ctx context.Context, cause error) error {
	if err := a.store.pulls.partials.drop(ctx, func(name string) bool { return !a.isOwn(name) }); err != nil {
		a.store.cfg.Log.Error(err, "cannot free what was fetched of an image that does not fit", "image", a.name)
	}
	lack, ok := errors.AsType[*RoomError](a.disk.Check(a.need(ctx)))
	if stopped, wasStopped := errors.AsType[*RoomError](cause); !ok && wasStopped { // its size is not known
		lack, ok = stopped.AfterCleanup(), true
	}
	if !ok {
		// A repair gets no pause: its service has run, and must be back soon after somebody has freed space.
		return a.attempt.FailToFit(errors.New(cause.Error()), diskSize{}, !isRestoring(ctx))
	}
	return a.attempt.FailToFit(lack, lack.Need, a.hasWritten)
}

// wasUnpacked reports whether an image that has its name has lost its files. containerd notes them on its configuration.
func (c *catalog) wasUnpacked(ctx context.Context, img images.Image) bool {
	manifest, err := images.Manifest(ctx, c.client.ContentStore(), img.Target, c.variant(ctx, img.Target))
	if err != nil || img.CreatedAt.IsZero() {
		return false
	}
	config, err := c.client.ContentStore().Info(ctx, manifest.Config.Digest)
	return err == nil && config.Labels["containerd.io/gc.ref.snapshot."+Snapshotter] != ""
}

// unpack unpacks an image whose blobs are here.
func (x *admission) unpack(ctx context.Context, img images.Image) error {
	c, a := x.store.catalog, x.newArrival(img.Name, true)
	a.digest = img.Target.Digest
	return a.run(withRestoring(ctx, c.wasUnpacked(ctx, img)), func(ctx context.Context) error {
		c.removing.RLock()
		defer c.removing.RUnlock()
		if err := a.claim(ctx, img.Target); err != nil {
			return err
		}
		cs := c.client.ContentStore()
		ctx, _ = standin.With(ctx, cs, standin.Of(ctx, cs, img.Target))
		if err := client.NewImageWithPlatform(c.client, img, c.variant(ctx, img.Target)).Unpack(ctx, Snapshotter, withSyncedUnpack); err != nil {
			return c.explain(ctx, img.Name, img.Target, err)
		}
		return nil
	})
}
