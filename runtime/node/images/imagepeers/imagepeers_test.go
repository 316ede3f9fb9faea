package imagepeers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const digest = "sha256:1554a4d11992ad38c9cca18f53d5fbd66c61da2afe3a8e9ce8a83ecf159ba268"

// fakeImages has one image, with one layer.
type fakeImages struct{}

type text struct{ *strings.Reader }

func (text) Close() error { return nil }

// OpenContent implements host.ImageReader.
func (fakeImages) OpenContent(_ context.Context, image, part string, _ int64) (*host.Content, error) {
	switch {
	case image != digest && image != "docker.io/library/web:1":
	case part == "" || part == digest:
		return &host.Content{SizedReaderAt: text{strings.NewReader("{}")}, Digest: digest, MediaType: "application/vnd.oci.image.manifest.v1+json"}, nil
	case part == "sha256:recompressed":
		return &host.Content{SizedReaderAt: text{strings.NewReader("stand-in")}, Digest: "sha256:standin"}, nil
	case part == "sha256:layer":
		return &host.Content{SizedReaderAt: text{strings.NewReader("0123456789")}, Digest: part, MediaType: "application/vnd.oci.image.layer.v1.tar"}, nil
	}
	return nil, host.ErrNotFound
}

// newPeers returns a node that answers on loopback, and finds itself as the node with every image.
func newPeers(t *testing.T) *Peers {
	t.Helper()
	dir := t.TempDir()
	if _, _, err := pki.OpenPeerCert(dir, "m"); err != nil {
		t.Fatal(err)
	}
	p := &Peers{KeysDir: dir, Log: logr.Discard(), Images: func() (host.ImageReader, error) { return fakeImages{}, nil }}
	node, _, err := p.keys()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := p.newServer(node)
	go func() { _ = s.ServeTLS(l, "", "") }()
	t.Cleanup(func() { _ = s.Close() })
	p.Locate = func(_ context.Context, image string) (*rpc.LocateImageResponse, error) {
		permit, err := node.SignPermit("m", image)
		peers := rpc.ToImagePeers([]host.ImagePeer{{Address: l.Addr().String()}})
		return &rpc.LocateImageResponse{Peers: peers, Permit: permit}, err
	}
	return p
}

func get(t *testing.T, p registry.Peer, path, bytes string) (int, string, http.Header) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+p.Address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header = p.Header.Clone()
	if bytes != "" {
		r.Header.Set("Range", "bytes="+bytes)
	}
	answer, err := p.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(body), answer.Header
}

// TestStandInGoesOnlyToNodesThatAsk: a plain request would take it for a damaged layer.
func TestStandInGoesOnlyToNodesThatAsk(t *testing.T) {
	const path = "/v2/web/blobs/sha256:recompressed"
	peer := newPeers(t).Find(t.Context(), digest)[0]
	if code, body, _ := get(t, peer, path, ""); code != http.StatusNotFound {
		t.Errorf("without the header: %d %q", code, body)
	}
	peer.Header.Set(registry.StandInHeader, "true")
	if _, body, header := get(t, peer, path, ""); body != "stand-in" || header.Get("Docker-Content-Digest") != "sha256:standin" {
		t.Errorf("with the header: %q, %v", body, header)
	}
}

func TestServe(t *testing.T) {
	p := newPeers(t)
	byDigest, byName := p.Find(t.Context(), digest)[0], p.Find(t.Context(), "docker.io/library/web:1")[0]
	for _, x := range []struct {
		peer        registry.Peer
		path, bytes string
		code        int
		body        string
	}{
		{byDigest, "/v2/library/web/manifests/" + digest, "", http.StatusOK, "{}"},
		{byName, "/v2/library/web/manifests/1", "", http.StatusOK, "{}"},
		{byDigest, "/v2/library/web/blobs/sha256:layer", "", http.StatusOK, "0123456789"},
		{byDigest, "/v2/library/web/blobs/sha256:layer", "4-", http.StatusPartialContent, "456789"},
		{byDigest, "/v2/library/web/blobs/sha256:other", "", http.StatusNotFound, ""},
	} {
		code, body, header := get(t, x.peer, x.path, x.bytes)
		if code != x.code || body != x.body {
			t.Errorf("%s %s: %d %q, want %d %q", x.path, x.bytes, code, body, x.code, x.body)
		}
		if code == http.StatusOK && (header.Get("Docker-Content-Digest") == "" || !strings.HasPrefix(header.Get("Content-Type"), "application/vnd.oci.")) {
			t.Errorf("%s: %v", x.path, header)
		}
	}
	stolen := registry.Peer{ImagePeer: byDigest.ImagePeer, Client: byDigest.Client, Header: http.Header{permitHeader: byName.Header[permitHeader], imageHeader: {digest}}}
	if code, _, _ := get(t, stolen, "/v2/library/web/manifests/"+digest, ""); code != http.StatusForbidden {
		t.Errorf("the permit for another image: %d", code)
	}
}

