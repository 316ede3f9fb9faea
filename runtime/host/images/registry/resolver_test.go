package registry

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
)

// shared is an image that another node and a registry have.
type shared struct {
	*Source
	ref             string
	layer           ocispec.Descriptor
	content         []byte
	fromRegistry    []string // what was asked for: the path and the range
	peer, registrar http.HandlerFunc
	peers           func([]Peer) []Peer // changes who is said to have it
}

const sharedManifest = `{"schemaVersion":2}`

func newShared(t *testing.T) *shared {
	t.Helper()
	content := bytes.Repeat([]byte("0123456789abcdef"), 64<<10)
	x := &shared{content: content, layer: ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: digest.FromBytes(content), Size: int64(len(content))}}
	x.peer, x.registrar, x.peers = x.serve, x.serve, func(all []Peer) []Peer { return all }
	outside := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x.fromRegistry = append(x.fromRegistry, strings.TrimPrefix(r.URL.Path, "/v2/web/")+" "+r.Header.Get("Range"))
		x.registrar(w, r)
	}))
	t.Cleanup(outside.Close)
	peer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { x.peer(w, r) }))
	t.Cleanup(peer.Close)
	x.ref = strings.TrimPrefix(outside.URL, "http://") + "/web@" + digest.FromString(sharedManifest).String()
	x.Source = newSource(t, Config{Peers: func(context.Context, string) []Peer {
		return x.peers([]Peer{{ImagePeer: host.ImagePeer{Address: peer.Listener.Addr().String()}, Client: peer.Client()}})
	}})
	return x
}

func (x *shared) serve(w http.ResponseWriter, r *http.Request) {
	data := x.content
	if strings.Contains(r.URL.Path, "/manifests/") {
		w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
		data = []byte(sharedManifest)
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
}

// fetch fetches the layer.
func (x *shared) fetch(ctx context.Context) error {
	resolver := x.Resolver()
	name, _, err := resolver.Resolve(ctx, x.ref)
	if err != nil {
		return err
	}
	f, err := resolver.Fetcher(ctx, name)
	if err != nil {
		return err
	}
	body, err := f.Fetch(ctx, x.layer)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(got, x.content) {
		err = fmt.Errorf("%d bytes came, and not the right ones", len(got))
	}
	return err
}

func TestURLsOfALayerAreNotCalled(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the node has asked for %s", r.URL)
	}))
	defer elsewhere.Close()
	for _, hasPeer := range []bool{false, true} {
		x := newShared(t)
		x.layer.URLs = []string{elsewhere.URL + "/admin"}
		if !hasPeer {
			x.peers = func([]Peer) []Peer { return nil }
		}
		if err := x.fetch(t.Context()); err != nil {
			t.Errorf("with a peer %t: %v", hasPeer, err)
		}
	}
}

// TestANodeThatDies sends a part of the layer: the registry sends the rest.
func TestANodeThatDies(t *testing.T) {
	x := newShared(t)
	x.peer = func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.Header.Get("Range") != "" {
			http.NotFound(w, r) // it has come back without the image
			return
		}
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Length", fmt.Sprint(x.layer.Size))
			_, _ = w.Write(x.content[:512<<10])
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		x.serve(w, r)
	}
	if err := x.fetch(t.Context()); err != nil {
		t.Error(err)
	}
	if want := "blobs/" + x.layer.Digest.String() + " bytes=524288-"; len(x.fromRegistry) != 1 || x.fromRegistry[0] != want {
		t.Errorf("the registry was asked for %q, want %s", x.fromRegistry, want)
	}
}

// TestAnotherNode has the rest of a layer, or fetches it now: the registry is not asked.
func TestAnotherNode(t *testing.T) {
	x := newShared(t)
	second := httptest.NewTLSServer(http.HandlerFunc(x.serve))
	t.Cleanup(second.Close)
	gone := false
	x.peers = func(all []Peer) []Peer {
		if gone {
			return []Peer{{ImagePeer: host.ImagePeer{Address: second.Listener.Addr().String()}, Client: second.Client()}}
		}
		return all
	}
	x.peer = func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.URL.Path, "/blobs/") {
			x.serve(w, r)
			return
		}
		if gone {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Length", fmt.Sprint(x.layer.Size))
		_, _ = w.Write(x.content[:512<<10])
		_ = http.NewResponseController(w).Flush()
		gone = true
		panic(http.ErrAbortHandler)
	}
	if err := x.fetch(t.Context()); err != nil || len(x.fromRegistry) != 0 {
		t.Errorf("%v; the registry was asked for %q", err, x.fromRegistry)
	}
}

