package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/standin"
)

// Image is an image that is here, unpacked, and runs on this machine.
type Image struct {
	Name        string
	Digest      string // of what the name refers to: the index, if there is one
	Platforms   []string
	Config      ocispec.ImageConfig
	ChainID     string // the snapshot of its topmost layer
	Healthcheck *Healthcheck

	pull host.Pull // the last state of the pull that has returned it
}

// Healthcheck is what an image has in HEALTHCHECK, which Docker has added to the image configuration. Shell runs commands of the form CMD-SHELL.
type Healthcheck struct {
	Test                           []string
	Interval, Timeout, StartPeriod time.Duration
	Retries                        int
	Shell                          []string `json:"-"`
}

// PlatformError says that an image has no variant for this machine.
type PlatformError struct {
	Ref, Digest string
	Platforms   []string // that it has
	Wanted      string   // the platform of the template, or ""
}

// Error implements error.
func (e *PlatformError) Error() string {
	usable := v1.UsablePlatforms(RunnablePlatforms(), e.Wanted)
	if len(usable) == 0 {
		return fmt.Sprintf("image %s is wanted for %s, which this node cannot run", e.Ref, e.Wanted)
	}
	return fmt.Sprintf("image %s has no variant for %s, only for %s", e.Ref, strings.Join(usable, " or "), strings.Join(e.Platforms, ", "))
}

// catalog reads and changes the images that are here, and knows when they were used.
type catalog struct {
	client   *client.Client
	platform platforms.MatchComparer // of all that this machine runs
	onUse    func()
	// admission is asked before an image is fetched or unpacked.
	admission *admission
	// removing is held for writing while the collector chooses and removes an image, and for reading while one is prepared. Whoever prepares an
	// image has said before that it is wanted.
	removing sync.RWMutex

	useMutex sync.Mutex
	used     map[string]time.Time // when, by digest

	naming  sync.Mutex // from looking at a name until it has moved
	serials serials
}

// get returns the image with a name, or else any with the digest, since a digest says what to run under whatever name.
func (c *catalog) get(ctx context.Context, name, digest string) (images.Image, error) {
	img, err := c.client.ImageService().Get(ctx, name)
	if err == nil || !errdefs.IsNotFound(err) {
		return img, err
	}
	if digest != "" {
		same, err := c.client.ImageService().List(ctx, "target.digest=="+digest)
		if err != nil {
			return images.Image{}, err
		}
		if len(same) > 0 {
			return same[0], nil
		}
	}
	return images.Image{}, fmt.Errorf("image %s: %w", name, host.ErrNotFound)
}

// named returns the image with a name, or all names of a digest.
func (c *catalog) named(ctx context.Context, ref string) ([]images.Image, error) {
	if strings.HasPrefix(ref, "sha256:") {
		found, err := c.client.ImageService().List(ctx, "target.digest=="+ref)
		if err == nil && len(found) == 0 {
			err = host.ErrNotFound
		}
		return found, err
	}
	name, err := ociarchive.FullName(ref, "")
	if err != nil {
		return nil, err
	}
	img, err := c.client.ImageService().Get(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil, host.ErrNotFound
	}
	return []images.Image{img}, err
}

// put gives an image its name, which another one may have had.
func (c *catalog) put(ctx context.Context, img images.Image) (images.Image, error) {
	c.naming.Lock()
	defer c.naming.Unlock()
	return c.putLocked(ctx, img)
}

// putLocked is put for a caller that holds c.naming.
func (c *catalog) putLocked(ctx context.Context, img images.Image) (images.Image, error) {
	fields := []string{"target"}
	if img.Labels != nil {
		fields = append(fields, "labels")
		if err := c.serials.assign(ctx, c.client.ImageService(), img.Labels); err != nil {
			return img, err
		}
	}
	for {
		stored, err := c.client.ImageService().Update(ctx, img, fields...)
		if errdefs.IsNotFound(err) {
			stored, err = c.client.ImageService().Create(ctx, img)
		}
		if !errdefs.IsAlreadyExists(err) { // somebody else has created it in between
			return stored, err
		}
	}
}

func (c *catalog) remove(ctx context.Context, name string) error {
	if err := ignoreNotFound(c.client.ImageService().Delete(ctx, name, images.SynchronousDelete())); err != nil {
		return fmt.Errorf("remove image %s: %w", name, err)
	}
	return nil
}

// withSyncedUnpack has the files of a layer reach the disk before containerd notes that it is unpacked. Otherwise a power cut soon after leaves a
// layer that counts as complete and has empty files. The containerd inside this process is configured so; this is for an existing one.
var withSyncedUnpack = client.WithUnpackApplyOpts(diff.WithSyncFs(true))

// prepare makes sure that an image is complete and unpacked. The error is host.ErrNotFound if content is missing.
func (c *catalog) prepare(ctx context.Context, img images.Image) (*Image, error) {
	if c.isUpload(ctx, img) {
		return c.keepPacked(ctx, img)
	}
	prepared, err := c.open(ctx, img)
	if !errors.Is(err, errPacked) {
		return prepared, err
	}
	if err := c.admission.unpack(ctx, img); err != nil {
		return nil, err
	}
	return c.open(ctx, img)
}

var errPacked = fmt.Errorf("the image is not unpacked: %w", host.ErrNotFound)

