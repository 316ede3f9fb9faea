// Package images keeps a node's images in containerd. It pulls and imports them, removes those that nobody needs when the disk gets full, and
// repairs what a crash has damaged.
package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/internal/chans"
)

const (
	// Snapshotter has the unpacked layers of images and the root file systems of tasks.
	Snapshotter = "overlayfs"
	// TaskPrefix begins the names of snapshots that are root file systems of tasks. All others are layers of images.
	TaskPrefix = "task-"
	// LabelDigest, on a container, has the digest of its image.
	LabelDigest = "warren.io/digest"
)

// GCRoot keeps a snapshot from containerd's garbage collection until a container refers to it.
var GCRoot = snapshots.WithLabels(map[string]string{"containerd.io/gc.root": "task"})

// Config says what a Store works with.
type Config struct {
	Client    *client.Client
	Namespace string // in containerd
	DataDir   string // on the file system that GC watches
	// ContentDir is where containerd keeps content. An existing containerd looks after its own: it is empty then.
	ContentDir string
	Registry   *registry.Source
	GC         GC
	Crash      *CrashMarker
	Log        logr.Logger
	// OnEvent is told what people should hear, OnMeasurement of pulls. Both must return at once.
	OnEvent       func(host.Event)
	OnMeasurement func(host.Measurement)
	// Wanted returns the images of all tasks that shall run here, by digest and by full name. ok is false while they are not known.
	Wanted func() (wanted map[string]bool, ok bool)
	// RollbackImages, if set, returns the digests and full names that a rollback may need. GC.Keep spares them.
	RollbackImages func(context.Context) ([]string, error)
	// RemoveSpareRoots, if set, removes the root file systems that no task uses now.
	RemoveSpareRoots func(context.Context) error
}

// Store has the images of a node.
type Store struct {
	*catalog
	added  chans.Signal // when images arrive other than by a pull
	pulled chans.Signal // when they arrive by the pulls of tasks
	cfg    Config
	ctx    context.Context //nolint:containedctx // that of the host
	pulls  *puller
	gc     *collector
	pushes *pushes
	// surveys are those of the last listing, by digest. A stored map is never changed.
	surveys atomic.Pointer[map[digest.Digest]survey]

	mu            sync.Mutex
	imports       int                       // in progress
	pausedImports int                       // those of them that wait for the collector
	incomplete    []string                  // images that lacked content when they were last checked
	tooLarge      map[host.Archive]diskSize // what archives of the images directory need that did not fit
}

var (
	_ host.ImageRetainer = (*Store)(nil)
	_ host.ContentStore  = (*Store)(nil)
	_ host.Pulls         = (*Store)(nil)
)

// New returns a store that works until ctx ends.
func New(ctx context.Context, cfg Config) *Store {
	s := &Store{cfg: cfg, ctx: ctx, catalog: &catalog{platform: matcherOf(RunnablePlatforms()...)}}
	s.admission = newAdmission(ctx, s)
	s.client = s.admission.disk.Guard(cfg.Client, standInStore{cfg.Client.ContentStore()}, standInDiffer{cfg.Client.DiffService()}, Snapshotter)
	s.pulls = newPuller(s.catalog, cfg.Registry, cfg.OnMeasurement)
	s.gc = &collector{store: s, wake: make(chan struct{}, 1)}
	s.pushes = &pushes{Store: s, current: map[string]*push{}, uploads: map[string]*upload{}}
	s.onUse, s.pulls.onFailed = s.gc.trigger, s.gc.trigger
	s.enableDeltas()
	if err := s.pulls.partials.adopt(ctx); err != nil {
		cfg.Log.Error(err, "cannot inspect the leftovers of unfinished pulls")
	}
	return s
}

// Run collects images, checks them after a crash and repairs them.
func (s *Store) Run() {
	var work sync.WaitGroup
	work.Go(s.gc.run)
	if s.cfg.ContentDir != "" {
		checker{s.catalog, s.cfg}.run(s.ctx)
	} else {
		s.cfg.Crash.Checked(time.Now())
	}
	s.repair()
	work.Wait()
}

// Close waits for pulls, which end with the store's context.
func (s *Store) Close() {
	s.pulls.work.Wait()
	s.pushes.endAll(s.ctx)
	s.pulls.partials.close()
	s.cfg.Registry.Close()
}

func (s *Store) scoped(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, s.cfg.Namespace)
}