// TestRelayed: through a manager, too, a node gets only what its permit is for.
func TestRelayed(t *testing.T) {
	p := newPeers(t)
	var events []host.Event
	p.Relay = func(context.Context, string) (net.Conn, error) { return p.Accept() }
	p.OnEvent = func(e host.Event) { events = append(events, e) }
	found, err := p.Locate(t.Context(), digest)
	if err != nil {
		t.Fatal(err)
	}
	for image, want := range map[string]int{digest: http.StatusOK, "docker.io/library/web:1": http.StatusForbidden} {
		from := host.ImageSource{Image: image, Permit: found.GetPermit(), Peers: []host.ImagePeer{{Node: "m"}}}
		if code, _, _ := get(t, p.Find(WithSource(t.Context(), from), image)[0], "/v2/library/web/blobs/sha256:layer", ""); code != want {
			t.Errorf("%s: %d, want %d", image, code, want)
		}
	}
	if len(events) != 1 || !strings.Contains(events[0].Message, "node m did not answer on TCP port 7073") {
		t.Errorf("events: %v", events)
	}
}

func TestLocate(t *testing.T) {
	p, s := newPeers(t), memstore.New()
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.TaskNetwork = "10.0.0.0/16"
	objects := []meta.Object{cluster}
	for name, x := range map[string]struct {
		state  v1.NodeState
		subnet string
		images []string
	}{
		"a":    {v1.NodeReady, "10.0.1.0/24", []string{digest, "web:1"}},
		"b":    {v1.NodeReady, "10.0.2.0/24", []string{digest}},
		"down": {v1.NodeDown, "10.0.3.0/24", []string{digest, "web:1"}},
		"none": {v1.NodeReady, "10.0.4.0/24", nil},
	} {
		n := meta.New[v1.Node](name)
		n.Status.State, n.Status.Subnet, n.Status.Images = x.state, x.subnet, x.images
		objects = append(objects, n)
	}
	for _, o := range objects {
		if _, err := s.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range []struct {
		node, image string
		want        []string
	}{
		{"c", digest, []string{"10.0.0.1:7073", "10.0.0.2:7073"}},
		{"c", "docker.io/library/web:1", []string{"10.0.0.1:7073"}},
		{"a", "docker.io/library/web:1", nil},
		{"c", "sha256:unknown", nil},
	} {
		found, err := Directory{Store: s, Peers: p}.Locate(t.Context(), x.node, x.image)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(slices.Values(meshAddresses(found))); !slices.Equal(got, x.want) {
			t.Errorf("%s for %s: at %q, want %q", x.image, x.node, got, x.want)
		}
		if node, _, _ := p.keys(); x.want != nil && node.CheckPermit(found.GetPermit(), x.node, x.image) != nil {
			t.Errorf("%s for %s: no permit", x.image, x.node)
		}
	}
}

// TestPortIsTaken: whoever has the port may go, though the mesh does not change.
func TestPortIsTaken(t *testing.T) {
	p, at := newPeers(t), netip.MustParseAddr("127.0.0.73")
	taken, err := net.Listen("tcp", addressIn(at))
	if err != nil {
		t.Fatal(err)
	}
	p.Serve(at)
	defer p.Close()
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	for {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addressIn(at))
		if err == nil {
			_ = c.Close()
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-t.Context().Done():
			t.Fatal(err)
		}
	}
}

func TestRemovedNodeGetsNoConnection(t *testing.T) {
	p := newPeers(t)
	peer := p.Find(t.Context(), digest)[0]
	node, _, err := p.keys()
	if err != nil {
		t.Fatal(err)
	}
	strict := &Peers{KeysDir: p.KeysDir, CheckNode: func(*x509.Certificate) error { return store.ErrForbidden }}
	relayed, err := strict.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer relayed.Close()
	if _, err := tls.Client(relayed, node.PeerTLS()).Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("a removed client: %v", err)
	}

	_, clients, err := strict.keys()
	if err != nil {
		t.Fatal(err)
	}
	answer, err := clients.direct.Get("https://" + peer.Address + "/v2/")
	if err == nil {
		_ = answer.Body.Close()
	}
	if err == nil || !strings.Contains(err.Error(), store.ErrForbidden.Error()) {
		t.Errorf("a removed server: %v", err)
	}
}
