//go:build e2e

package containers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// tightDisk is a host on a disk of 1 GiB, of which images may take 40 MiB more, and a registry.
type tightDisk struct {
	*harness
	registry *registryAt
	count    *registrytest.Registry
	free     int64 // at the start
}

// share is what images leave free on that disk.
const share = 128 << 20

const noRoom = "no space left on device for the image: "

func newTightDisk(t *testing.T, gc images.GC) *tightDisk {
	t.Helper()
	w := &tightDisk{harness: emptyHarness(t)}
	w.registry, w.count, _, _ = counted(t, 1)
	w.smallDisk("1G")
	w.config = func(c *Config) { c.ImageGC = gc }
	w.open()
	w.importImage()
	w.set()
	w.protect("prog:1")
	filler, err := os.Create(filepath.Join(w.data, "filler"))
	must(t, err)
	must(t, errors.Join(syscall.Fallocate(int(filler.Fd()), 0, 0, w.freeNow()-share-40<<20), filler.Close()))
	w.free = w.freeNow()
	return w
}

func (w *tightDisk) freeNow() int64 {
	var st syscall.Statfs_t
	if err := syscall.Statfs(w.data, &st); err != nil {
		w.t.Error(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// spares checks that something leaves the neighbours room while it runs, and gives all back.
func (w *tightDisk) spares(run func()) {
	w.t.Helper()
	least, done := w.free, make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
				least = min(least, w.freeNow())
			}
		}
	})
	run()
	close(done)
	watching.Wait()
	if least < share/4 {
		w.t.Errorf("only %d MiB were left", least>>20)
	}
	w.until("the partial data is gone", func() bool { return w.freeNow() > w.free-2<<20 })
}

func (w *harness) awaitPullFailure(words string) (message string) {
	w.t.Helper()
	w.await("a pull fails with "+words, func(all []host.State) bool {
		fails := len(all) == 1 && all[0].Reason == host.ReasonImagePull && strings.Contains(all[0].Message, words)
		if fails {
			message = all[0].Message
		}
		if fails && (all[0].RoomNeeded > share) != (words == noRoom) {
			w.t.Errorf("with %q, the task needs %d bytes", message, all[0].RoomNeeded)
		}
		return fails
	})
	return message
}

func (w *tightDisk) checkNeed(message string, least, most int) {
	w.t.Helper()
	_, sizes, _ := strings.Cut(message, noRoom)
	var need, kept int
	if _, err := fmt.Sscanf(sizes, "it needs at least %d MiB and has to leave %d MiB", &need, &kept); err != nil || need < least || need > most || kept != share>>20 {
		w.t.Errorf("got %q, want a need of %d to %d MiB", message, least, most)
	}
}

// withLayer returns the test image with one more layer, and the digest and size of that.
func withLayer(t *testing.T, l ggcr.Layer) (img ggcr.Image, sum string, size int64) {
	t.Helper()
	img, err := mutate.AppendLayers(variant(t, runtime.GOARCH, "room"), l)
	must(t, err)
	d, err := l.Digest()
	must(t, err)
	size, err = l.Size()
	must(t, err)
	return img, d.String(), size
}

// zeros is a layer that is small until it is unpacked.
func zeros(t *testing.T, size int) ggcr.Layer {
	t.Helper()
	data := tarOf(file{"zeros", make([]byte, size), 0o644})
	l, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }, tarball.WithCompressedCaching)
	must(t, err)
	return l
}

func TestImageThatDoesNotFit(t *testing.T) {
	w := newTightDisk(t, images.GC{High: 99, Low: 98})
	large, largeLayer, _ := withLayer(t, layerOf(t, file{"noise", noise(45 << 20), 0o644}))
	growing, growingLayer, growingSize := withLayer(t, zeros(t, 200<<20))
	w.registry.push("large:1", large)
	w.registry.push("growing:1", growing)
	w.importRandom("unused:1", host.ImportOptions{})
	w.free = w.freeNow()

	w.spares(func() {
		w.set(w.registry.task("a", "large:1", "sleep"))
		w.checkNeed(w.awaitPullFailure(noRoom), 90, 110)
	})
	if sent := w.count.Sent(largeLayer); sent > 0 {
		t.Errorf("%d bytes were downloaded of a layer that cannot fit", sent)
	}
	w.set()
	w.awaitNone()

	for _, img := range []ggcr.Image{large, growing} {
		w.spares(func() {
			_, err := w.host.ImportImage(bg(), bytes.NewReader(archiveOf(t, "imported:1", img)), host.ImportOptions{})
			w.checkNeed(fmt.Sprint(err), 45, 220)
		})
	}
	w.spares(func() {
		push := func(data []byte) error {
			u, err := w.host.ImageRegistry().OpenUpload(bg(), "pushed", "")
			must(t, err)
			defer u.Close()
			for piece := range slices.Chunk(data, 1<<20) {
				if _, err := u.Write(piece); err != nil {
					return err
				}
			}
			return u.Commit(bg(), digest.FromBytes(data).String())
		}
		must(t, push(noise(10<<20)))
		w.checkNeed(fmt.Sprint(push(noise(45<<20))), 25, 55)
	})

	w.spares(func() {
		w.set(w.registry.task("b", "growing:1", "sleep"))
		w.checkNeed(w.awaitPullFailure(noRoom), 200, 220)
		w.close()
		w.open()
		w.set(w.registry.task("c", "growing:1", "sleep"))
		w.protect("prog:1")
		w.checkNeed(w.awaitPullFailure(noRoom), 200, 220)
	})
	if sent := w.count.Sent(growingLayer); sent != growingSize {
		t.Errorf("%d bytes were downloaded of a layer of %d", sent, growingSize)
	}
	if !slices.Contains(w.names(), "docker.io/library/unused:1") {
		t.Error("an unused image was removed in vain")
	}
	must(t, os.Remove(filepath.Join(w.data, "filler")))
	w.awaitPhase("c", host.Running)
}

