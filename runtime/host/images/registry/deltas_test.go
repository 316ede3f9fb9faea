package registry

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/errdefs"
	server "github.com/google/go-containerregistry/pkg/registry"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// deltaSite is a repository that needs a login, a pipeline that pushes to it, and a node.
type deltaSite struct {
	*testing.T
	count    *registrytest.Registry
	pipeline *Source
	pusher   *publisher
	node     *Source
	content  content.Store
	events   []host.Event
	// intercept, if set, may answer a request in the place of the registry.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
	// isImmutable has a push to a tag that exists refused, as ECR does it.
	isImmutable atomic.Bool
}

func newDeltaSite(t *testing.T) *deltaSite {
	t.Helper()
	s := &deltaSite{T: t, count: registrytest.New(server.New(server.Logger(log.New(io.Discard, "", 0))))}
	var pushed sync.Map
	guarded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "made-up" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if intercept := s.intercept.Load(); intercept != nil && (*intercept)(w, r) {
			return
		}
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, deltaSuffix) {
			if _, exists := pushed.Swap(r.URL.Path, true); exists && s.isImmutable.Load() {
				http.Error(w, `{"errors":[{"code":"TAG_INVALID","message":"the tag is immutable"}]}`, http.StatusBadRequest)
				return
			}
		}
		s.count.ServeHTTP(w, r)
	}))
	t.Cleanup(guarded.Close)
	address := strings.TrimPrefix(guarded.URL, "http://")
	login := Config{Credentials: filepath.Join(t.TempDir(), "config.json")}
	auth := base64.StdEncoding.EncodeToString([]byte("ci:made-up"))
	s.check(os.WriteFile(login.Credentials, fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, address, auth), 0o600))
	s.pipeline, s.node = newSource(t, login), newSource(t, login)
	s.pusher = &publisher{repository: address + "/shop/app", hosts: s.pipeline.publishingHosts(false)}
	var err error
	s.pusher.fetcher, err = s.pusher.resolver().Fetcher(t.Context(), s.pusher.repository+":any")
	s.check(err)
	s.content, err = local.NewStore(t.TempDir())
	s.check(err)
	s.node.Local = &Local{Content: s.content, Images: named{image: images.Image{Name: s.pusher.repository + ":1"}},
		Deltas: &Deltas{Content: s.content, Release: func(context.Context, digest.Digest) {}}}
	s.node.OnEvent = func(e host.Event) { s.events = append(s.events, e) }
	return s
}

func (s *deltaSite) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// layerOf returns a version of a layer. A fiftieth of it is new in each.
func layerOf(number byte) []byte {
	data := make([]byte, 400<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	_, _ = rand.NewChaCha8([32]byte{number}).Read(data[100<<10:][:8<<10])
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}

func (s *deltaSite) push(tag, mediaType string, data []byte) ocispec.Descriptor {
	s.Helper()
	d := describe(mediaType, data)
	s.check(s.pusher.push(s.Context(), tag, d, bytes.NewReader(data)))
	return d
}

func toJSON[T any](document T) []byte {
	data, _ := json.Marshal(document)
	return data
}

// pushImage pushes a version as docker buildx does: an index with the image and an attestation.
func (s *deltaSite) pushImage(tag string, number byte) digest.Digest {
	s.Helper()
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex}
	for _, platform := range []ocispec.Platform{{OS: "linux", Architecture: "amd64"}, {OS: "unknown", Architecture: "unknown"}} {
		created := time.Unix(int64(number), 0)
		d := s.push(tag, ocispec.MediaTypeImageManifest, toJSON(ocispec.Manifest{Versioned: index.Versioned,
			Config: s.push(tag, ocispec.MediaTypeImageConfig, toJSON(ocispec.Image{Platform: platform, Created: &created})),
			Layers: []ocispec.Descriptor{s.push(tag, ocispec.MediaTypeImageLayerGzip, layerOf(number))}}))
		d.Platform = &platform
		index.Manifests = append(index.Manifests, d)
	}
	return s.push(tag, index.MediaType, toJSON(index)).Digest
}

