package images

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/images/archive"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host"
)

func (p pushed) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p pushed) list() []host.Image {
	p.t.Helper()
	all, err := p.ListImages(p.t.Context())
	p.check(err)
	return all
}

// commits returns how often f writes containerd's database.
func (p pushed) commits(f func()) int {
	count := 0
	p.db.RegisterMutationCallback(func(bool) { count++ })
	f()
	return count
}

func TestNewNameIsOneCommit(t *testing.T) {
	p := newPushed(t) // all images count as needed
	for i := range 5 {
		p.push("web", strconv.Itoa(i), strconv.Itoa(i))
	}
	got := p.commits(func() {
		_, err := p.TagImage(t.Context(), "web:1", "web:stable")
		p.check(err)
	})
	if got != 1 {
		t.Errorf("commits = %d, want 1", got)
	}
}

func TestImportSkipsPresentBlobs(t *testing.T) {
	p := newPushed(t)
	p.push("web", "1", "base")
	base := digest.FromString("base")
	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	files := map[string]string{
		"blobs/sha256/" + base.Encoded(): "base", "index.json": "{}", "oci-layout": `{"imageLayoutVersion":"1.0.0"}`,
	}
	for name, text := range files {
		p.check(w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))}))
		_, err := w.Write([]byte(text))
		p.check(err)
	}
	p.check(w.Close())
	ctx, _, err := p.client.WithLease(p.scoped(t.Context()), leases.WithID("import"))
	p.check(err)
	load := func() {
		_, err := archive.ImportIndex(ctx, &importStore{Store: p.client.ContentStore()}, bytes.NewReader(packed.Bytes()))
		p.check(err)
	}
	if got := p.commits(load); got != 1 {
		t.Errorf("commits = %d, want 1, for the lease", got)
	}
	p.check(p.RemoveAll(t.Context()))
	p.collect()
	if !p.has("base") {
		t.Fatal("the lease of the import does not hold the blob")
	}
	p.check(os.Remove(blobPath(p.dir, base)))
	load()
	if !p.has("base") {
		t.Error("the import has not restored a lost file")
	}
}

func TestSourceIsNotedOnManifestsOnly(t *testing.T) {
	p := newPushed(t)
	p.push("web", "1", "layer")
	ctx, cs := p.scoped(t.Context()), WithoutSourceLabels(p.client.ContentStore())
	found, err := p.named(ctx, "web:1")
	p.check(err)
	label, err := docker.AppendDistributionSourceLabel(cs, "a.io/web:1")
	p.check(err)
	pull := images.Handlers(images.ChildrenHandler(cs), label)
	if got := p.commits(func() { p.check(images.Walk(ctx, pull, found[0].Target)) }); got != 1 {
		t.Errorf("commits = %d, want 1", got)
	}
	if p.imported(ctx, images.Image{Target: found[0].Target}) {
		t.Error("a pulled image counts as imported")
	}
}

func TestListingReadsOnlyWhatChanged(t *testing.T) {
	p := newPushed(t)
	p.push("web", "1", "layer")
	reading := testing.AllocsPerRun(3, func() { p.list() })
	p.cfg.ContentDir = p.dir
	if got := testing.AllocsPerRun(3, func() { p.list() }); got > reading/3 {
		t.Errorf("allocations = %.0f, want less than a third of %.0f", got, reading)
	}
	p.check(os.Remove(blobPath(p.dir, digest.Digest(p.list()[0].Digest))))
	if p.list()[0].Status == "" {
		t.Error("an image without its manifest is listed as complete")
	}
}

func TestOldVersions(t *testing.T) {
	for name, c := range map[string]struct {
		gc      GC
		removed []int
		events  int
	}{
		"only what tasks have fetched": {removed: []int{5, 6}},
		"not what was used recently":   {gc: GC{MinAge: 11*time.Hour + time.Minute}, removed: []int{5}},
		"all with a number to keep":    {gc: GC{Keep: 12}, removed: []int{2, 3, 5}, events: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, events := newPushed(t), 0
				p.cfg.GC = c.gc
				p.cfg.OnEvent = func(host.Event) { events++ }
				ctx := p.scoped(t.Context())
				var all []images.Image
				for i := range 17 {
					img, err := p.cache(i)
					p.check(err)
					all = append(all, img)
					<-time.After(time.Hour)
				}
				p.check(p.Protect(ctx, []string{all[0].Target.Digest.String()}))
				p.check(p.PinImage(ctx, all[1].Name, true))
				p.check(p.setLabels(ctx, all[2].Name, map[string]string{labelSource: host.FromArchive}))
				_, err := p.requested(ctx, all[3])
				p.check(err)
				_, err = p.client.ImageService().Create(ctx, images.Image{Name: "a.io/other:1", Target: all[4].Target})
				p.check(err)

				if got := p.commits(func() { p.check(p.gc.removeOldVersions(ctx)) }); got != 0 {
					t.Errorf("commits without an arrival = %d, want 0", got)
				}
				p.gc.noteArrival()
				p.check(p.gc.removeOldVersions(ctx))
				var removed []int
				for i, img := range all {
					if _, err := p.named(ctx, img.Name); err != nil {
						removed = append(removed, i)
					}
				}
				if !slices.Equal(removed, c.removed) || events != c.events {
					t.Errorf("removed %v with %d events, want %v with %d", removed, events, c.removed, c.events)
				}
			})
		})
	}
}