// The disk is never full enough for the collector to act by itself.
func TestUnusedImagesMakeRoomBeforeThePull(t *testing.T) {
	w := newTightDisk(t, images.GC{High: 99, Low: 98})
	unused, _, _ := withLayer(t, zeros(t, 20<<20))
	_, err := w.host.ImportImage(bg(), bytes.NewReader(archiveOf(t, "unused:1", unused)), host.ImportOptions{})
	must(t, err)
	w.asPulled("unused:1")
	img, layer, size := withLayer(t, zeros(t, 21<<20))
	w.registry.push("app:1", img)
	w.set(w.registry.task("a", "app:1", "sleep"))
	w.awaitPhase("a", host.Running)
	if removed := w.events.of(host.ReasonImagesRemoved); len(removed) != 1 || !strings.Contains(removed[0], "unused:1") {
		t.Errorf("removed: %q", removed)
	}
	if sent := w.count.Sent(layer); sent != size {
		t.Errorf("%d bytes were downloaded of a layer of %d", sent, size)
	}
}

func TestLostLayerComesBackWithoutRoom(t *testing.T) {
	w := newTightDisk(t, images.GC{})
	img, err := w.host.Find(w.host.ctx, "prog:1", "")
	must(t, err)
	must(t, w.host.client.SnapshotService(images.Snapshotter).Remove(w.host.ctx, img.ChainID))
	must(t, os.WriteFile(filepath.Join(w.data, "more"), make([]byte, 80<<20), 0o600))
	w.set(task("a", "sleep"))
	w.awaitPhase("a", host.Running)
}

func TestLayerThatCannotBeUnpackedFailsAtOnce(t *testing.T) {
	w := newHarness(t)
	r, count, _, _ := counted(t, 1)
	img, layer, size := withLayer(t, static.NewLayer(noise(1<<20), types.DockerUncompressedLayer))
	r.push("broken:1", img)
	for _, name := range []string{"a", "b", "c"} {
		w.set(r.task(name, "broken:1", "sleep"))
		w.awaitPullFailure("invalid tar header")
		w.set()
		w.awaitNone()
	}
	if sent := count.Sent(layer); sent != size {
		t.Errorf("%d bytes were downloaded of a layer of %d", sent, size)
	}
}

func TestRegistryThatBreaksOffIsLeftAloneUntilUserAsks(t *testing.T) {
	for how, ask := range map[string]func(*harness, host.Task){
		"restart": func(w *harness, task host.Task) {
			task.Name, task.Origin.Template = "b", "restarted"
			w.set(task)
			w.awaitPhase("b", host.Running)
		},
		"image pull": func(w *harness, task host.Task) {
			sum, err := w.host.ResolveImage(bg(), task.Template.Image)
			must(w.t, err)
			_, err = w.host.PullImage(bg(), host.PullRequest{Image: task.Template.Image, Digest: sum, Registry: true}, func(host.Pull) error { return nil })
			must(w.t, err)
			w.awaitPhase("a", host.Running)
		},
	} {
		t.Run(how, func(t *testing.T) {
			w := newHarness(t)
			r, count, layer, size := counted(t, 4<<20)
			count.Set(registrytest.Rules{NoRanges: true, Cut: map[string]int64{layer: 3 << 20}})
			task := r.task("a", "big:1", "sleep")
			task.Origin.Template = "first"
			for range 2 {
				w.set(task)
				w.awaitPullFailure("were downloaded in vain")
				w.close()
				w.open()
			}
			if sent := count.Sent(layer); sent > 3*size {
				t.Errorf("%d bytes were downloaded of a layer of %d", sent, size)
			}
			count.Set(registrytest.Rules{})
			w.set(task)
			w.awaitPullFailure("were downloaded in vain")
			ask(w, task)
		})
	}
}
