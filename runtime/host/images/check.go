package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	cfs "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// checker looks for content and unpacked layers that a crash has damaged, and removes them, so that they are fetched or unpacked again.
type checker struct {
	*catalog
	cfg Config
}

// run checks what the last run may have damaged. A killed process leaves what it wrote to the kernel: only content that was written since
// everything was known to be intact is read, and of the rest only the size is compared. A machine that goes down may leave anything: everything is
// read.
func (c checker) run(ctx context.Context) {
	last := c.cfg.Crash.crashed
	if last == nil {
		return
	}
	runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine, and its priority with it
	setIdlePriority()
	begun, since := time.Now(), last.Since
	if c.cfg.Crash.MachineCrashed() || since.After(begun) {
		since = time.Time{}
	}
	damaged, read, err := c.findDamaged(ctx, since)
	for _, d := range damaged {
		err = errors.Join(err, c.removeDamaged(ctx, d))
	}
	if err == nil && since.IsZero() {
		err = c.checkLayers(ctx)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		c.cfg.Log.Error(err, "cannot check images after a crash; the next start will try again")
	default:
		c.cfg.Log.Info("checked images after a crash", "all", since.IsZero(), "read", read, "damaged", len(damaged), "took", time.Since(begun).Round(time.Millisecond).String())
		c.cfg.Crash.Checked(begun)
	}
}

// setIdlePriority leaves this thread only the processor and disk time that nobody else wants.
func setIdlePriority() {
	const idleClass, whoProcess = 3, 1
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), 19)
	_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, whoProcess, uintptr(unix.Gettid()), idleClass<<13)
}

// checkRate is how many bytes a second are read. A slow card has more to give, and a node has tasks to run.
const checkRate = 32 << 20

// findDamaged returns the content that does not match its digest, and how many bytes it has read.
func (c checker) findDamaged(ctx context.Context, since time.Time) (damaged []digest.Digest, read int64, err error) {
	var all []content.Info
	err = c.client.ContentStore().Walk(ctx, func(i content.Info) error {
		all = append(all, i)
		return nil
	})
	if ignoreNotFound(err) != nil { // a new store has no list at all
		return nil, 0, fmt.Errorf("list content: %w", err)
	}
	r := &pacedReader{begun: time.Now()}
	for _, i := range all {
		intact, err := c.isIntact(ctx, i, since, r)
		if ctx.Err() != nil {
			return damaged, r.done, ctx.Err()
		}
		if err != nil {
			return damaged, r.done, fmt.Errorf("check content %s: %w", i.Digest, err)
		}
		if !intact {
			damaged = append(damaged, i.Digest)
		}
	}
	return damaged, r.done, nil
}

// isIntact checks one piece of content. One that is gone meanwhile counts as intact.
func (c checker) isIntact(ctx context.Context, i content.Info, since time.Time, r *pacedReader) (bool, error) {
	if _, err := c.client.ContentStore().Info(ctx, i.Digest); errdefs.IsNotFound(err) {
		return true, nil
	}
	data, err := c.client.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: i.Digest, Size: i.Size})
	if errdefs.IsNotFound(err) {
		return false, nil // there is a record without a file
	}
	if err != nil {
		return false, err
	}
	defer data.Close()
	if data.Size() != i.Size {
		return false, nil
	}
	written := i.CreatedAt
	if info, err := os.Stat(c.blobPath(i.Digest)); err == nil {
		written = latest(info.ModTime(), i.CreatedAt)
	}
	if written.Before(since) || i.Digest.Algorithm() != digest.SHA256 {
		return true, nil
	}
	sum := sha256.New()
	if err := r.read(ctx, sum, io.NewSectionReader(data, 0, data.Size())); err != nil {
		return false, err
	}
	return hex.EncodeToString(sum.Sum(nil)) == i.Digest.Encoded(), nil
}

func (c checker) blobPath(d digest.Digest) string {
	return blobPath(c.cfg.ContentDir, d)
}

// removeDamaged removes a piece of content. The file goes first, or containerd would take it for complete when it is fetched again.
func (c checker) removeDamaged(ctx context.Context, d digest.Digest) error {
	c.cfg.Log.Info("content is damaged and is removed", "digest", d.String())
	err := os.Remove(c.blobPath(d))
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = ignoreNotFound(c.client.ContentStore().Delete(ctx, d))
	}
	if err != nil {
		return fmt.Errorf("remove damaged content %s: %w", d, err)
	}
	return nil
}

// pacedReader reads no faster than checkRate.
type pacedReader struct {
	done  int64
	begun time.Time
}

func (p *pacedReader) read(ctx context.Context, into hash.Hash, r io.Reader) error {
	buf := make([]byte, 1<<20)
	for {
		n, err := r.Read(buf)
		_, _ = into.Write(buf[:n])
		p.done += int64(n)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		ahead := time.Duration(p.done*int64(time.Second)/checkRate) - time.Since(p.begun)
		if !delay.Sleep(ctx, max(0, ahead)) {
			return ctx.Err()
		}
	}
}

