package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	dirupload "warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/standin"
	"warren.io/warren/runtime/policy/imagechoice"
)

// ImportImage implements host.Images. It also unpacks the images, so that a start need not.
func (s *Store) ImportImage(ctx context.Context, r io.Reader, o host.ImportOptions) ([]host.Image, error) {
	return s.importArchive(ctx, r, o, false)
}

// ImportAllPlatforms implements host.ContentStore.
func (s *Store) ImportAllPlatforms(ctx context.Context, r io.Reader) ([]host.Image, error) {
	return s.importArchive(ctx, r, host.ImportOptions{}, true)
}

func (s *Store) importArchive(ctx context.Context, r io.Reader, o host.ImportOptions, allPlatforms bool) (list []host.Image, err error) {
	ctx = s.scoped(ctx)
	defer func() {
		if err != nil {
			err = fmt.Errorf("import image: %w", err)
		}
	}()
	if err := s.admitArchive(o.Archive); err != nil {
		return nil, err
	}
	plain, err := ociarchive.Decompress(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	defer s.beginNaming(ctx)()
	found, err := s.load(ctx, plain, o.Name, allPlatforms)
	if ctx.Err() == nil { // otherwise the link has broken, and the next attempt continues
		s.pushes.releaseArchives(ctx, err)
	}
	lack, isTooLarge := errors.AsType[*RoomError](err)
	switch {
	case isTooLarge:
		return nil, s.refuseArchive(o.Archive, lack.AfterCleanup())
	case errors.Is(err, images.ErrEmptyWalk):
		return nil, fmt.Errorf("the archive has no variant for %s", platforms.DefaultString())
	case err != nil && strings.Contains(err.Error(), io.ErrUnexpectedEOF.Error()): // not all code there wraps it
		return nil, fmt.Errorf("the archive is truncated; it was not copied completely: %w", io.ErrUnexpectedEOF)
	case err != nil && strings.Contains(err.Error(), wrongDiffID):
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	case err != nil:
		return nil, explainFull(err)
	}
	for _, img := range found {
		s.touch(ctx, img)
	}
	if err := s.labelImported(ctx, found, o); err != nil {
		return nil, err
	}
	for _, img := range found {
		list = append(list, s.describe(ctx, img))
	}
	s.announce()
	return list, nil
}

// admitArchive refuses an archive that is known not to fit. The images directory is tried again every minute.
func (s *Store) admitArchive(a host.Archive) error {
	s.mu.Lock()
	need, isKnown := s.tooLarge[a]
	s.mu.Unlock()
	if !isKnown {
		return nil
	}
	return s.admission.disk.Claim(need)
}

func (s *Store) refuseArchive(a host.Archive, lack *RoomError) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Name != "" {
		meta.SetEntry(&s.tooLarge, a, lack.Need)
	}
	return lack
}

