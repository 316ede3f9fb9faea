package images

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	api "github.com/containerd/containerd/api/services/introspection/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/introspection"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/containerd/v2/plugins/snapshots/native"
	"github.com/containerd/platforms"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
)

// origin is a registry that counts the requests for each blob.
type origin struct {
	t       *testing.T
	address string

	mu    sync.Mutex
	blobs map[string][]byte
	types map[string]string
	asked map[string]int
}

func newOrigin(t *testing.T) *origin {
	o := &origin{t: t, blobs: map[string][]byte{}, types: map[string]string{}, asked: map[string]int{}}
	server := httptest.NewServer(o)
	t.Cleanup(server.Close)
	o.address = server.URL
	return o
}

// ServeHTTP implements http.Handler.
func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	sum := path.Base(r.URL.Path)
	o.asked[sum]++
	if o.blobs[sum] == nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", o.types[sum])
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(o.blobs[sum]))
}

// RoundTrip implements http.RoundTripper, for an origin that is asked as a peer.
func (o *origin) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	o.ServeHTTP(w, r)
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func (o *origin) requests(d ocispec.Descriptor) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.asked[d.Digest.String()]
}

func (o *origin) add(mediaType string, data []byte) ocispec.Descriptor {
	o.mu.Lock()
	defer o.mu.Unlock()
	d := descriptor(mediaType, string(data))
	o.blobs[d.Digest.String()], o.types[d.Digest.String()] = data, mediaType
	return d
}

func (o *origin) addJSON(mediaType string, v any) ocispec.Descriptor {
	data, err := json.Marshal(v)
	if err != nil {
		o.t.Fatal(err)
	}
	return o.add(mediaType, data)
}

// testLayer is a blob, and the diff ID that an image claims for it.
type testLayer struct {
	ocispec.Descriptor
	diffID digest.Digest
}

// layer adds a layer whose archive is a word, many times.
func (o *origin) layer(word string, how compression.Compression) testLayer {
	var blob bytes.Buffer
	archive := strings.Repeat(word, 1000)
	w, err := compression.CompressStream(&blob, how)
	if err != nil {
		o.t.Fatal(err)
	}
	io.WriteString(w, archive)
	w.Close()
	mediaType := ocispec.MediaTypeImageLayer + map[compression.Compression]string{compression.Gzip: "+gzip", compression.Zstd: "+zstd"}[how]
	return testLayer{o.add(mediaType, blob.Bytes()), digest.FromString(archive)}
}

// image adds an index with one variant, and returns its name.
func (o *origin) image(layers ...testLayer) string {
	return o.index(o.variant(platforms.DefaultSpec(), layers...))
}

func (o *origin) variant(p ocispec.Platform, layers ...testLayer) ocispec.Descriptor {
	config := ocispec.Image{Platform: p, RootFS: ocispec.RootFS{Type: "layers"}}
	m := ocispec.Manifest{MediaType: ocispec.MediaTypeImageManifest}
	for _, l := range layers {
		m.Layers, config.RootFS.DiffIDs = append(m.Layers, l.Descriptor), append(config.RootFS.DiffIDs, l.diffID)
	}
	m.SchemaVersion, m.Config = 2, o.addJSON(ocispec.MediaTypeImageConfig, config)
	d := o.addJSON(m.MediaType, m)
	d.Platform = &p
	return d
}

func (o *origin) index(variants ...ocispec.Descriptor) string {
	index := ocispec.Index{MediaType: ocispec.MediaTypeImageIndex, Manifests: variants}
	index.SchemaVersion = 2
	return "site.example/app@" + o.addJSON(index.MediaType, index).Digest.String()
}

// node is a store that can pull. It unpacks no files, but computes their diff IDs.
type node struct {
	pushed
	peers   []registry.Peer
	onApply func()
}

