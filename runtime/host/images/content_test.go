package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/errdefs"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
)

// newStore returns a store of content in a directory, without a containerd.
func newStore(t *testing.T) (*Store, string) {
	t.Helper()
	dir := t.TempDir()
	blobs, err := local.NewStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	file, err := bolt.Open(filepath.Join(dir, "meta.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	db := metadata.NewDB(file, blobs, nil)
	c, err := client.New("", client.WithServices(client.WithContentStore(db.ContentStore()), client.WithImageStore(metadata.NewImageStore(db)),
		client.WithLeasesService(metadata.NewLeaseManager(db))))
	if err != nil {
		t.Fatal(err)
	}
	from, err := registry.New(registry.Config{})
	if err != nil {
		t.Fatal(err)
	}
	s := New(t.Context(), Config{Client: c, Namespace: "test", Registry: from, Log: logr.Discard(), Wanted: func() (map[string]bool, bool) { return nil, true }})
	return s, dir
}

func descriptor(mediaType, text string) ocispec.Descriptor {
	return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromString(text), Size: int64(len(text))}
}

// TestOpenContentWhilePulling: another node waits for what comes, and only for that.
func TestOpenContentWhilePulling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		manifest, layer := descriptor(ocispec.MediaTypeImageManifest, "{}"), descriptor(ocispec.MediaTypeImageLayer, "layer")
		image := manifest.Digest.String()
		f := &flight{done: make(chan struct{}), progress: s.cfg.Registry.Begin("web")}
		s.pulls.flights["docker.io/library/web@"+image] = f
		for _, d := range []ocispec.Descriptor{manifest, layer} {
			f.progress.Need(d, func() int64 { return 0 })
		}
		f.progress.Have(manifest)
		ask := func(part digest.Digest) (time.Duration, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			since := time.Now()
			_, err := NewReader(s).OpenContent(ctx, image, part.String(), 0)
			return time.Since(since), err
		}
		if took, err := ask(digest.FromString("for another platform")); took != 0 || !errors.Is(err, host.ErrNotFound) {
			t.Errorf("what this node does not fetch: %v after %s", err, took)
		}
		if _, err := ask(layer.Digest); !errors.Is(err, host.ErrArriving) {
			t.Errorf("a layer on its way: %v", err)
		}
		time.Sleep(time.Minute)
		if _, err := ask(layer.Digest); errors.Is(err, host.ErrArriving) {
			t.Errorf("a layer of which nothing comes: %v", err)
		}
		time.AfterFunc(time.Second, f.progress.End)
		if took, err := ask(layer.Digest); took != time.Second || errors.Is(err, host.ErrArriving) {
			t.Errorf("a layer whose pull fails: %v after %s", err, took)
		}
	})
}

// TestReadWhileItComes: another node gets a layer as fast as this one, and what has come when the pull fails.
func TestReadWhileItComes(t *testing.T) {
	s, dir := newStore(t)
	s.cfg.ContentDir = dir
	ctx, image := s.scoped(t.Context()), digest.FromString("image").String()
	f := &flight{done: make(chan struct{}), progress: s.cfg.Registry.Begin("web")}
	s.pulls.flights["docker.io/library/web@"+image] = f
	begin := func(text string) (d ocispec.Descriptor, arrive func(string)) {
		t.Helper()
		d = descriptor(ocispec.MediaTypeImageLayer, text)
		f.progress.Need(d, func() int64 { return 0 })
		w, err := s.client.ContentStore().Writer(ctx, content.WithRef(remotes.MakeRefKey(ctx, d)), content.WithDescriptor(d))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = w.Close() })
		return d, func(text string) {
			if _, err := w.Write([]byte(text)); err != nil {
				t.Error(err)
			}
			f.progress.Have(ocispec.Descriptor{Digest: d.Digest}) // wakes those who wait
		}
	}
	read := func(d ocispec.Descriptor, first int64, opened func()) (string, error) {
		t.Helper()
		c, err := NewReader(s).OpenContent(t.Context(), image, d.Digest.String(), first)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		opened()
		text, err := io.ReadAll(io.NewSectionReader(c, first, c.Size()-first))
		return string(text), err
	}
	layer, arrive := begin("first second third")
	arrive("first ")
	time.AfterFunc(10*time.Millisecond, func() {
		arrive("second ")
		time.AfterFunc(10*time.Millisecond, func() { arrive("third") })
	})
	if text, err := read(layer, 6, func() {}); text != "second third" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
	layer, arrive = begin("begun and never ended")
	arrive("begun")
	fails := func() { time.AfterFunc(10*time.Millisecond, f.progress.End) } // no sooner, or there is nothing to open
	if text, err := read(layer, 0, fails); text != "begun" || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the pull has failed: %q, %v", text, err)
	}
}

// TestOpenContentThatIsCut: other nodes do not get a file that a crash has cut.
func TestOpenContentThatIsCut(t *testing.T) {
	s, dir := newStore(t)
	ctx, d := s.scoped(t.Context()), descriptor("text/plain", "content")
	if err := content.WriteBlob(ctx, s.client.ContentStore(), "x", bytes.NewReader([]byte("content")), d); err != nil {
		t.Fatal(err)
	}
	if _, err := s.client.ImageService().Create(ctx, images.Image{Name: "docker.io/library/web:1", Target: d}); err != nil {
		t.Fatal(err)
	}
	c, err := NewReader(s).OpenContent(t.Context(), d.Digest.String(), "", 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(c, 0, c.Size())); string(got) != "content" {
		t.Errorf("%q, %v", got, err)
	}
	_ = c.Close()
	if err := os.Truncate(filepath.Join(dir, "blobs/sha256", d.Digest.Encoded()), 3); err != nil {
		t.Fatal(err)
	}
	if c, err := NewReader(s).OpenContent(t.Context(), d.Digest.String(), "", 0); err == nil {
		t.Errorf("%d bytes are passed on", c.Size())
	}
}

// TestDamagedContentIsFetchedAgain, from the registry, if another node may have sent it.
func TestDamagedContentIsFetchedAgain(t *testing.T) {
	s, _ := newStore(t)
	tries := 0
	inner := images.HandlerFunc(func(context.Context, ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if tries++; tries == 1 {
			return nil, fmt.Errorf("unexpected digest: %w", errdefs.ErrFailedPrecondition)
		}
		return nil, nil
	})
	if _, err := s.pulls.fetchBlob(s.scoped(t.Context()), inner, descriptor("text/plain", "content"), nil); err != nil || tries != 2 {
		t.Errorf("%v after %d tries", err, tries)
	}
}