// publish returns the names of the versions that have got deltas.
func (s *deltaSite) publish(tag string, from ...string) (names []string, _ error) {
	err := s.pipeline.PublishDeltas(s.Context(), Publication{Image: s.pusher.repository + ":" + tag, From: from, Versions: 2,
		OnSkipped: func(err error) { s.Error(err) },
		OnUpdate: func(cost DeltaCost) {
			if names = append(names, cost.From); cost.With == 0 || cost.With > cost.Without/20 {
				s.Errorf("the cost is %+v", cost)
			}
		}})
	return names, err
}

// publishSecond gives the node version 1, and returns the index of the deltas to version 2.
func (s *deltaSite) publishSecond() (index ocispec.Manifest, tag string) {
	s.Helper()
	s.pushImage("1", 1)
	_, err := s.pull(s.Context(), 1)
	s.events = nil // the list of images has version 1 without its digest
	s.check(err)
	tag = deltaTag(s.pushImage("2", 2))
	_, err = s.publish("2")
	s.check(err)
	published, err := s.pusher.readIndex(s.Context(), tag)
	s.check(err)
	return published.Manifest, tag
}

// pull fetches the layer of a version as containerd does.
func (s *deltaSite) pull(ctx context.Context, number byte) (host.Pull, error) {
	s.Helper()
	layer, ref := describe(ocispec.MediaTypeImageLayerGzip, layerOf(number)), fmt.Sprint(s.pusher.repository, ":", number)
	pull := s.node.Begin(ref)
	defer pull.End()
	pull.Need(layer, func() int64 {
		status, _ := s.content.Status(ctx, remotes.MakeRefKey(ctx, layer))
		return status.Offset
	})
	resolver := s.node.Resolver()
	_, _, err := resolver.Resolve(ctx, ref)
	s.check(err)
	from, err := resolver.Fetcher(ctx, ref)
	s.check(err)
	err = remotes.Fetch(ctx, s.content, from, layer)
	if errdefs.IsFailedPrecondition(err) && pull.Shared(layer) { // as package images does
		s.check(s.content.Abort(ctx, remotes.MakeRefKey(ctx, layer)))
		err = remotes.Fetch(WithoutPeers(ctx), s.content, from, layer)
	}
	if err == nil {
		pull.Have(layer)
	}
	return pull.State(), err
}

// pullSecond returns the state of a pull of version 2, and how much of its layer the registry has sent for it.
func (s *deltaSite) pullSecond() (_ host.Pull, sent int64) {
	s.Helper()
	layer := digest.FromBytes(layerOf(2)).String()
	before := s.count.Sent(layer)
	state, err := s.pull(s.Context(), 2)
	s.check(err)
	return state, s.count.Sent(layer) - before
}

func TestLayerComesFromItsDelta(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	state, sent := s.pullSecond()
	size, delta := int64(len(layerOf(2))), index.Layers[0].Size
	if len(s.events) > 0 {
		t.Errorf("the events are %+v", s.events)
	}
	if sent != 0 || state.Saved != size-delta || state.Downloaded < delta || state.Downloaded > delta+2000 || state.Done != size {
		t.Errorf("the registry sent %d bytes of the layer, whose delta has %d of %d; the pull reports %+v", sent, delta, size, state)
	}
}

func TestDeltaResumes(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	delta := index.Layers[0]
	s.count.Set(registrytest.Rules{Hold: map[string]int64{delta.Digest.String(): 5000}})
	s.node.stall = 500 * time.Millisecond
	if _, err := s.pull(t.Context(), 2); !errors.Is(err, errStalled) {
		t.Fatalf("a broken link gives %v, and must not begin the whole download", err)
	}
	s.count.Set(registrytest.Rules{})
	s.node.stall = stallAfter
	// A power cut has also left the beginning of the layer.
	layer := describe(ocispec.MediaTypeImageLayerGzip, layerOf(2))
	w, err := s.content.Writer(t.Context(), content.WithRef(remotes.MakeRefKey(t.Context(), layer)), content.WithDescriptor(layer))
	s.check(err)
	_, err = w.Write(layerOf(2)[:200<<10])
	s.check(errors.Join(err, w.Close()))
	if _, sent := s.pullSecond(); sent != 0 || s.count.Sent(delta.Digest.String()) != delta.Size {
		t.Errorf("the registry sent %d bytes of the layer, and %+v for a delta of %d", sent, s.count.Gets(delta.Digest.String()), delta.Size)
	}
}

