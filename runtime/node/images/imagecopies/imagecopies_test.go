package imagecopies

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// machine notes what it fetches.
type machine struct {
	host.Images
	mu     sync.Mutex // the passing of time orders nothing for the race detector
	pulled []string
	fails  int // how often the image bad does
}

// PullImage implements host.Images.
func (m *machine) PullImage(_ context.Context, r host.PullRequest, _ func(host.Pull) error) (host.Image, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Image == "bad" && m.fails > 0 {
		m.fails--
		return host.Image{}, errors.New("nobody has it")
	}
	m.pulled = append(m.pulled, r.Image)
	return host.Image{}, nil
}

func TestCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Value
		var events atomic.Int32
		full.Store("")
		m := &machine{fails: 2}
		c := &Copies{Log: logr.Discard(), Images: func() (host.Images, error) { return m, nil },
			DiskFull: func() string { return full.Load().(string) }, OnEvent: func(host.Event) { events.Add(1) }}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go c.Run(ctx)
		check := func(what string, want ...string) {
			t.Helper()
			synctest.Wait()
			m.mu.Lock()
			defer m.mu.Unlock()
			if !slices.Equal(m.pulled, want) {
				t.Errorf("%s: %q, want %q", what, m.pulled, want)
			}
		}
		c.SetImageCopies([]host.ImageCopy{{Image: "a"}, {Image: "bad"}, {Image: "b"}})
		check("one fails", "a", "b")
		time.Sleep(2*retryAfter + time.Second)
		check("it is tried again", "a", "b", "bad")
		full.Store("/ is full")
		c.SetImageCopies([]host.ImageCopy{{Image: "a"}, {Image: "c"}, {Image: "d"}})
		check("the disk is full", "a", "b", "bad")
		if n := events.Load(); n != 1 {
			t.Errorf("%d events", n)
		}
		full.Store("")
		time.Sleep(retryAfter + time.Second)
		check("there is room", "a", "b", "bad", "c", "d")
	})
}

func TestRecords(t *testing.T) {
	s := memstore.New()
	r := &Records{Store: func() store.Store { return s }, Node: func() string { return "m1" }, Log: logr.Discard()}
	image := host.Image{Name: "docker.io/library/web:1", Digest: "sha256:a"}
	check := func(what string, want ...v1.ImageCopySpec) {
		t.Helper()
		var got []v1.ImageCopySpec
		all, _, err := s.List(t.Context())
		for _, o := range all {
			if i, ok := o.(*v1.ImageCopy); ok {
				got = append(got, i.Spec)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v; %v", what, got, want, err)
		}
	}
	pinned := image
	pinned.Pinned = true
	r.Pinned(t.Context(), []host.Image{pinned})
	check("pinned", v1.ImageCopySpec{Name: image.Name, Digest: image.Digest, Pinned: true})
	r.Pinned(t.Context(), []host.Image{image})
	check("no longer pinned")
	r.Imported(t.Context(), []host.Image{image})
	restore := r.Remove(t.Context(), "web:1")
	check("removed")
	restore()
	check("a task uses it", v1.ImageCopySpec{Name: image.Name, Digest: image.Digest, Imported: true})
	other := host.Image{Name: image.Name, Digest: "sha256:b"}
	r.Pulled(t.Context(), other)
	check("a pull does not take the name of an import", v1.ImageCopySpec{Name: image.Name, Digest: image.Digest, Imported: true})
	if _, err := r.Recorded(nil).PullImage(t.Context(), host.PullRequest{Image: "web:1", Registry: true}, nil); !errors.Is(err, host.ErrImported) {
		t.Errorf("pull of an imported name: %v", err)
	}
	r.Remove(t.Context(), "web:1")
	r.Pulled(t.Context(), other)
	r.Pinned(t.Context(), []host.Image{pinned})
	check("pinned on a node with a stale tag", v1.ImageCopySpec{Name: image.Name, Digest: other.Digest, Pulled: true, Pinned: true})
	r.Imported(t.Context(), []host.Image{image})
	check("an import takes the name of a pull", v1.ImageCopySpec{Name: image.Name, Digest: image.Digest, Imported: true})
}