// load stores the content of an archive, and then, if all of its images can run, these by name. containerd's own Import takes only names that an archive has.
func (s *Store) load(ctx context.Context, from io.Reader, name string, allPlatforms bool) (list []images.Image, err error) {
	held := s.client.LeasesService()
	lease, err := held.Create(ctx, leases.WithRandomID(), leases.WithExpiration(24*time.Hour))
	if err != nil {
		return nil, err
	}
	defer func() {
		var how []leases.DeleteOpt
		if err != nil { // what is left of it may fill the disk
			how = append(how, leases.SynchronousDelete)
		}
		_ = held.Delete(context.WithoutCancel(ctx), lease, how...)
	}()
	ctx = leases.WithLease(ctx, lease.ID)
	cs := &importStore{Store: s.client.ContentStore()}
	carried := func() map[digest.Digest]bool { return nil }
	guard := host.ImageGuardFrom(ctx)
	if guard != nil {
		from, carried = host.HashFiles(from)
	}
	target, err := archive.ImportIndex(ctx, cs, from)
	files := carried()
	if err != nil {
		return nil, err
	}
	index, err := cs.readIndex(ctx, target)
	if err != nil {
		return nil, err
	}
	for i := 0; guard == nil && i < len(index.Manifests); i++ { // a guard has to see the layers that the image really has
		if index.Manifests[i], err = standin.Restore(ctx, cs, index.Manifests[i]); err != nil {
			return nil, err
		}
	}
	named := s.platform
	if name != "" { // only one variant can get it
		named = s.bestOf(index.Manifests)
	}
	if list, err = ociarchive.NamesIn(index.Manifests, name, named); err != nil {
		return nil, err
	}
	for i := 0; guard != nil && i < len(list); i++ {
		if err := askGuard(ctx, guard, cs, list[i], files); err != nil {
			return nil, err
		}
	}
	children := images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		below, err := images.Children(ctx, cs, d)
		if errdefs.IsNotFound(err) { // of a variant for another machine
			return nil, images.ErrSkipDesc
		}
		return below, err
	})
	if slices.ContainsFunc(list, func(img images.Image) bool { return s.isRelease(ctx, img) }) {
		allPlatforms = true // nodes of every architecture get it from here
	}
	if slices.ContainsFunc(list, func(img images.Image) bool { return img.Target.Annotations[imagechoice.AnnotationAllPlatforms] != "" }) {
		allPlatforms = true
	}
	kept := s.platform
	if allPlatforms {
		kept = platforms.All
	}
	isForeign := func(d ocispec.Descriptor) bool { return d.Platform != nil && !kept.Match(*d.Platform) }
	roots := slices.DeleteFunc(index.Manifests, isForeign)
	if len(roots) == 0 {
		return nil, images.ErrEmptyWalk
	}
	if err := images.Walk(ctx, images.SetChildrenLabels(cs, images.FilterPlatforms(children, kept)), roots...); err != nil {
		return nil, err
	}
	for i := range list {
		list[i].Labels = usedNow(map[string]string{labelSource: host.FromArchive})
		if err := s.verify(ctx, list[i]); err != nil && !(allPlatforms && errors.As(err, new(*PlatformError))) {
			return nil, err
		}
	}
	for i, img := range list {
		if err := s.retainUsed(ctx, img.Name, img.Target.Digest.String()); err != nil {
			return nil, err
		}
		if list[i], err = s.put(ctx, img); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// askGuard tells a guard which parts of an image the node has, although they were not among the files of its archive.
func askGuard(ctx context.Context, guard host.ImageGuard, cs content.Store, img images.Image, files map[digest.Digest]bool) error {
	var borrowed []string
	err := images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		info, err := cs.Info(ctx, d.Digest)
		if errdefs.IsNotFound(err) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		// For Docker's old format, containerd writes the manifest, and takes a compressed layer if the node has one.
		parts, err := images.Children(ctx, cs, d)
		isCarried := files[d.Digest] || files[digest.Digest(info.Labels[labels.LabelUncompressed])]
		if !isCarried && !images.IsManifestType(d.MediaType) {
			borrowed = append(borrowed, d.Digest.String())
		}
		return parts, err
	}), img.Target)
	if err != nil {
		return err
	}
	return guard(img.Name, borrowed)
}

var errDamaged = errors.New("the archive is damaged, copy it again")

// verify unpacks an image that has no name yet: one that cannot run must not take the name of one that can. Layers that are unpacked already, from
// another archive, are compared with their digests, since other nodes and clients get them as they are in this one.
func (c *catalog) verify(ctx context.Context, img images.Image) error {
	c.admission.ledger.Forget(img.Name)
	if err := c.prepareAhead(ctx, img); err != nil {
		return err
	}
	cs := c.client.ContentStore()
	manifest, err := images.Manifest(ctx, cs, img.Target, c.variant(ctx, img.Target))
	if err != nil {
		return err
	}
	want, err := images.RootFS(ctx, cs, manifest.Config)
	if err != nil {
		return err
	}
	for i, layer := range manifest.Layers {
		// The image would run on what another project has unpacked, for which its diff IDs must not be enough.
		if _, err := cs.Info(ctx, layer.Digest); err != nil && host.ImageGuardFrom(ctx) != nil {
			return host.MissingPartError{Digest: layer.Digest.String()}
		}
		if layer.MediaType == dirupload.MediaTypePart { // it is verified when it is decrypted
			continue
		}
		got, err := images.GetDiffID(ctx, cs, layer)
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		if err == nil && (i >= len(want) || got != want[i]) {
			return fmt.Errorf("%w: layer %d of image %s does not match its digest", errDamaged, i+1, img.Name)
		}
	}
	if host.ImageGuardFrom(ctx) != nil {
		return nil
	}
	// A bundle leaves out the layers of earlier images, for which this node may have only stand-ins.
	_, standIns := standin.With(ctx, cs, standin.Blobs{})
	return standIns.Add(ctx, c.client.ImageService(), img.Target)
}

