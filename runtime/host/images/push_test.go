package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
)

// pushed is a registry whose content is collected when a test says so.
type pushed struct {
	*Store
	t      *testing.T
	db     *metadata.DB
	dir    string
	onList *func() // called once
}

func newPushed(t *testing.T) pushed {
	t.Helper()
	p := pushed{t: t, dir: t.TempDir(), onList: new(func())}
	blobs, err := local.NewStore(p.dir)
	if err != nil {
		t.Fatal(err)
	}
	file, err := bolt.Open(filepath.Join(p.dir, "meta.db"), 0o600, &bolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	p.db = metadata.NewDB(file, blobs, nil)
	c, err := client.New("", client.WithServices(client.WithContentStore(p.db.ContentStore()), client.WithImageStore(watched{metadata.NewImageStore(p.db), p.onList}),
		client.WithLeasesService(metadata.NewLeaseManager(p.db)), client.WithContainerStore(metadata.NewContainerStore(p.db))))
	if err != nil {
		t.Fatal(err)
	}
	from, err := registry.New(registry.Config{})
	if err != nil {
		t.Fatal(err)
	}
	p.Store = New(t.Context(), Config{Client: c, Namespace: "test", Registry: from, Log: logr.Discard(), Wanted: func() (map[string]bool, bool) { return nil, true }})
	return p
}

// blob uploads a blob.
func (p pushed) blob(repository, text string) ocispec.Descriptor {
	p.t.Helper()
	u, err := p.pushes.OpenUpload(p.t.Context(), repository, "")
	if err != nil {
		p.t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Write([]byte(text)); err != nil {
		p.t.Fatal(err)
	}
	if err := u.Commit(p.t.Context(), digest.FromString(text).String()); err != nil {
		p.t.Fatal(err)
	}
	return descriptor(ocispec.MediaTypeImageLayer, text)
}

// manifest uploads the parts of an image.
func (p pushed) manifest(repository, layer string) []byte {
	p.t.Helper()
	m := ocispec.Manifest{MediaType: ocispec.MediaTypeImageManifest, Config: p.blob(repository, `{"os":"linux"}`), Layers: []ocispec.Descriptor{p.blob(repository, layer)}}
	m.SchemaVersion, m.Config.MediaType = 2, ocispec.MediaTypeImageConfig
	data, err := json.Marshal(m)
	if err != nil {
		p.t.Fatal(err)
	}
	return data
}

func (p pushed) put(repository, tag string, manifest []byte) error {
	_, err := p.pushes.PutManifest(p.t.Context(), host.PushedManifest{Repository: repository, Tag: tag, Server: "10.0.0.1:7070", MediaType: ocispec.MediaTypeImageManifest, Data: manifest})
	return err
}

// push pushes an image.
func (p pushed) push(repository, tag, layer string) {
	p.t.Helper()
	if err := p.put(repository, tag, p.manifest(repository, layer)); err != nil {
		p.t.Fatal(err)
	}
}

// collect has containerd collect what nothing refers to.
func (p pushed) collect() {
	p.t.Helper()
	if _, err := p.db.GarbageCollect(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
}

func (p pushed) has(text string) bool {
	c, err := p.pushes.OpenBlob(p.t.Context(), digest.FromString(text).String())
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// TestPushAgainIsNew: an image whose name is an old one is as new as any other for those who look for space.
func TestPushAgainIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPushed(t)
		_ = p.Protect(t.Context(), nil)
		p.push("web", "1", "old")
		time.Sleep(48 * time.Hour)
		p.push("web", "1", "new")
		all, err := p.gc.candidates(p.scoped(t.Context()))
		if err != nil || len(all) != 1 {
			t.Fatal(all, err)
		}
		if victim, left := leastRecentlyUsed(all, time.Now(), time.Hour); victim != nil {
			t.Errorf("%+v goes at once: %s", *victim, left)
		}
		p.Close()
	})
}

// watched is an image store that tells a test when somebody lists the images.
type watched struct {
	images.Store
	onList *func()
}

// List implements images.Store.
func (w watched) List(ctx context.Context, filters ...string) ([]images.Image, error) {
	all, err := w.Store.List(ctx, filters...)
	if f := *w.onList; f != nil {
		*w.onList = nil
		f()
	}
	return all, err
}

// TestPushWhileCollecting: the collector that has chosen an image does not remove the one that gets its name.
func TestPushWhileCollecting(t *testing.T) {
	p := newPushed(t)
	_ = p.Protect(t.Context(), nil)
	p.push("web", "1", "old")
	// The collector chooses only images that a registry has.
	store, scoped := p.client.ImageService(), p.scoped(t.Context())
	all, err := store.List(scoped)
	if err != nil {
		t.Fatal(err)
	}
	for _, img := range all {
		img.Labels = map[string]string{labelSource: host.FromRegistry}
		if _, err := store.Update(scoped, img, "labels."+labelSource); err != nil {
			t.Fatal(err)
		}
	}
	m, done := p.manifest("web", "new"), make(chan error, 1)
	*p.onList = func() {
		go func() { done <- p.put("web", "1", m) }()
		select {
		case err := <-done:
			done <- err
		case <-time.After(100 * time.Millisecond): // it waits for the collector
		}
	}
	if names, _, err := p.gc.removeOne(p.scoped(t.Context())); len(names) != 2 || err != nil {
		t.Errorf("removed %v, %v", names, err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	if got, err := p.pushes.TaggedDigest(t.Context(), "web", "1"); got != digest.FromBytes(m).String() {
		t.Errorf("%q, %v", got, err)
	}
}

// TestBusyRepository: however often somebody pushes, what was replaced and what was never finished goes.
func TestBusyRepository(t *testing.T) {
	for _, pause := range []time.Duration{50 * time.Second, 30 * time.Minute} {
		t.Run(pause.String(), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { pushAgainAndAgain(t, pause) }) })
	}
}

func pushAgainAndAgain(t *testing.T, pause time.Duration) {
	p := newPushed(t)
	defer p.Close()
	_ = p.Protect(t.Context(), nil)
	u, err := p.pushes.OpenUpload(t.Context(), "web", "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := u.Write([]byte("begun")); err != nil {
		t.Fatal(err)
	}
	_ = u.Close()
	files, _ := filepath.Glob(filepath.Join(p.dir, "ingest/*/data"))
	if err := os.Chtimes(files[0], time.Now(), time.Now()); err != nil { // the kernel has another clock
		t.Fatal(err)
	}
	p.blob("web", "of a slow push")
	for since := time.Now(); time.Since(since) < 90*time.Minute; time.Sleep(pause) {
		p.push("web", "1", time.Since(since).String())
	}
	p.collect()
	if p.has("0s") {
		t.Error("the first image is still here")
	}
	if quiet := pause > pushPause; p.has("of a slow push") == quiet {
		t.Errorf("what waits for its manifest is here: %t", !quiet)
	}
	if left, err := os.ReadDir(filepath.Join(p.dir, "ingest")); err != nil || pause > pushPause && len(left) > 0 {
		t.Errorf("%d uploads are left, %v", len(left), err)
	}
}

// fullDisk is a content store on a disk that is full after the first bytes of a blob.
type fullDisk struct{ content.Store }

type fullWriter struct{ content.Writer }

// Writer implements content.Ingester.
func (s fullDisk) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	w, err := s.Store.Writer(ctx, opts...)
	return fullWriter{w}, err
}