// spoil leaves zeros as the beginning of a download, as a power cut can.
func (s *deltaSite) spoil(ref string, d ocispec.Descriptor) {
	s.Helper()
	w, err := s.content.Writer(s.Context(), content.WithRef(ref), content.WithDescriptor(d))
	s.check(err)
	_, err = w.Write(make([]byte, 4096))
	s.check(errors.Join(err, w.Close()))
}

func TestSpoiledDeltaIsDownloadedAgain(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	s.spoil("delta-"+index.Layers[0].Digest.String(), index.Layers[0])
	if _, sent := s.pullSecond(); sent != 0 || len(s.events) > 0 {
		t.Errorf("the registry sent %d bytes of the layer, and the pull reports %v", sent, s.events)
	}
}

func TestSpoiledLayerIsMadeAgain(t *testing.T) {
	s := newDeltaSite(t)
	s.publishSecond()
	layer := describe(ocispec.MediaTypeImageLayerGzip, layerOf(2))
	s.spoil(remotes.MakeRefKey(t.Context(), layer), layer)
	if state, sent := s.pullSecond(); sent != 0 || state.Saved < layer.Size*9/10 {
		t.Errorf("the registry sent %d bytes of the layer, and the pull reports %+v", sent, state)
	}
}

func TestOutageCostsNoBudgetAndOneIndex(t *testing.T) {
	s := newDeltaSite(t)
	index, _ := s.publishSecond()
	list := digest.FromBytes(toJSON(index)).String()
	before := s.count.Sent(list)
	s.count.Set(registrytest.Rules{Lose: map[string]int64{index.Layers[0].Digest.String(): 0, digest.FromBytes(layerOf(2)).String(): 0}})
	s.node.patience = 0
	var charged atomic.Int64
	ctx := WithCharge(t.Context(), func(bytes int) int64 { return 1<<20 - charged.Add(int64(bytes)) })
	for range 3 {
		if _, err := s.pull(ctx, 2); err == nil {
			t.Fatal("the pull has succeeded without its layer")
		}
	}
	if sent := s.count.Sent(list) - before; charged.Load() != 0 || sent != int64(len(toJSON(index))) {
		t.Errorf("the layer was charged %d bytes, and %d were sent of an index of %d", charged.Load(), sent, len(toJSON(index)))
	}
}

func TestBadDeltaCausesTheOrdinaryDownload(t *testing.T) {
	replace := func(change func([]byte) []byte) func(*deltaSite, *ocispec.Descriptor) {
		return func(s *deltaSite, d *ocispec.Descriptor) {
			r, err := s.pusher.fetcher.Fetch(s.Context(), *d)
			s.check(err)
			defer r.Close()
			data, err := io.ReadAll(r)
			s.check(err)
			other := s.push("any", deltas.MediaType, change(data))
			d.Digest, d.Size = other.Digest, other.Size
		}
	}
	for name, c := range map[string]struct {
		change     func(*deltaSite, *ocispec.Descriptor)
		isReported bool
	}{
		"wrong content":    {replace(func(b []byte) []byte { b[len(b)/2]++; return b }), true},
		"truncated":        {replace(func(b []byte) []byte { return b[:len(b)/2] }), true},
		"no delta":         {replace(func([]byte) []byte { return []byte("hello") }), true},
		"larger than said": {func(_ *deltaSite, d *ocispec.Descriptor) { d.Size /= 2 }, true},
		"oversized":        {func(_ *deltaSite, d *ocispec.Descriptor) { d.Size = 1 << 40 }, false},
		"deleted":          {func(_ *deltaSite, d *ocispec.Descriptor) { d.Digest = digest.FromString("gone") }, false},
		"another base": {func(_ *deltaSite, d *ocispec.Descriptor) {
			d.Annotations[annotationBase] = digest.FromString("other").String()
		}, false},
		"a later format": {func(_ *deltaSite, d *ocispec.Descriptor) { d.MediaType += "0" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDeltaSite(t)
			index, tag := s.publishSecond()
			c.change(s, &index.Layers[0])
			s.push(tag, index.MediaType, toJSON(index))
			state, sent := s.pullSecond()
			isInvalid := len(s.events) == 1 && s.events[0].Reason == host.ReasonDeltaInvalid
			if sent != int64(len(layerOf(2))) || state.Saved != 0 || isInvalid != c.isReported {
				t.Errorf("the registry sent %d bytes of the layer; the pull reports %+v and %v", sent, state, s.events)
			}
		})
	}
}