// ListImages implements host.Images. They are sorted by name.
func (s *Store) ListImages(ctx context.Context) ([]host.Image, error) {
	ctx = s.scoped(ctx)
	all, err := s.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	list := s.describeAll(ctx, all)
	slices.SortFunc(list, func(a, b host.Image) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// RemoveImage implements host.Images.
func (s *Store) RemoveImage(ctx context.Context, ref string) error {
	ctx = s.scoped(ctx)
	found, err := s.named(ctx, ref)
	if err != nil {
		return fmt.Errorf("remove image %s: %w", ref, err)
	}
	containers, err := s.client.ContainerService().List(ctx)
	if err != nil {
		return fmt.Errorf("remove image %s: %w", ref, err)
	}
	for _, img := range found {
		for _, c := range containers {
			if c.Labels[LabelDigest] == img.Target.Digest.String() || c.Image == img.Name {
				return fmt.Errorf("remove image %s: task %s uses it", ref, c.ID)
			}
		}
	}
	for _, img := range found {
		if err := s.remove(ctx, img.Name); err != nil {
			return err
		}
	}
	return nil
}

// RemoveAll removes all images, and what unfinished pulls and pushes have left.
func (s *Store) RemoveAll(ctx context.Context) error {
	ctx = s.scoped(ctx)
	s.pulls.work.Wait()
	s.pushes.endAll(ctx)
	if err := s.pulls.partials.drop(ctx, func(string) bool { return false }); err != nil {
		return err
	}
	all, err := s.client.ImageService().List(ctx)
	for _, img := range all {
		err = errors.Join(err, s.remove(ctx, img.Name))
	}
	return err
}

// PinImage implements host.Images. An image stays pinned when its name gets other content.
func (s *Store) PinImage(ctx context.Context, ref string, pinned bool) error {
	ctx = s.scoped(ctx)
	found, err := s.named(ctx, ref)
	if err != nil {
		return fmt.Errorf("pin image %s: %w", ref, err)
	}
	value := ""
	if pinned {
		value = "true"
	}
	for _, img := range found {
		if img.Labels[labelPinned] != value {
			err = errors.Join(err, s.setLabels(ctx, img.Name, map[string]string{labelPinned: value}))
		}
	}
	if err != nil {
		return fmt.Errorf("pin image %s: %w", ref, err)
	}
	if !pinned {
		s.gc.trigger()
	}
	return nil
}

// TagImage implements host.Images. The new name is kept for the same reasons as the old one, and replaces a name that is only the digest.
func (s *Store) TagImage(ctx context.Context, ref, name string) (string, error) {
	ctx = s.scoped(ctx)
	full, err := ociarchive.TaggedName(name, "")
	if err != nil {
		return "", err
	}
	defer s.beginNaming(ctx)()
	found, err := s.named(ctx, ref)
	if err != nil {
		return "", fmt.Errorf("tag image %s: %w", ref, err)
	}
	if err := s.retainUsed(ctx, full, found[0].Target.Digest.String()); err != nil {
		return "", fmt.Errorf("tag image %s: %w", ref, err)
	}
	if _, err := s.put(ctx, images.Image{Name: full, Target: found[0].Target, Labels: usedNow(mergedLabels(found))}); err != nil {
		return "", fmt.Errorf("tag image %s: %w", ref, err)
	}
	for _, img := range found {
		if img.Name == img.Target.Digest.String() {
			err = errors.Join(err, s.client.ImageService().Delete(ctx, img.Name))
		}
	}
	s.announce()
	if err != nil {
		return full, fmt.Errorf("tag image %s: %w", ref, err)
	}
	return full, nil
}

// Find returns an image that is here, without the network, and host.ErrNotFound for one that has to be pulled. A pinned digest takes precedence
// over the tag in ref.
func (s *Store) Find(ctx context.Context, ref, pinned string) (*Image, error) {
	name, err := ociarchive.FullName(ref, pinned)
	if err != nil {
		return nil, err
	}
	img, err := s.get(ctx, name, ociarchive.PinnedDigest(ref, pinned))
	if err != nil {
		return nil, err
	}
	return s.prepare(WithPlatform(ctx, platformIn(ctx)), img) // no other variant will do
}

// Origin says from where Pull fetches an image.
type Origin struct {
	Credentials registry.TaskCredentials
	PeersOnly   bool
}

// Pull fetches an image from other nodes or its registry. It calls news with nil when the registry has answered, and again as soon as the digest and the platforms
// of the image are known. It gives up when the image arrives in another way:
// somebody imports it because no registry answers. added is from Added, before the image was looked for.
func (s *Store) Pull(ctx context.Context, ref, pinned string, from Origin, added <-chan struct{}, news func(*Image)) (*Image, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-added:
			if _, err := s.Find(ctx, ref, pinned); err == nil {
				cancel()
			}
		case <-ctx.Done():
		}
	}()
	img, err := s.pulls.pull(ctx, ref, pinned, source{creds: from.Credentials, peers: from.PeersOnly, forTask: true}, news)
	if err != nil && from.PeersOnly {
		return nil, err
	}
	if err != nil {
		return nil, s.pulls.explainMissing(ctx, ref, pinned, from.Credentials, err)
	}
	if pinned != "" {
		s.pulls.nameByTag(ctx, ref, img)
	}
	s.pulled.Broadcast()
	s.gc.noteArrival()
	return img, nil
}

// Pulled is like Added, for the images that Pull fetches.
func (s *Store) Pulled() <-chan struct{} { return s.pulled.Next() }

// Touch notes that an image, by digest or name, was used until now.
func (s *Store) Touch(ctx context.Context, ref string) {
	found, _ := s.named(ctx, ref)
	for _, img := range found {
		s.touch(ctx, img)
	}
}

// TriggerGC makes the store look soon whether images have to go: it is known now which ones tasks need.
func (s *Store) TriggerGC() { s.gc.trigger() }

// Warnings returns what is wrong with the images and does not keep the node from working.
func (s *Store) Warnings() (all []string) {
	if text := s.gc.warning(); text != "" {
		all = append(all, text)
	}
	s.mu.Lock()
	names := s.incomplete
	s.mu.Unlock()
	for _, name := range names {
		img, err := s.client.ImageService().Get(s.ctx, name)
		if err != nil {
			continue
		}
		if status := s.status(s.ctx, img.Target); status != "" {
			all = append(all, fmt.Sprintf("image %s: %s", name, status))
		}
	}
	return all
}

// explainFull begins an error with the most common cause, which containerd says last and after long paths.
func explainFull(err error) error {
	if err != nil && isFull(err) {
		return fmt.Errorf("the disk of this node is full: %w", err)
	}
	return err
}

func ignoreNotFound(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// Added returns a channel that is closed when images arrive other than by a pull. Get it before looking for an image, so that none is missed.
func (s *Store) Added() <-chan struct{} { return s.added.Next() }