// Write implements io.Writer.
func (w fullWriter) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b[:min(len(b), 3)])
	return n, errors.Join(err, &os.PathError{Op: "write", Err: syscall.ENOSPC})
}

// TestUploadFillsDisk: what does not fit leaves the disk at once, which others need.
func TestUploadFillsDisk(t *testing.T) {
	p := newPushed(t)
	full, err := client.New("", client.WithServices(client.WithContentStore(fullDisk{p.client.ContentStore()}), client.WithLeasesService(p.client.LeasesService())))
	if err != nil {
		t.Fatal(err)
	}
	p.client = full
	u, err := p.pushes.OpenUpload(t.Context(), "web", "")
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Write([]byte("large")); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%v", err)
	}
	if left, err := os.ReadDir(filepath.Join(p.dir, "ingest")); err != nil || len(left) > 0 {
		t.Errorf("%d files are left, %v", len(left), err)
	}
}

// TestBlobThatIsLost: clients hear that it is not here, and send it again.
func TestBlobThatIsLost(t *testing.T) {
	p := newPushed(t)
	d := p.blob("web", "content")
	if err := os.Remove(filepath.Join(p.dir, "blobs/sha256", d.Digest.Encoded())); err != nil {
		t.Fatal(err)
	}
	if _, err := p.pushes.OpenBlob(t.Context(), d.Digest.String()); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("%v", err)
	}
	p.blob("web", "content")
	if !p.has("content") {
		t.Error("it was sent again and is not here")
	}
}