// open is like prepare, but returns errPacked instead of unpacking.
func (c *catalog) open(ctx context.Context, img images.Image) (*Image, error) {
	c.removing.RLock()
	defer c.removing.RUnlock()
	variant := c.variant(ctx, img.Target)
	manifest, err := images.Manifest(ctx, c.client.ContentStore(), img.Target, variant)
	var config struct {
		ocispec.Image
		Config struct {
			ocispec.ImageConfig
			Healthcheck *Healthcheck
			Shell       []string
		} `json:"config"`
	}
	if err == nil {
		err = c.readJSON(ctx, manifest.Config, &config)
	}
	if err != nil {
		return nil, c.explain(ctx, img.Name, img.Target, err)
	}
	if !c.platform.Match(config.Platform) {
		return nil, &PlatformError{img.Name, img.Target.Digest.String(), []string{platforms.Format(config.Platform)}, platformIn(ctx)}
	}
	chain := identity.ChainID(config.RootFS.DiffIDs).String()
	if _, err := c.client.SnapshotService(Snapshotter).Stat(ctx, chain); errdefs.IsNotFound(err) {
		if len(config.RootFS.DiffIDs) > 0 {
			return nil, errPacked
		}
	} else if err != nil {
		return nil, err
	}
	c.touch(ctx, img)
	health := config.Config.Healthcheck
	if health != nil {
		if health.Shell = config.Config.Shell; len(health.Shell) == 0 {
			health.Shell = []string{"/bin/sh", "-c"}
		}
	}
	return &Image{Name: img.Name, Digest: img.Target.Digest.String(), Platforms: c.platformsOf(ctx, img.Target),
		Config: config.Config.ImageConfig, ChainID: chain, Healthcheck: health}, nil
}

// explain tells an incomplete image from one that was not made for this machine.
func (c *catalog) explain(ctx context.Context, name string, target ocispec.Descriptor, cause error) error {
	if !errdefs.IsNotFound(cause) {
		return fmt.Errorf("read image %s: %w", name, cause)
	}
	if has := c.platformsOf(ctx, target); len(has) > 0 && !matchesAny(wanted(ctx), has) {
		return &PlatformError{name, target.Digest.String(), has, platformIn(ctx)}
	}
	return fmt.Errorf("read image %s: %v: %w", name, cause, host.ErrNotFound)
}

func matchesAny(m platforms.Matcher, has []string) bool {
	return slices.ContainsFunc(has, func(text string) bool {
		p, err := platforms.Parse(text)
		return err == nil && m.Match(p)
	})
}

// platformsOf returns the platforms that target was made for, as far as its content is here.
func (c *catalog) platformsOf(ctx context.Context, target ocispec.Descriptor) (has []string) {
	add := func(p ocispec.Platform) {
		if p.OS != "" && p.OS != noPlatform {
			has = append(has, platforms.Format(platforms.Normalize(p)))
		}
	}
	var index ocispec.Index
	var manifest ocispec.Manifest
	var config ocispec.Image
	switch {
	case !images.IsIndexType(target.MediaType):
		if c.readJSON(ctx, target, &manifest) == nil && c.readJSON(ctx, manifest.Config, &config) == nil {
			add(config.Platform)
		}
	case c.readJSON(ctx, target, &index) == nil:
		for _, m := range index.Manifests {
			if m.Platform != nil {
				add(*m.Platform)
			} else {
				has = append(has, c.platformsOf(ctx, m)...)
			}
		}
	}
	slices.Sort(has)
	return slices.Compact(has)
}

func (c *catalog) readJSON(ctx context.Context, d ocispec.Descriptor, into any) error {
	data, err := content.ReadBlob(ctx, c.client.ContentStore(), d)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// status says what an image lacks for this machine. It is empty for a complete one.
func (c *catalog) status(ctx context.Context, target ocispec.Descriptor) string {
	available, required, _, missing, err := images.Check(ctx, c.client.ContentStore(), target, c.variant(ctx, target))
	if len(missing) > 0 {
		standIns := standin.Of(ctx, c.client.ContentStore(), target)
		missing = slices.DeleteFunc(missing, func(d ocispec.Descriptor) bool { return standIns[d.Digest].Digest != "" })
	}
	switch {
	case err != nil:
		return "Damaged"
	case !available:
		if has := c.platformsOf(ctx, target); len(has) > 0 && !matchesAny(wanted(ctx), has) {
			return "" // it is kept for other machines
		}
		return "Incomplete"
	case len(missing) > 0:
		return fmt.Sprintf("Incomplete (%d of %d)", len(required)-len(missing), len(required))
	}
	return ""
}

// walk visits the content of an image that is here, each piece once, for all platforms. Stand-ins are part of it.
func (c *catalog) walk(ctx context.Context, target ocispec.Descriptor, visit func(ocispec.Descriptor, content.Info)) error {
	return c.walkAll(ctx, target, func(d ocispec.Descriptor, info content.Info, isHere bool) {
		if isHere {
			visit(d, info)
		}
	})
}

// walkAll is like walk, but also visits the missing content that the rest refers to.
func (c *catalog) walkAll(ctx context.Context, target ocispec.Descriptor, visit func(ocispec.Descriptor, content.Info, bool)) error {
	cs, seen := c.client.ContentStore(), map[string]bool{}
	return images.Walk(ctx, images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if seen[d.Digest.String()] {
			return nil, images.ErrSkipDesc
		}
		seen[d.Digest.String()] = true
		info, err := cs.Info(ctx, d.Digest)
		visit(d, info, err == nil)
		if err != nil {
			return nil, images.ErrSkipDesc
		}
		parts, err := images.Children(ctx, cs, d)
		return slices.AppendSeq(parts, maps.Values(standin.HeldBy(ctx, cs, info))), err
	}), target)
}

// usedByTasks returns the digests of the images that tasks of this node run, or have run last.
func (c *catalog) usedByTasks(ctx context.Context) (map[string]bool, error) {
	all, err := c.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	used := map[string]bool{}
	for _, container := range all {
		used[container.Labels[LabelDigest]] = true
	}
	return used, nil
}
