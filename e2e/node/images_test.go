//go:build e2e

package node

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// largeImage returns the demo image with additional bytes that do not compress.
func largeImage(t *testing.T, label string, size int) ggcr.Image {
	t.Helper()
	ballast := make([]byte, size)
	_, _ = rand.Read(ballast)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(tarWith(t, "ballast-"+label, ballast))), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	img, err := mutate.AppendLayers(helloImage(t, label, ""), layer)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// writeArchive writes an image as an archive.
func writeArchive(t *testing.T, path, tag string, img ggcr.Image) string {
	t.Helper()
	ref, err := name.NewTag(tag)
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), tarball.WriteToFile(path+".part", ref, img), os.Rename(path+".part", path))
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// listImages returns the lines of the image list by name.
func listImages(w *harness.Node) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(w.Ctl("image", "list")) {
		n, rest, _ := strings.Cut(line, " ")
		out[n] = rest
	}
	return out
}

// TestOldImportsGo checks that --image-gc-keep removes unused images with their records, although the disk has room.
func TestOldImportsGo(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.StartAlone("--image-gc-keep", "1", "--image-gc-min-age", "0s")
	w.AwaitReady()
	bring := func(tag string) {
		w.Ctl("image", "import", writeArchive(t, filepath.Join(t.TempDir(), "image.tar"), tag, largeImage(t, tag, 1<<10)))
	}
	for _, tag := range []string{"1", "a", "b", "c"} { // in the end, only the history names the first
		bring("warren.io/web:" + tag)
		w.Apply(service("web", "image: warren.io/web:"+tag), "--wait")
	}
	bring("warren.io/web:2")
	bring("warren.io/web:3")
	for _, list := range [][]string{{"image", "list"}, {"get", "imagecopy", "-o", "yaml"}} {
		w.Await("the older unused image is gone", func() bool { return !strings.Contains(w.Ctl(list...), "web:2") })
		contains(t, "images", w.Ctl(list...), "warren.io/web:1", "warren.io/web:3")
	}
}

// TestImageCollection checks that a full disk costs no import, and no image that a service can return to.
func TestImageCollection(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	smallDisk(w, "500M")
	w.StartAlone("--image-gc-high", "55", "--image-gc-low", "50", "--image-gc-min-age", "0s")
	w.AwaitReady()
	bring := func(tag string, flags ...string) {
		t.Helper()
		path := writeArchive(t, filepath.Join(t.TempDir(), "image.tar"), tag, largeImage(t, tag, 10<<20))
		w.Ctl(append([]string{"image", "import", path}, flags...)...)
	}
	// Three revisions of a service under one tag, each with other content. The first is not needed any more.
	for i := range 4 {
		bring("warren.io/web:1")
		w.Apply(service("web", fmt.Sprintf("image: warren.io/web:1\nenv: {N: '%d'}", i)), "--wait")
	}
	web := w.Service("web")
	if len(web.Status.PreviousImages) != v1.KeptImages {
		t.Fatalf("%+v", web.Status)
	}
	bring("warren.io/pinned:1", "--pin")
	bring("warren.io/idle:1")
	registry := newRegistry(w)
	registry.push("pulled:1", largeImage(t, "pulled", 10<<20))
	pulled := registry.address + "/pulled:1"
	w.Ctl("image", "pull", pulled)
	if _, ok := listImages(w)[pulled]; !ok {
		t.Fatal("it was collected though there is room")
	}
	task := w.AwaitTask("web", "runs", ready)
	ballast := fill(w, 140<<20)
	bring("warren.io/last:1") // the next collection has run
	w.Await("the image that a registry has is gone", func() bool { return !strings.Contains(w.Ctl("image", "list"), pulled) })
	list := w.Ctl("image", "list")
	for _, digest := range append([]string{web.Status.Image.Digest}, web.Status.PreviousImages...) {
		contains(t, "images", list, digest[:19])
	}
	contains(t, "images", list, "warren.io/pinned:1", "warren.io/web:1", "warren.io/idle:1", "warren.io/last:1")
	w.Await("the event", func() bool { return len(w.Events("Node/n1", "ImagesRemoved")) > 0 })
	w.Await("the warning", func() bool {
		ok, message := w.Check("images")
		return ok && strings.Contains(message, "is more than 55% full and no image can be removed: ")
	})
	w.Await("its event", func() bool { return len(w.Events("Node/n1", "DiskFull")) > 0 })
	contains(t, "events", w.Ctl("events", "--for", "node/n1"), "ImagesRemoved", "DiskFull")
	if a := w.Get("/readyz"); a.Code != 200 {
		t.Errorf("readyz is %d for a disk that is not full: %s", a.Code, a.Body)
	}

	// Going back two revisions needs nothing from outside, and the warning ends when there is space.
	checkAlive(w, task)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	w.Apply(service("web", "image: warren.io/web@"+web.Status.PreviousImages[1]), "--wait")
	if got := w.AwaitTask("web", "runs", ready).Status.ImageDigest; got != web.Status.PreviousImages[1] {
		t.Errorf("runs %s", got)
	}
	w.Ctl("image", "rm", "warren.io/idle:1", "warren.io/last:1")
	bring("warren.io/again:1")
	w.Await("no warning", func() bool { _, message := w.Check("images"); return message == "" })
}