func TestLastArrivalsOutlastAWrongClock(t *testing.T) {
	p := newPushed(t)
	p.cfg.GC = GC{Keep: 1}
	p.cfg.OnEvent = func(host.Event) {}
	ctx := p.scoped(t.Context())
	p.check(p.Protect(ctx, nil))
	for i, tag := range []string{"1", "2"} {
		p.push("web", tag, tag)
		ahead := time.Now().AddDate(i+1, 0, 0).Format(time.RFC3339)
		p.check(p.setLabels(ctx, "docker.io/library/web:"+tag, map[string]string{labelUsed: ahead}))
	}
	p.serials.last = 0 // as after a restart
	p.push("web", "3", "3")
	p.check(p.gc.removeOldVersions(ctx))
	for name, want := range map[string]bool{"web:1": false, "web:2": true, "web:3": true} {
		if _, err := p.named(ctx, name); (err == nil) != want {
			t.Errorf("%s is kept: %t, want %t", name, err == nil, want)
		}
	}
}

func TestImagesOfRollbacksOutlastTheLimit(t *testing.T) {
	p := newPushed(t)
	p.cfg.GC = GC{Keep: 1}
	p.cfg.OnEvent = func(host.Event) {}
	ctx := p.scoped(t.Context())
	p.check(p.Protect(ctx, nil))
	for _, tag := range []string{"1", "2", "3", "4", "5"} {
		p.push("web", tag, tag)
	}
	ahead := time.Now().Add(time.Hour).Format(time.RFC3339)
	p.check(p.setLabels(ctx, "docker.io/library/web:5", map[string]string{labelUsed: ahead}))
	p.cfg.RollbackImages = func(context.Context) ([]string, error) { return nil, context.DeadlineExceeded }
	p.removing.RLock()
	if err := p.gc.removeOldVersions(ctx); !errors.Is(err, ErrBusy) {
		t.Errorf("while an image is unpacked: got %v, want ErrBusy without asking the cluster", err)
	}
	p.removing.RUnlock()
	if p.gc.removeOldVersions(ctx) == nil {
		t.Error("no error although the cluster does not answer")
	}
	second, err := p.client.ImageService().Get(ctx, "docker.io/library/web:2")
	p.check(err)
	p.cfg.RollbackImages = func(context.Context) ([]string, error) {
		return []string{"docker.io/library/web:1", second.Target.Digest.String()}, nil
	}
	p.check(p.gc.removeOldVersions(ctx))
	for name, want := range map[string]bool{"web:1": true, "web:2": true, "web:3": false, "web:5": true} {
		if _, err := p.named(ctx, name); (err == nil) != want {
			t.Errorf("%s is kept: %t, want %t", name, err == nil, want)
		}
	}
}

func TestFailedNamingIsNoArrival(t *testing.T) {
	p := newPushed(t)
	p.beginNaming(p.scoped(t.Context()))()
	if p.gc.arrived.Load() {
		t.Error("old versions may go although no image has come")
	}
}

func TestMovedTagIsCachedUnlessRequested(t *testing.T) {
	p := newPushed(t)
	ctx := p.scoped(t.Context())
	move := func(version int) images.Image {
		img, err := p.cache(version)
		p.check(err)
		p.check(p.MoveTag(ctx, "a.io/web:stable", &Image{Name: img.Name, Digest: img.Target.Digest.String()}))
		img, err = p.client.ImageService().Get(ctx, "a.io/web:stable")
		p.check(err)
		return img
	}
	first := move(1)
	if !isCached(first) {
		t.Error("a tag that only a task has asked for would stay for ever")
	}
	_, err := p.requested(ctx, first)
	p.check(err)
	if isCached(move(2)) {
		t.Error("a tag that a user has asked for may be removed")
	}
}

func TestResumedPullLeavesTagOfPush(t *testing.T) {
	p := newPushed(t)
	ctx := p.scoped(t.Context())
	p.pulls.partials.release(ctx, "docker.io/library/web:1", os.ErrDeadlineExceeded)
	if !p.pulls.partials.waits("docker.io/library/web:1") {
		t.Fatal("the failed pull is not remembered")
	}
	p.push("web", "1", "layer")
	pulled, err := p.cache(1)
	p.check(err)
	p.pulls.nameByTag(ctx, "web:1", &Image{Name: pulled.Name})
	found, err := p.named(ctx, "web:1")
	p.check(err)
	if found[0].Target.Digest == pulled.Target.Digest {
		t.Error("the pushed image has lost its name")
	}
}

// cache records a version as if it had been fetched for a task.
func (p pushed) cache(version int) (images.Image, error) {
	name := fmt.Sprintf("a.io/web:%d", version)
	return p.client.ImageService().Create(p.scoped(p.t.Context()), images.Image{
		Name: name, Target: descriptor(images.MediaTypeDockerSchema2Manifest, name),
		Labels: map[string]string{labelCached: "true", labelSource: host.FromNode},
	})
}