// labelImported notes on images why they stay. It is done when all of an archive are here, so that an interrupted import is repeated.
func (c *catalog) labelImported(ctx context.Context, list []images.Image, o host.ImportOptions) (err error) {
	labels := map[string]string{}
	if o.Pin {
		labels[labelPinned] = "true"
	}
	if o.Archive.Name != "" {
		labels[archiveLabel(o.Archive.Name)] = o.Archive.Version
	}
	if len(labels) == 0 {
		return nil
	}
	for _, img := range list {
		err = errors.Join(err, c.setLabels(ctx, img.Name, maps.Clone(labels)))
	}
	return err
}

// archiveLabel hashes the name of a file, which may be too long for a label.
func archiveLabel(name string) string {
	sum := sha256.Sum256([]byte(name))
	return labelArchive + hex.EncodeToString(sum[:8])
}

// archiveLabels returns the labels of all archives that brought an image.
func archiveLabels(img images.Image) []string {
	keys := slices.Sorted(maps.Keys(img.Labels))
	return slices.DeleteFunc(keys, func(k string) bool { return !strings.HasPrefix(k, labelArchive) })
}

// HasArchive reports whether an archive was imported and all its images are still here and complete.
func (s *Store) HasArchive(ctx context.Context, a host.Archive) (bool, error) {
	ctx = s.scoped(ctx)
	all, err := s.client.ImageService().List(ctx)
	if err != nil {
		return false, fmt.Errorf("list images: %w", err)
	}
	found := false
	for _, img := range all {
		if img.Labels[archiveLabel(a.Name)] != a.Version {
			continue
		}
		if s.status(ctx, img.Target) != "" {
			return false, nil
		}
		found = true
	}
	return found, nil
}

// SetArchives sets which archives are in the images directory. Images of other archives are no longer kept for their sake.
func (s *Store) SetArchives(ctx context.Context, names []string) error {
	ctx = s.scoped(ctx)
	all, err := s.client.ImageService().List(ctx)
	if err != nil {
		return fmt.Errorf("list images: %w", err)
	}
	there := map[string]bool{}
	for _, n := range names {
		there[archiveLabel(n)] = true
	}
	for _, img := range all {
		gone := map[string]string{}
		for _, key := range archiveLabels(img) {
			if !there[key] {
				gone[key] = ""
			}
		}
		if len(gone) > 0 {
			err = errors.Join(err, s.setLabels(ctx, img.Name, gone))
			s.gc.trigger()
		}
	}
	return err
}

// beginNaming holds off the collector, and keeps the names that retainUsed gives, until end is called.
func (s *Store) beginNaming(ctx context.Context) (end func()) {
	s.removing.RLock() // the collector may have chosen an image whose name is about to move
	defer s.removing.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.imports++
	return func() { s.releaseRetained(context.WithoutCancel(ctx)) }
}

// retainUsed is called before a name goes to the digest next, which is empty if it is not known yet. If the image
// that loses the name is needed, it gets a second one, made of its digest. Tasks are pinned to digests, and neither
// their next start nor a rollback must need a registry.
func (s *Store) retainUsed(ctx context.Context, name, next string) error {
	img, err := s.client.ImageService().Get(ctx, name)
	if err != nil {
		return ignoreNotFound(err)
	}
	used, err := s.usedByTasks(ctx)
	if err != nil {
		return err
	}
	digest := img.Target.Digest.String()
	isNeeded := used[digest] || s.gc.mustKeep(digest)
	if digest == next || !isNeeded {
		return nil
	}
	if second, invalid := ociarchive.FullName(name, digest); invalid == nil {
		retained := images.Image{Name: second, Target: img.Target, Labels: map[string]string{labelRetained: "true"}}
		if _, err := s.client.ImageService().Create(ctx, retained); err != nil && !errdefs.IsAlreadyExists(err) {
			return fmt.Errorf("keep image %s: %w", second, err)
		}
	}
	return nil
}

// releaseRetained removes second names that are not needed: the image still has its first one, or nobody uses it any more. What cannot be removed
// now goes after the next import.
func (s *Store) releaseRetained(ctx context.Context) {
	defer s.gc.trigger() // the collector does nothing during an import
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.imports--; s.imports > 0 {
		return
	}
	used, err := s.usedByTasks(ctx)
	if err != nil {
		return
	}
	all, err := s.client.ImageService().List(ctx)
	if err != nil {
		return
	}
	named := map[string]bool{}
	for _, img := range all {
		if img.Labels[labelRetained] == "" {
			named[img.Target.Digest.String()] = true
		}
	}
	for _, img := range all {
		digest := img.Target.Digest.String()
		if img.Labels[labelRetained] != "" && (named[digest] || !used[digest] && !s.gc.mustKeep(digest)) {
			_ = s.client.ImageService().Delete(ctx, img.Name)
		}
	}
}