// TestImageScrub checks that damaged content is found after kill -9, and fetched again or reported.
func TestImageScrub(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	s.push("hello:1", helloImage(t, "x", ""))
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", imageLine("hello:1"))+service("local", image), "--wait")
	web, local := w.AwaitTask("web", "runs", ready), w.AwaitTask("local", "runs", ready)
	w.KillWarren()
	spoilt := 0
	err := filepath.WalkDir(filepath.Join(w.DataDir, "containerd/io.containerd.content.v1.content/blobs"), func(path string, d os.DirEntry, err error) error {
		if info, e := os.Stat(path); e == nil && info.Mode().IsRegular() && info.Size() > 100_000 { // the layers
			spoilt++
			return errors.Join(err, os.Truncate(path, info.Size()/2))
		}
		return err
	})
	if err != nil || spoilt == 0 {
		t.Fatalf("%d layers, %v", spoilt, err)
	}
	w.StartAlone()
	w.AwaitReady()
	w.AwaitLog("content is damaged and is removed")
	w.Await("what both share came from the registry", func() bool {
		list := listImages(w)
		return strings.Contains(list[registryAddress+"/hello:1"], "Complete") && strings.Contains(list["warren.io/hello:1"], "Complete")
	})
	w.Await("the event", func() bool { return len(w.Events("Node/n1", "ImageRepaired")) > 0 })
	checkAlive(w, web)
	checkAlive(w, local)
}

// TestKioskWithoutNetwork starts a machine that has nothing but two directories.
func TestKioskWithoutNetwork(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	if err := w.Cut(); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"addr", "flush", "dev", "eth0"}, {"route", "flush", "table", "main"}} {
		if r := w.Run("", "ip", args...); r.Code != 0 {
			t.Fatalf("ip %q: %s", args, r.Stderr)
		}
	}
	if r := w.Run("", "ip", "route"); strings.TrimSpace(r.Out) != "" {
		t.Fatalf("there is a route: %s", r.Out)
	}
	top := t.TempDir()
	images, manifests := filepath.Join(top, "images"), filepath.Join(top, "manifests")
	alpha := writeArchive(t, filepath.Join(images, "alpha.tar"), "warren.io/alpha:1", helloImage(t, "alpha", ""))
	write(t, filepath.Join(images, "broken.tar"), "this is no archive")
	write(t, filepath.Join(images, "README.txt"), "not an archive at all")
	write(t, filepath.Join(manifests, "a.yaml"), service("alpha", "image: warren.io/alpha:1"))
	long := time.Now().Add(-time.Hour)
	for _, f := range []string{alpha, filepath.Join(images, "broken.tar")} {
		if err := os.Chtimes(f, long, long); err != nil {
			t.Fatal(err)
		}
	}
	w.StartAlone("--images", images, "--manifests", manifests, "--task-network", "10.0.0.0/16", "--service-network", "10.1.0.0/16") // instead of waiting for a minute
	task := w.AwaitTask("alpha", "runs", ready)
	checkAlive(w, task)

	// The service never had to fetch its image, which was there first.
	if e := w.Events("Task/"+task.Metadata.Name, "ImagePull"); len(e) > 0 || task.Status.Restarts > 0 {
		t.Errorf("%+v %+v", e, task.Status)
	}
	broken := func(words ...string) bool {
		ok, message := w.Check("images-dir")
		for _, word := range words {
			ok = ok || !strings.Contains(message, word)
		}
		return !ok
	}
	w.Await("the broken archive is named", func() bool { return broken(filepath.Join(images, "broken.tar")) })
	w.AwaitLog("level=ERROR", "not all image archives are imported, the others are used", "broken.tar")
	w.Await("the event", func() bool { return len(w.Events("Node/n1", "ImagesRefused")) == 1 })

	// Archives that arrive or are repaired while it runs are imported, too.
	write(t, filepath.Join(manifests, "b.yaml"), service("beta", "image: warren.io/beta:1"))
	writeArchive(t, filepath.Join(images, "beta.tar"), "warren.io/beta:1", helloImage(t, "beta", ""))
	writeArchive(t, filepath.Join(images, "broken.tar"), "warren.io/mended:1", helloImage(t, "mended", ""))
	checkAlive(w, w.AwaitTask("beta", "runs", ready))
	w.Await("all is well", func() bool { ok, _ := w.Check("images-dir"); return ok && w.Get("/readyz").Code == 200 })
	contains(t, "images", w.Ctl("image", "list"), "warren.io/alpha:1", "warren.io/beta:1", "warren.io/mended:1")

	// The next start reads only archives whose image is gone.
	w.Ctl("image", "rm", "warren.io/mended:1")
	w.Terminate()
	data := w.Log()
	before := len(data)
	w.StartAlone("--images", images, "--manifests", manifests)
	w.AwaitOutput(`warren\.io/mended:1`, "image", "list")
	w.Await("it is ready, and has seen all archives", func() bool {
		data = w.Log()
		return w.Get("/readyz").Code == 200 && strings.Contains(string(data[before:]), "all image archives are imported")
	})
	if n := strings.Count(string(data[before:]), `msg="images imported"`); n != 1 {
		t.Errorf("%d archives were imported at the second start, want 1", n)
	}
	checkAlive(w, task)
}