func TestEarlierVersions(t *testing.T) {
	if testing.Short() {
		t.Skip("it makes many deltas")
	}
	s := newDeltaSite(t)
	check := func(got []string, err error, want ...string) {
		t.Helper()
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("deltas from %v, %v; want from %v", got, err, want)
		}
	}
	s.pushImage("1.8", 1)
	s.pushImage("1.9", 2)
	s.pushImage("latest", 2)
	s.pushImage("1.10", 3)
	moved := s.pushImage("stable", 4)
	for range 2 {
		got, err := s.publish("stable")
		check(got, err, "latest", "1.10", "1.8")
	}

	tag := deltaTag(s.pushImage("stable", 5))
	s.pushImage("1.7", 6)
	got, err := s.publish("stable")
	check(got, err, moved.String(), "latest", "1.10", "1.8")
	got, err = s.publish("stable", "1.7")
	check(got, err, "1.7")
	if index, err := s.pusher.readIndex(t.Context(), tag); err != nil || len(deltasIn(index.Manifest)) != 2*5 {
		t.Errorf("a second publication does not add to the first: %+v, %v", index.Layers, err)
	}
	for _, from := range []string{"typo", "other.example/app:1"} {
		if _, err := s.publish("stable", from); err == nil || !strings.Contains(err.Error(), "earlier version "+from) {
			t.Errorf("from %s: %v", from, err)
		}
	}
}

func TestImmutableTags(t *testing.T) {
	s := newDeltaSite(t)
	s.isImmutable.Store(true)
	for _, c := range []struct {
		number byte
		want   []string
	}{{1, nil}, {2, []string{"1"}}, {2, []string{"1"}}, {3, []string{"2", "1"}}} {
		tag := fmt.Sprint(c.number)
		s.pushImage(tag, c.number)
		if got, err := s.publish(tag); err != nil || !slices.Equal(got, c.want) {
			t.Fatalf("version %s has deltas from %v, %v; want from %v", tag, got, err, c.want)
		}
	}
}

func TestFirstVersionIsRemembered(t *testing.T) {
	s := newDeltaSite(t)
	first := s.pushImage("stable", 1)
	if got, err := s.publish("stable"); err != nil || len(got) > 0 {
		t.Fatal(got, err)
	}
	s.pushImage("stable", 2)
	if got, err := s.publish("stable"); err != nil || !slices.Equal(got, []string{first.String()}) {
		t.Error(got, err)
	}
}

func TestOnlyTheServerOfTheImageIsAskedForDeltas(t *testing.T) {
	s := newDeltaSite(t)
	s.pushImage("2", 2)
	mirror := httptest.NewServer(s.count)
	defer mirror.Close()
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the registry behind the mirror is asked for %s", r.URL)
		w.WriteHeader(http.StatusNotFound)
	}))
	defer upstream.Close()
	address := strings.TrimPrefix(upstream.URL, "http://")
	m, err := ParseMirror(address + "=" + mirror.URL)
	s.check(err)
	s.node.Configure(Config{Mirrors: []Mirror{m}})
	s.pusher.repository = address + "/shop/app"
	s.node.Local.Images = named{image: images.Image{Name: s.pusher.repository + ":1"}}
	if _, sent := s.pullSecond(); sent == 0 {
		t.Error("the mirror has not sent the layer")
	}
	s.checkEvent("DeltaNotMirrored", "mirror "+m.URL.Host+" has no deltas")
}

func TestRegistryIsNoMirrorOfItself(t *testing.T) {
	s := newDeltaSite(t)
	s.pushImage("2", 2)
	plain := httptest.NewServer(s.count)
	defer plain.Close()
	address := strings.TrimPrefix(plain.URL, "http://")
	m, err := ParseMirror(address + "=" + plain.URL)
	s.check(err)
	s.node.Configure(Config{Mirrors: []Mirror{m}})
	s.pusher.repository = address + "/shop/app"
	s.node.Local.Images = named{image: images.Image{Name: s.pusher.repository + ":1"}}
	s.pullSecond()
	s.checkEvent("DeltaNotPublished", "no deltas are published")
}