// TestNotReachableYet: the tunnel to a node that has the image is not up at first.
func TestNotReachableYet(t *testing.T) {
	x := newShared(t)
	closed := httptest.NewTLSServer(nil)
	closed.Close()
	asked := 0
	x.peers = func(all []Peer) []Peer {
		if asked++; asked < 3 {
			return []Peer{{ImagePeer: host.ImagePeer{Address: closed.Listener.Addr().String()}, Client: all[0].Client}}
		}
		return all
	}
	if err := x.fetch(t.Context()); err != nil || len(x.fromRegistry) != 0 {
		t.Errorf("%v; the registry was asked for %q", err, x.fromRegistry)
	}
}

// TestLastResort: a node at another site is asked only if the registry fails.
func TestLastResort(t *testing.T) {
	x := newShared(t)
	x.peers = func(all []Peer) []Peer { all[0].Rank = host.PeerLastResort; return all }
	x.peer = func(http.ResponseWriter, *http.Request) { t.Error("the node was asked") }
	if err := x.fetch(t.Context()); err != nil {
		t.Error(err)
	}
	x.peer, x.registrar = x.serve, http.NotFound
	if err := x.fetch(t.Context()); err != nil {
		t.Errorf("without the registry: %v", err)
	}
}

// TestPreferredNodeIsWaitedFor: the node that fetches for a site has not heard of its task yet.
func TestPreferredNodeIsWaitedFor(t *testing.T) {
	x := newShared(t)
	asked := 0
	x.peers = func(all []Peer) []Peer {
		if x.peer, asked = x.serve, asked+1; asked == 1 {
			x.peer = http.NotFound
		}
		all[0].Rank = host.PeerPreferred
		return all
	}
	if err := x.fetch(t.Context()); err != nil || len(x.fromRegistry) != 0 {
		t.Errorf("%v; the registry was asked for %q", err, x.fromRegistry)
	}
}

// TestLastRouteGetsItsTime: the routes before it use up all the time for which a rank is repeated.
func TestLastRouteGetsItsTime(t *testing.T) {
	t.Parallel()
	x := newShared(t)
	silent := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	x.peers = func(all []Peer) []Peer {
		return append([]Peer{{ImagePeer: host.ImagePeer{Address: silent.Listener.Addr().String()}, Client: silent.Client()}}, all...)
	}
	if _, _, err := x.PeerResolver().Resolve(t.Context(), x.ref); err != nil {
		t.Error(err)
	}
}

// TestWaitForANode that itself gets the layer over a slow link.
func TestWaitForANode(t *testing.T) {
	x := newShared(t)
	x.stall = 50 * time.Millisecond
	x.peer = func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(4 * x.stall)
		x.serve(w, r)
	}
	if err := x.fetch(t.Context()); err != nil || len(x.fromRegistry) != 0 {
		t.Errorf("%v; the registry was asked for %q", err, x.fromRegistry)
	}
}

// TestTheRegistrysError is what people see, not that another node lacks the layer.
func TestTheRegistrysError(t *testing.T) {
	x := newShared(t)
	x.peer = func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/blobs/") {
			http.NotFound(w, r)
			return
		}
		x.serve(w, r)
	}
	x.registrar = func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"errors":[{"code":"DENIED","message":"the subscription has ended"}]}`)
	}
	if err := x.fetch(t.Context()); err == nil || !strings.Contains(err.Error(), "the subscription has ended") {
		t.Errorf("the error is %v", err)
	}
}

// TestWithoutPeers: what another node has sent was damaged.
func TestWithoutPeers(t *testing.T) {
	x := newShared(t)
	if err := x.fetch(WithoutPeers(t.Context())); err != nil || len(x.fromRegistry) != 1 {
		t.Errorf("%v; the registry was asked for %q", err, x.fromRegistry)
	}
}

func TestExpects(t *testing.T) {
	s := newSource(t, Config{})
	p := s.Begin("web")
	part := func(mediaType, text string) ocispec.Descriptor {
		return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromString(text), Size: 1}
	}
	nothing := func() int64 { return 0 }
	index, manifest, l := part(ocispec.MediaTypeImageIndex, "index"), part(ocispec.MediaTypeImageManifest, "manifest"), part(ocispec.MediaTypeImageLayer, "layer")
	other := digest.FromString("for another platform")
	check := func(when string, want bool) {
		t.Helper()
		if got := p.Expects(other); got != want || !p.Expects(index.Digest) {
			t.Errorf("%s: a part that is not known is expected: %v", when, got)
		}
	}
	check("at the beginning", true)
	p.Need(index, nothing)
	check("before the index is read", true)
	p.Need(manifest, nothing)
	p.Have(index)
	check("before the manifest is read", true)
	p.Need(l, nothing)
	p.Have(manifest)
	check("when all parts are known", false)
	p.End()
	if p.Expects(l.Digest) {
		t.Error("a pull that has ended expects a layer")
	}
}
