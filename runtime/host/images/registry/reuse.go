package registry

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
)

// Local has the images that are here. Parts of new layers are taken from them.
type Local struct {
	Images  images.Store
	Content content.Provider
	// Deltas, if set, lets layers come from the deltas that are published beside their image.
	Deltas *Deltas

	mu    sync.Mutex
	whole map[digest.Digest]bool // layers that were wrong in parts
	tails []tail                 // of layers that are not complete, the newest last
}

type tail struct {
	of digest.Digest
	*chunkedTail
}

// maxTails is how many tails are kept for the next attempt.
const maxTails = DefaultParallel

// takeTail returns what was received of the end of a layer, for one who fetches it.
func (l *Local) takeTail(of digest.Digest) *chunkedTail {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, t := range l.tails {
		if t.of == of {
			l.tails = slices.Delete(l.tails, i, i+1)
			return t.chunkedTail
		}
	}
	return &chunkedTail{}
}

func (l *Local) keepTail(of digest.Digest, t *chunkedTail) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tails = append(l.tails, tail{of, t})
	if len(l.tails) > maxTails {
		l.tails = slices.Delete(l.tails, 0, 1)
	}
}

// mayReuse reports whether a layer may be put together from parts. Once it was wrong, it never is again: an interrupted attempt to fetch it whole would
// otherwise be followed by the same mistake.
func (l *Local) mayReuse(ctx context.Context, d ocispec.Descriptor) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Value(withoutPeers{}) != nil {
		meta.SetEntry(&l.whole, d.Digest, true)
	}
	return !l.whole[d.Digest]
}

// reusing is a layer of which parts are here.
type reusing struct {
	*chunkedReader
	local *Local
	size  int64
}

// reuse returns a reader of a layer that takes from other layers what they have, too, if the layer has the form for it.
func (f fetcher) reuse(ctx context.Context, d ocispec.Descriptor, from io.ReadCloser, b *blob) io.ReadCloser {
	whole, ok := from.(io.ReadSeekCloser)
	local := f.source.Local
	if !ok || local == nil || !isChunked(d) || !local.mayReuse(ctx, d) {
		return from
	}
	others := local.layers(ctx, f.ref, d)
	if len(others) == 0 {
		return from
	}
	return &reusing{local: local, size: d.Size, chunkedReader: &chunkedReader{Layer: d, Whole: whole, OnReuse: func() { b.update(func() { b.assembled = true }) }, Tail: local.takeTail(d.Digest),
		Others: slices.Values(others), Part: func(start, end int64) (io.ReadCloser, error) { return f.part(ctx, d, start, end) }}}
}

// Close implements io.Closer.
func (r *reusing) Close() error {
	if at, err := r.Seek(0, io.SeekCurrent); err != nil || at < r.size {
		r.local.keepTail(r.Layer.Digest, r.Tail)
	}
	return r.chunkedReader.Close()
}

// layers returns the layers that are here and can be searched for parts: first those of images from the same repository, then the newest.
func (l *Local) layers(ctx context.Context, ref string, but ocispec.Descriptor) (found []tocLayer) {
	all, err := l.Images.List(ctx)
	if err != nil {
		return nil
	}
	repository := repositoryOf(ref)
	slices.SortFunc(all, func(a, b images.Image) int {
		if same := repositoryOf(a.Name) == repository; same != (repositoryOf(b.Name) == repository) {
			if same {
				return -1
			}
			return 1
		}
		return b.UpdatedAt.Compare(a.UpdatedAt)
	})
	seen := map[digest.Digest]bool{but.Digest: true}
	visit := images.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if seen[d.Digest] {
			return nil, nil
		}
		seen[d.Digest] = true
		if isChunked(d) {
			found = append(found, tocLayer{Descriptor: d, Open: func() (chunkedContent, error) { return l.Content.ReaderAt(ctx, d) }})
		}
		children, _ := images.Children(ctx, l.Content, d) // those of other platforms are not here
		return children, nil
	})
	for _, img := range all {
		_ = images.Walk(ctx, visit, img.Target)
	}
	return found
}

func repositoryOf(image string) string {
	if named, err := reference.ParseNormalizedNamed(image); err == nil {
		return named.Name()
	}
	return ""
}

// bounds is the part of a blob that requests in a context ask for.
type bounds struct {
	mediaType string
	end       int64
}

type boundsKey struct{}

// part requests a part of a blob.
func (f fetcher) part(ctx context.Context, d ocispec.Descriptor, start, end int64) (io.ReadCloser, error) {
	from, err := f.Fetcher.Fetch(context.WithValue(ctx, boundsKey{}, bounds{d.MediaType, end}), d)
	if err != nil {
		return nil, err
	}
	if _, err := from.(io.Seeker).Seek(start, io.SeekStart); err != nil {
		return nil, err
	}
	return from, nil
}

// ranged is a transport that asks for the part of a blob which the context says. containerd itself asks for everything from some point on, and much
// more than needed would be on its way before it hangs up.
type ranged struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t ranged) RoundTrip(r *http.Request) (*http.Response, error) {
	b, ok := r.Context().Value(boundsKey{}).(bounds)
	if !ok || r.Method != http.MethodGet || !strings.HasPrefix(r.Header.Get("Accept"), b.mediaType) { // such as one for a token
		return t.RoundTripper.RoundTrip(r)
	}
	start := FirstByte(r)
	r = r.Clone(r.Context())
	r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", start, b.end-1))
	r.Header.Set("Accept-Encoding", "identity")
	answer, err := t.RoundTripper.RoundTrip(r)
	if err == nil && answer.StatusCode == http.StatusOK {
		_ = answer.Body.Close()
		return nil, errNoRanges
	}
	return answer, err
}

// FirstByte returns where the range begins that a client of containerd requests: it asks for the rest of something, or for all of it.
func FirstByte(r *http.Request) (first int64) {
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &first)
	return first
}

// CloseIdleConnections is for http.Client.
func (t ranged) CloseIdleConnections() {
	if c, ok := t.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}