func (o *origin) newNode() *node {
	n := &node{pushed: pushed{t: o.t, dir: o.t.TempDir()}, onApply: func() {}}
	blobs, err := local.NewStore(n.dir)
	n.check(err)
	file, err := bolt.Open(filepath.Join(n.dir, "meta.db"), 0o600, &bolt.Options{NoSync: true})
	n.check(err)
	layers, err := native.NewSnapshotter(filepath.Join(n.dir, "snapshots"))
	n.check(err)
	n.db = metadata.NewDB(file, blobs, map[string]snapshots.Snapshotter{Snapshotter: layers})
	c, err := client.New("", client.WithServices(client.WithContentStore(n.db.ContentStore()), client.WithImageStore(metadata.NewImageStore(n.db)),
		client.WithLeasesService(metadata.NewLeaseManager(n.db)), client.WithContainerStore(metadata.NewContainerStore(n.db)),
		client.WithSnapshotters(n.db.Snapshotters()), client.WithDiffService(hashingDiffer{node: n}), client.WithIntrospectionService(plainPlugins{})))
	n.check(err)
	mirror, err := registry.ParseMirror("site.example=" + o.address)
	n.check(err)
	from, err := registry.New(registry.Config{Mirrors: []registry.Mirror{mirror},
		Peers: func(context.Context, string) []registry.Peer { return n.peers }})
	n.check(err)
	n.Store = New(o.t.Context(), Config{Client: c, Namespace: "test", ContentDir: n.dir, Registry: from, Log: logr.Discard(),
		OnEvent: func(host.Event) {}, OnMeasurement: func(host.Measurement) {}, Wanted: func() (map[string]bool, bool) { return nil, true }})
	o.t.Cleanup(func() {
		n.Close()
		layers.Close()
		file.Close()
	})
	return n
}

type plainPlugins struct{ introspection.Service }

// Plugins implements introspection.Service.
func (plainPlugins) Plugins(context.Context, ...string) (*api.PluginsResponse, error) {
	return &api.PluginsResponse{Plugins: []*api.Plugin{{}}}, nil
}

type hashingDiffer struct {
	diff.Comparer
	node *node
}

// Apply implements diff.Applier.
func (d hashingDiffer) Apply(ctx context.Context, layer ocispec.Descriptor, _ []mount.Mount, _ ...diff.ApplyOpt) (applied ocispec.Descriptor, _ error) {
	data, err := content.ReadBlob(ctx, d.node.db.ContentStore(), layer)
	archive := io.Reader(bytes.NewReader(data))
	if err == nil && layer.MediaType != ocispec.MediaTypeImageLayer {
		archive, err = compression.DecompressStream(archive)
	}
	if err == nil {
		applied.Digest, err = digest.FromReader(archive)
	}
	d.node.onApply()
	return applied, err
}

func (n *node) ctx() context.Context { return n.scoped(n.t.Context()) }

func (n *node) tryPull(name string) error {
	_, err := n.Pull(n.ctx(), name, "", Origin{}, nil, func(*Image) {})
	return err
}

func (n *node) pull(names ...string) {
	n.t.Helper()
	for _, name := range names {
		n.check(n.tryPull(name))
	}
}

func (n *node) hasBlob(l testLayer) bool {
	_, err := n.client.ContentStore().Info(n.ctx(), l.Digest)
	return err == nil
}

func (n *node) listed(name string) host.Image {
	n.t.Helper()
	for _, img := range n.list() {
		if img.Name == name {
			return img
		}
	}
	n.t.Fatalf("no image %s in %+v", name, n.list())
	return host.Image{}
}

// servesImage answers for one image of a node, as imagepeers does.
type servesImage struct {
	*node
	image string
}

// RoundTrip implements http.RoundTripper.
func (s servesImage) RoundTrip(r *http.Request) (*http.Response, error) {
	w, part := httptest.NewRecorder(), path.Base(r.URL.Path)
	c, err := NewReader(s.Store).OpenContent(r.Context(), s.image, part, 0)
	if err == nil {
		defer c.Close()
	}
	if err != nil || c.Digest != part && r.Header.Get(registry.StandInHeader) == "" {
		w.WriteHeader(http.StatusNotFound)
	} else {
		w.Header().Set("Content-Type", c.MediaType)
		w.Header().Set("Docker-Content-Digest", c.Digest)
		http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(c, 0, c.Size()))
	}
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

// asPeer returns a route to an image of the node.
func (n *node) asPeer(name string) registry.Peer {
	_, sum, _ := strings.Cut(name, "@")
	return registry.Peer{ImagePeer: host.ImagePeer{Address: "peer", Rank: host.PeerOrdinary}, Client: &http.Client{Transport: servesImage{n, sum}}}
}