// TestUploadAfterAPause: a client may go on at the very moment in which the file is closed.
func TestUploadAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPushed(t)
		defer p.Close()
		id := ""
		for i := range 500 {
			u, err := p.pushes.OpenUpload(t.Context(), "web", id)
			if err != nil {
				t.Fatalf("request %d: %v", i, err)
			}
			if id = u.ID(); u.Size() != int64(i) {
				t.Fatalf("request %d: %d bytes", i, u.Size())
			}
			if _, err := u.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			_ = u.Close()
			if i%2 == 0 {
				time.Sleep(pushPause)
			}
		}
	})
}

// TestPushWhileImagesGo: clients send only what they do not find. That stays until their image is named, although others with it are removed all the time.
func TestPushWhileImagesGo(t *testing.T) {
	p := newPushed(t)
	_ = p.Protect(t.Context(), nil)
	var naming sync.Mutex // as in distribution.Handler
	send := func(repository, text string) ocispec.Descriptor {
		if p.pushes.HoldBlob(t.Context(), repository, digest.FromString(text).String()) != nil {
			p.blob(repository, text)
		}
		return descriptor(ocispec.MediaTypeImageLayer, text)
	}
	push := func(r *rand.Rand) {
		repository, m := fmt.Sprint("r", r.IntN(2)), ocispec.Manifest{MediaType: ocispec.MediaTypeImageManifest}
		m.SchemaVersion, m.Config = 2, send(repository, `{"os":"linux"}`)
		m.Config.MediaType = ocispec.MediaTypeImageConfig
		for range 3 {
			m.Layers = append(m.Layers, send(repository, fmt.Sprint("layer ", r.IntN(12))))
		}
		data, err := json.Marshal(m)
		naming.Lock()
		defer naming.Unlock()
		if err = errors.Join(err, p.put(repository, strconv.Itoa(r.IntN(3)), data)); err != nil {
			t.Error(err)
		}
	}
	done, others := make(chan struct{}), sync.WaitGroup{}
	others.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-done:
				return
			default:
				_ = p.RemoveImage(t.Context(), fmt.Sprintf("%sr%d:%d", []string{"", "10.0.0.1:7070/"}[n%2], n/2%2, n/4%2)) // if it is here; the tag 2 stays
				p.collect()
			}
		}
	})
	for i := range uint64(20) {
		var clients sync.WaitGroup
		for client := range uint64(4) {
			clients.Go(func() { push(rand.New(rand.NewPCG(i, client))) })
		}
		clients.Wait()
		p.pushes.endAll(p.scoped(t.Context())) // from now on only images keep what they have
	}
	close(done)
	others.Wait()
	all, err := p.ListImages(t.Context())
	if err != nil || len(all) == 0 || slices.ContainsFunc(all, func(i host.Image) bool { return i.Status != "" }) {
		t.Errorf("%+v %v", all, err)
	}
}
