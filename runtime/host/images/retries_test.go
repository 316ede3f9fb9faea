package images

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
)

// link serves one image with a faulty layer, and counts the bytes that it carries.
type link struct {
	blobs    map[string]string // by digest
	manifest ocispec.Descriptor
	layer    ocispec.Descriptor
	size     int64
	carried  atomic.Int64
	fault    fault
}

type fault struct {
	damages       bool
	ignoresRanges bool
	breaksAfter   int64 // bytes of an answer; each try gets a little further
}

func newLink(p pushed) *link {
	p.t.Helper()
	l := &link{blobs: map[string]string{}}
	add := func(mediaType string, v any) ocispec.Descriptor {
		text, ok := v.(string)
		if !ok {
			data, err := json.Marshal(v)
			p.check(err)
			text = string(data)
		}
		d := descriptor(mediaType, text)
		l.blobs[d.Digest.String()], l.size = text, l.size+d.Size
		return d
	}
	l.layer = add(ocispec.MediaTypeImageLayer, strings.Repeat("x", 2<<20))
	config := ocispec.Image{RootFS: ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{l.layer.Digest}}}
	config.Platform = platforms.DefaultSpec()
	m := ocispec.Manifest{MediaType: ocispec.MediaTypeImageManifest, Config: add(ocispec.MediaTypeImageConfig, config), Layers: []ocispec.Descriptor{l.layer}}
	m.SchemaVersion = 2
	l.manifest = add(m.MediaType, m)
	return l
}

// RoundTrip implements http.RoundTripper.
func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	sum, w := path.Base(r.URL.Path), httptest.NewRecorder()
	data, f := []byte(l.blobs[sum]), fault{}
	if sum == l.layer.Digest.String() {
		f = l.fault
	}
	if f.damages {
		data[0]++
	}
	plain := r.Clone(r.Context())
	if f.ignoresRanges {
		plain.Header.Del("Range")
	}
	w.Header().Set("Content-Type", l.manifest.MediaType)
	w.Header().Set("Docker-Content-Digest", sum)
	http.ServeContent(w, plain, "", time.Time{}, bytes.NewReader(data))
	answer := w.Result()
	body := io.Reader(answer.Body)
	if f.breaksAfter > 0 && answer.ContentLength > f.breaksAfter {
		l.fault.breaksAfter += 100
		body = io.MultiReader(io.LimitReader(body, f.breaksAfter), iotest.ErrReader(io.ErrUnexpectedEOF))
	}
	answer.Request, answer.Body = r, io.NopCloser(io.TeeReader(iotest.HalfReader(body), l))
	return answer, nil
}

// Write implements io.Writer.
func (l *link) Write(p []byte) (int, error) {
	l.carried.Add(int64(len(p)))
	return len(p), nil
}

// restart replaces the store with a new one that has the same disk, and fetches over a link.
func (p *pushed) restart(l *link) {
	p.t.Helper()
	p.Close()
	cfg := p.cfg
	from, err := registry.New(registry.Config{Peers: func(context.Context, string) []registry.Peer {
		return []registry.Peer{{ImagePeer: host.ImagePeer{Address: "peer", Rank: host.PeerOrdinary}, Client: &http.Client{Transport: l}}}
	}})
	p.check(err)
	cfg.Registry, cfg.DataDir, cfg.ContentDir, cfg.OnMeasurement = from, p.dir, p.dir, func(host.Measurement) {}
	p.Store = New(p.t.Context(), cfg)
}

func (p *pushed) pullOver(l *link) error {
	_, err := p.pulls.pull(p.scoped(p.t.Context()), "web:1", l.manifest.Digest.String(), source{peers: true, release: true}, func(*Image) {})
	return err
}

func TestDayOfRetriesCostsAtMostThreeTimesTheImage(t *testing.T) {
	for name, f := range map[string]fault{
		"damaged data":        {damages: true},
		"ranges are ignored":  {ignoresRanges: true, breaksAfter: 1 << 20},
		"damaged and cut off": {damages: true, breaksAfter: 300 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPushed(t)
				l := newLink(p)
				l.fault = f
				var err error
				for began := time.Now(); time.Since(began) < 23*time.Hour; time.Sleep(30 * time.Minute) {
					p.restart(l)
					if err = p.pullOver(l); err == nil {
						t.Fatal("the pull has succeeded")
					}
					p.collect()
				}
				if got := l.carried.Load(); got > 3*l.size || got < l.size {
					t.Errorf("the link has carried %d bytes for an image of %d", got, l.size)
				}
				if !errors.As(err, new(*RetryError)) || !strings.Contains(err.Error(), "the next try is after 2000-01-02") {
					t.Errorf("the error does not say when it is tried again: %v", err)
				}
				l.fault = fault{}
				time.Sleep(3 * time.Hour)
				if err := p.pullOver(l); err != nil {
					t.Errorf("the next day, with the cause repaired: %v", err)
				}
				if _, err := os.Stat(filepath.Join(p.dir, "containerd", "failed-images.json")); err == nil {
					t.Error("the record of failures outlives them")
				}
				p.Close()
			})
		})
	}
}

func TestDownloadThatResumesHasNoLimitOfTries(t *testing.T) {
	p := newPushed(t)
	l := newLink(p)
	l.fault.breaksAfter = 20 << 10
	p.restart(l)
	p.check(p.pullOver(l))
	if got := l.carried.Load(); got != l.size {
		t.Errorf("the link has carried %d bytes for an image of %d", got, l.size)
	}
}

func TestOnlyNewVersionOfServiceOverridesFailure(t *testing.T) {
	p := newPushed(t)
	l := newLink(p)
	l.fault.damages = true
	p.restart(l)
	overrides := func(version string, isFirstTry bool) bool {
		known, ok := errors.AsType[*RetryError](p.pullOver(l))
		return ok && known.Override(version, isFirstTry)
	}
	for try := range 4 {
		if overrides("first", try == 0) || overrides("neighbour", false) {
			t.Fatal("a task that has waited all along overrides the failure")
		}
	}
	p.restart(l)
	if overrides("first", true) || overrides("neighbour", true) {
		t.Error("a task that replaces another overrides the failure")
	}
	l.fault = fault{}
	if !overrides("restarted", true) {
		t.Error("a restart does not override the failure")
	}
	p.check(p.pullOver(l))
}
