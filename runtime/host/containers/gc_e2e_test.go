//go:build e2e

package containers

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// eventLog are what a host wanted people to hear.
type eventLog struct {
	mu  sync.Mutex
	all []host.Event
}

func (r *eventLog) add(x host.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, x)
}

// of returns the messages with a reason.
func (r *eventLog) of(reason string) (out []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.all {
		if x.Reason == reason {
			out = append(out, x.Message)
		}
	}
	return out
}

// until waits for a condition that must come true.
func (w *harness) until(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			if w.host == nil {
				w.t.Fatalf("in vain: %s", what)
			}
			w.t.Fatalf("in vain: %s; images %q, remarks %+v", what, w.names(), w.events.all)
		}
	}
}

// noise is so many bytes that do not compress.
func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b)
	return b
}

// archiveOf is an archive in docker's form.
func archiveOf(t *testing.T, tag string, img ggcr.Image) []byte {
	t.Helper()
	ref, err := name.NewTag(tag)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := tarball.Write(ref, img, &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func (w *harness) importRandom(tag string, o host.ImportOptions) string {
	w.t.Helper()
	list, err := w.host.ImportImage(bg(), bytes.NewReader(archiveOf(w.t, tag, variant(w.t, runtime.GOARCH, string(noise(1<<20))))), o)
	if err != nil {
		w.t.Fatal(err)
	}
	return list[0].Digest
}

// asPulled makes imported images look like ones from a registry.
func (w *harness) asPulled(tags ...string) {
	w.t.Helper()
	const label = "warren.io/source"
	for _, tag := range tags {
		img, err := w.host.client.ImageService().Get(w.host.ctx, "docker.io/library/"+tag)
		must(w.t, err)
		img.Labels[label] = host.FromRegistry
		_, err = w.host.client.ImageService().Update(w.host.ctx, img, "labels."+label)
		must(w.t, err)
	}
}

// names are those of all images, in short.
func (w *harness) names() (out []string) {
	list, err := w.host.ListImages(bg())
	if err != nil {
		w.t.Fatal(err)
	}
	for _, i := range list {
		out = append(out, strings.TrimPrefix(i.Name, "index.docker.io/library/"))
	}
	return out
}

// smallDisk puts the data directory on a disk of its own.
func (w *harness) smallDisk(size string) {
	w.t.Helper()
	if err := errors.Join(os.MkdirAll(w.data, 0o755), syscall.Mount("tmpfs", w.data, "tmpfs", 0, "size="+size)); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = syscall.Unmount(w.data, syscall.MNT_DETACH) })
}

// diskUse returns how much of a file system is in use, in bytes and in percent as df counts.
func diskUse(t *testing.T, dir string) (used uint64, percent int) {
	t.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	blocks := st.Blocks - st.Bfree
	return blocks * uint64(st.Bsize), int(blocks * 100 / (blocks + st.Bavail))
}

// TestCollect: a full disk costs the images that nobody needs, the one that was unused for longest first, and no others.
func TestCollect(t *testing.T) {
	w := emptyHarness(t)
	w.smallDisk("100M")
	w.open()
	pinned := w.importRandom("pinned:1", host.ImportOptions{Pin: true})
	served := w.importRandom("served:1", host.ImportOptions{})
	w.importRandom("named:1", host.ImportOptions{})
	w.importRandom("run:1", host.ImportOptions{})
	w.importRandom("dir:1", host.ImportOptions{Archive: host.Archive{Name: "a.tar", Version: "1"}})
	w.importRandom("own:1", host.ImportOptions{})
	copied := w.importRandom("copied:1", host.ImportOptions{})
	w.importRandom("old:1", host.ImportOptions{})
	w.importRandom("new:1", host.ImportOptions{})
	w.asPulled("pinned:1", "served:1", "named:1", "run:1", "dir:1", "copied:1", "old:1", "new:1")
	run := task("run", "sleep")
	run.Template.Image = "run:1"
	before, percent := diskUse(t, w.data)

	w.reopen(images.GC{High: percent - 1, Low: percent - 2})
	w.host.KeepImports([]string{copied})
	if err := w.host.Collect(bg()); !errors.Is(err, images.ErrBusy) {
		t.Errorf("collects before it knows what is needed: %v", err)
	}
	w.set(run)
	w.awaitPhase("run", host.Running)
	if err := w.host.Collect(bg()); !errors.Is(err, images.ErrBusy) {
		t.Errorf("collects before it knows what services need: %v", err)
	}
	w.protect(served, "named:1")
	w.until("the oldest is gone", func() bool { return !slices.Contains(w.names(), "docker.io/library/old:1") })
	if !slices.Contains(w.names(), "docker.io/library/new:1") {
		t.Errorf("more than needed is gone: %q", w.names())
	}
	w.until("it is told", func() bool { return len(w.events.of(host.ReasonImagesRemoved)) == 1 })
	if text := w.events.of(host.ReasonImagesRemoved)[0]; !strings.Contains(text, "removed docker.io/library/old:1: "+w.data+" was ") {
		t.Error(text)
	}
	if after, _ := diskUse(t, w.data); after+5<<20 > before {
		t.Errorf("%d bytes in use before, %d after 5 MiB of content and files are gone", before, after)
	}

	// What all are needed for is told, once.
	w.reopen(images.GC{High: 1, Low: 0})
	w.host.KeepImports([]string{copied})
	w.set(run)
	w.protect(served, "named:1")
	w.until("nothing is left to remove", func() bool { return len(w.host.Warnings()) == 1 })
	want := []string{"docker.io/library/copied:1", "docker.io/library/dir:1", "docker.io/library/named:1", "docker.io/library/own:1",
		"docker.io/library/pinned:1", "docker.io/library/run:1", "docker.io/library/served:1"}
	if got := w.names(); !slices.Equal(got, want) {
		t.Errorf("left are %q, want %q", got, want)
	}
	w.until("that is told", func() bool { return len(w.events.of(host.ReasonDiskFull)) > 0 })
	_ = w.host.Collect(bg())
	if text := fmt.Sprint(w.events.of(host.ReasonDiskFull)); !strings.HasSuffix(text, "no image can be removed: 1 in use by tasks, 2 of services, 1 pinned, 1 from the images directory, "+
		"2 imported or pushed, which only warrenctl image rm deletes]") {
		t.Error(text)
	}

	// What is no longer needed goes, when that is said.
	w.set()
	w.awaitNone()
	w.host.KeepImports(nil)
	w.protect()
	if err := errors.Join(w.host.PinImage(bg(), pinned, false), w.host.SetArchives(bg(), []string{"b.tar"})); err != nil {
		t.Fatal(err)
	}
	w.until("only the import is left", func() bool { return slices.Equal(w.names(), []string{"docker.io/library/own:1"}) })
}