// tarWith returns an archive of one file.
func tarWith(t *testing.T, name string, data []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))})
	if err == nil {
		_, err = w.Write(data)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestImagesThatComeLate checks that a missing directory, as of a stick that is not plugged in yet, blocks nothing, and that its images are
// used when it appears. Nothing changes when it disappears.
func TestImagesThatComeLate(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	top := t.TempDir()
	images, manifests := filepath.Join(top, "stick", "images"), filepath.Join(top, "manifests")
	write(t, filepath.Join(manifests, "a.yaml"), service("alpha", "image: warren.io/alpha:1"))
	w.StartAlone("--images", images, "--manifests", manifests)
	w.Await("the service is there", func() bool { return len(w.Tasks("alpha")) == 1 })
	w.Await("it is told what is missing", func() bool {
		ok, message := w.Check("images-dir")
		return !ok && strings.Contains(message, images+": no such file or directory")
	})
	writeArchive(t, filepath.Join(images, "alpha.tar"), "warren.io/alpha:1", helloImage(t, "alpha", ""))
	task := w.AwaitTask("alpha", "runs", ready)
	checkAlive(w, task)
	if err := os.RemoveAll(filepath.Dir(images)); err != nil {
		t.Fatal(err)
	}
	w.Await("it is told", func() bool { ok, _ := w.Check("images-dir"); return !ok })
	contains(t, "images", w.Ctl("image", "list"), "warren.io/alpha:1")
	checkAlive(w, task)
}

// TestImagesKilled kills warren at several moments of an import. In the end all archives are imported completely.
func TestImagesKilled(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	dir, names := t.TempDir(), []string{"warren.io/a:1", "warren.io/b:1", "warren.io/c:1"}
	long := time.Now().Add(-time.Hour)
	for i, n := range names {
		path := writeArchive(t, filepath.Join(dir, fmt.Sprint(i)+".tar"), n, largeImage(t, n, 30<<20))
		if err := os.Chtimes(path, long, long); err != nil {
			t.Fatal(err)
		}
	}
	some := func(pattern string) func() bool {
		return func() bool {
			found, _ := filepath.Glob(filepath.Join(w.DataDir, "containerd", pattern))
			return len(found) > 0
		}
	}
	imported := func(count int) func() bool {
		return func() bool {
			return strings.Count(w.Log(), `msg="images imported"`) >= count
		}
	}
	for _, moment := range []func() bool{
		some("io.containerd.content.v1.content/ingest/*"), some("io.containerd.content.v1.content/blobs/sha256/*"),
		some("io.containerd.snapshotter.v1.overlayfs/snapshots/*/fs/ballast-*"), imported(1), imported(2),
	} {
		w.StartAlone("--images", dir)
		w.AwaitMoment("the import has got further", func() bool { return moment() || imported(len(names))() })
		w.KillWarren()
	}
	w.StartAlone("--images", dir)
	w.Await("all archives are imported", func() bool { ok, _ := w.Check("images-dir"); return ok && w.Get("/readyz").Code == 200 })
	for _, n := range names {
		if line := listImages(w)[n]; !strings.Contains(line, "Complete") || strings.Contains(line, "Incomplete") {
			t.Errorf("%s: %s", n, line)
		}
	}
	if _, message := w.Check("images"); message != "" {
		t.Error(message)
	}
	w.Apply(service("c", "image: warren.io/c:1"), "--wait")
	checkAlive(w, w.AwaitTask("c", "runs", ready))
}