// checkLayers removes unpacked layers that have lost files since containerd noted their size, unless a task runs on them. They are unpacked again
// when they are needed.
func (c checker) checkLayers(ctx context.Context) error {
	var damaged []string
	err := c.client.SnapshotService(Snapshotter).Walk(ctx, func(ctx context.Context, s snapshots.Info) error {
		if s.Kind != snapshots.KindCommitted {
			return nil
		}
		intact, err := c.isLayerIntact(ctx, s.Name)
		if err == nil && !intact {
			damaged = append(damaged, s.Name)
		}
		return err
	})
	if ignoreNotFound(err) != nil {
		return fmt.Errorf("check unpacked layers: %w", err)
	}
	if len(damaged) == 0 {
		return nil
	}
	children, err := c.snapshotsInUse(ctx)
	if err != nil {
		return fmt.Errorf("check unpacked layers: %w", err)
	}
	for _, name := range damaged {
		if err := c.removeLayer(ctx, name, children); err != nil {
			return err
		}
	}
	return nil
}

// snapshotsInUse returns the children of each snapshot. It first removes the spare root file systems: a task that
// crashes because of a damaged layer would keep that layer forever.
func (c checker) snapshotsInUse(ctx context.Context) (map[string][]string, error) {
	if c.cfg.RemoveSpareRoots != nil {
		if err := c.cfg.RemoveSpareRoots(ctx); err != nil {
			return nil, err
		}
	}
	children := map[string][]string{}
	return children, c.client.SnapshotService(Snapshotter).Walk(ctx, func(_ context.Context, s snapshots.Info) error {
		if s.Name != inspection {
			children[s.Parent] = append(children[s.Parent], s.Name)
		}
		return nil
	})
}

// userOf returns the container that runs on a root file system, or else the name of that.
func (c checker) userOf(ctx context.Context, root string) string {
	all, _ := c.client.ContainerService().List(ctx)
	name, latest := strings.TrimPrefix(root, TaskPrefix), time.Time{}
	for _, container := range all { // its earlier users still name it
		if container.SnapshotKey == root && container.UpdatedAt.After(latest) {
			name, latest = container.ID, container.UpdatedAt
		}
	}
	return name
}

// isLayerIntact compares a layer with its size when it was unpacked. One that is gone meanwhile counts as intact.
func (c checker) isLayerIntact(ctx context.Context, name string) (bool, error) {
	was, err := c.client.SnapshotService(Snapshotter).Usage(ctx, name)
	if err != nil {
		return true, ignoreNotFound(err)
	}
	dir, err := c.layerDir(ctx, name)
	if err != nil || dir == "" {
		return true, err
	}
	is, err := cfs.DiskUsage(ctx, dir)
	if err != nil {
		return false, fmt.Errorf("check layer %s: %w", name, err)
	}
	return is.Inodes >= was.Inodes && is.Size >= was.Size, nil
}

// inspection is the snapshot through which layers are looked at, one after the other. If a kill leaves one, the host removes it with those of tasks.
const inspection = TaskPrefix + "look"

// layerDir returns the directory with a layer's files. containerd names it only to those who mount the layer.
func (c checker) layerDir(ctx context.Context, name string) (string, error) {
	layers := c.client.SnapshotService(Snapshotter)
	if err := ignoreNotFound(layers.Remove(ctx, inspection)); err != nil {
		return "", err
	}
	// Without the label, containerd may collect the view meanwhile, and would believe forever that the layer has a child.
	mounts, err := layers.View(ctx, inspection, name, GCRoot)
	if err != nil {
		return "", ignoreNotFound(err)
	}
	defer func() { _ = layers.Remove(context.WithoutCancel(ctx), inspection) }()
	return topLayerDir(mounts), nil
}

func topLayerDir(mounts []mount.Mount) string {
	if len(mounts) != 1 {
		return ""
	}
	for _, o := range mounts[0].Options {
		if dirs, ok := strings.CutPrefix(o, "lowerdir="); ok {
			top, _, _ := strings.Cut(dirs, ":")
			return top
		}
	}
	if mounts[0].Type == "bind" {
		return mounts[0].Source
	}
	return ""
}

// removeLayer removes a damaged layer and all layers on it, unless a task runs on one of them.
func (c checker) removeLayer(ctx context.Context, name string, children map[string][]string) error {
	all := []string{name}
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	if i := slices.IndexFunc(all, func(n string) bool { return strings.HasPrefix(n, TaskPrefix) }); i >= 0 {
		c.cfg.Log.Info("an unpacked layer is damaged and in use", "layer", name, "by", all[i])
		c.cfg.OnEvent(host.Event{Warning: true, Reason: host.ReasonImageDamaged, Message: fmt.Sprintf(
			"an unpacked layer has lost files, and %s runs on it; stop the tasks of that image, then: warrenctl image rm and import or pull it again",
			c.userOf(ctx, all[i]))})
		return nil
	}
	c.cfg.Log.Info("removing a damaged unpacked layer", "layer", name)
	for _, n := range slices.Backward(all) {
		if err := ignoreNotFound(c.client.SnapshotService(Snapshotter).Remove(ctx, n)); err != nil {
			return fmt.Errorf("remove damaged layer %s: %w", n, err)
		}
	}
	return nil
}