// reopen opens the host anew with other marks.
func (w *harness) reopen(gc images.GC) {
	w.t.Helper()
	w.close()
	w.config = func(c *Config) { c.ImageGC = gc }
	w.open()
}

func (w *harness) protect(images ...string) {
	w.t.Helper()
	if err := w.host.Protect(bg(), images); err != nil {
		w.t.Fatal(err)
	}
}

// TestPinsStay: pins belong to the name, and survive a restart, another import and another pull.
func TestPinsStay(t *testing.T) {
	w, r := emptyHarness(t), newRegistry(t, "", "")
	w.open()
	is := func(what string, want bool) {
		t.Helper()
		list, err := w.host.ListImages(bg())
		if err != nil || len(list) != 1 || list[0].Pinned != want {
			t.Errorf("%s: %+v %v", what, list, err)
		}
	}
	w.importImage()
	is("imported", false)
	if err := w.host.PinImage(bg(), "prog:1", true); err != nil {
		t.Fatal(err)
	}
	is("pinned", true)
	w.importImage()
	is("imported again", true)
	w.close()
	w.open()
	is("after a restart", true)
	if err := errors.Join(w.host.PinImage(bg(), "prog:1", false), w.host.PinImage(bg(), "prog:1", false)); err != nil {
		t.Fatal(err)
	}
	is("unpinned", false)
	if err := w.host.RemoveImage(bg(), "prog:1"); err != nil {
		t.Fatal(err)
	}
	if err := w.host.PinImage(bg(), "prog:1", true); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("what is not there is pinned: %v", err)
	}
	r.push("app:1", variant(t, runtime.GOARCH, "one"))
	pull := func() {
		if _, err := w.host.Pull(w.host.ctx, r.address+"/app:1", "", images.Origin{}, nil, func(*images.Image) {}); err != nil {
			t.Fatal(err)
		}
	}
	pull()
	if err := w.host.PinImage(bg(), r.address+"/app:1", true); err != nil {
		t.Fatal(err)
	}
	r.push("app:1", variant(t, runtime.GOARCH, "two"))
	pull()
	is("pulled again", true)
}

// TestPullMakesRoom: an image for which there is no room gets it from those that nobody needs.
func TestPullMakesRoom(t *testing.T) {
	w, r := emptyHarness(t), newRegistry(t, "", "")
	w.smallDisk("60M")
	w.config = func(c *Config) { c.ImageGC = images.GC{High: 80, Low: 60} }
	w.open()
	w.set()
	if err := w.host.Protect(bg(), nil); err != nil {
		t.Fatal(err)
	}
	w.importRandom("idle:1", host.ImportOptions{})
	w.importRandom("idle:2", host.ImportOptions{})
	w.asPulled("idle:1", "idle:2")
	if n := w.names(); len(n) != 2 {
		t.Fatalf("there is room for both: %q", n)
	}
	r.push("big:1", variant(t, runtime.GOARCH, string(noise(10<<20)))) // twice that when unpacked, beside 12 MB of images and 17 of programs
	w.set(r.task("a", "big:1", "sleep"))
	w.awaitPhase("a", host.Running)
	w.until("images are removed", func() bool { return len(w.events.of(host.ReasonImagesRemoved)) > 0 })
}

// TestPartsMakeRoom: on a full disk, what came of an image that nobody wants any more goes, and what came of one that is wanted stays.
func TestPartsMakeRoom(t *testing.T) {
	w := emptyHarness(t)
	w.config = func(c *Config) { c.ImageGC = images.GC{High: 1} } // which is too full at all times
	w.open()
	r, count, gone, _ := counted(t, 7<<20)
	img := variant(t, runtime.GOARCH, string(noise(7<<20)))
	r.push("kept:1", img)
	layers, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}
	kept, err := layers[0].Digest()
	if err != nil {
		t.Fatal(err)
	}
	count.Set(registrytest.Rules{Hold: map[string]int64{gone: 7 << 19, kept.String(): 7 << 19}})
	w.set(r.task("a", "big:1", "sleep"), r.task("b", "kept:1", "sleep"))
	w.until("a part of each is here", func() bool { return len(w.parts()) == 2 })
	w.set()
	w.awaitNone()
	w.protect(r.address + "/kept:1")
	w.until("one part is gone", func() bool { return len(w.parts()) == 1 })
	count.Set(registrytest.Rules{})
	w.set(r.task("b", "kept:1", "sleep"))
	w.awaitPhase("b", host.Running)
	if gets := count.Gets(kept.String()); len(gets) != 2 || gets[1].Range == "" {
		t.Errorf("the other part is gone, too: %+v", gets)
	}
}
