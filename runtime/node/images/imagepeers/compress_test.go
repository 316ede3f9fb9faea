package imagepeers

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// oneBlob has the same content under every digest.
type oneBlob string

// OpenContent implements host.ImageReader.
func (b oneBlob) OpenContent(_ context.Context, _, part string, _ int64) (*host.Content, error) {
	return &host.Content{SizedReaderAt: text{strings.NewReader(string(b))}, Digest: part}, nil
}

type countedConn struct {
	net.Conn
	received *atomic.Int64
}

// Read implements io.Reader.
func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}

func TestPlainLayersCrossLinksCompressed(t *testing.T) {
	file := strings.Repeat("module.exports = {}\n", 100_000)
	var archive strings.Builder
	files := tar.NewWriter(&archive)
	headerErr := files.WriteHeader(&tar.Header{Name: "app.js", Size: int64(len(file))})
	_, err := files.Write([]byte(file))
	if err := errors.Join(headerErr, err, files.Close()); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		blob         string
		route        host.ImagePeer
		from         int
		isCompressed bool
	}{
		"to another site": {archive.String(), host.ImagePeer{Compress: true}, 0, true},
		"resumed":         {archive.String(), host.ImagePeer{Compress: true}, 70_001, true},
		"within a site":   {archive.String(), host.ImagePeer{}, 0, false},
		"no tar archive":  {file, host.ImagePeer{Compress: true}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeers(t)
			p.Images = func() (host.ImageReader, error) { return oneBlob(c.blob), nil }
			var received atomic.Int64
			p.OnEvent = func(host.Event) {}
			p.Relay = func(context.Context, string) (net.Conn, error) {
				conn, err := p.Accept()
				return countedConn{conn, &received}, err
			}
			found, err := p.Locate(t.Context(), digest)
			if err != nil {
				t.Fatal(err)
			}
			from := found.Source(digest)
			c.route.Node = "m"
			from.Peers = []host.ImagePeer{c.route}
			peer := p.Find(WithSource(t.Context(), from), digest)[0]

			wantCode, bytes := http.StatusOK, ""
			if c.from > 0 {
				wantCode, bytes = http.StatusPartialContent, strconv.Itoa(c.from)+"-"
			}
			code, body, header := get(t, peer, "/v2/web/blobs/sha256:layer", bytes)
			if code != wantCode || body != c.blob[c.from:] || header.Get("Content-Length") != strconv.Itoa(len(body)) {
				t.Errorf("status %d, %d bytes, %v", code, len(body), header)
			}
			if isCompressed := received.Load() < int64(len(body))/10; isCompressed != c.isCompressed {
				t.Errorf("%d bytes on the link for %d", received.Load(), len(body))
			}
		})
	}
}

func TestOnlyRoutesBetweenSitesCompress(t *testing.T) {
	cluster, s := meta.New[v1.Cluster](v1.ClusterName), memstore.New()
	cluster.Spec.TaskNetwork = "10.0.0.0/16"
	all := []store.Op{store.CreateOp(cluster)}
	for i, name := range []string{"manager", "beside", "shop"} {
		n := meta.New[v1.Node](name)
		n.Status.State, n.Status.Subnet, n.Status.Role = v1.NodeReady, fmt.Sprintf("10.0.%d.0/24", i+1), v1.RoleWorker
		switch name {
		case "manager":
			n.Status.Role, n.Status.Images = v1.RoleManager, []string{digest}
		case "shop":
			n.Metadata.Labels = map[string]string{"images.warren.io/site": name}
		}
		all = append(all, store.CreateOp(n))
	}
	if _, err := s.Commit(t.Context(), all...); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]bool{"beside": false, "shop": true} {
		found, err := Directory{Store: s, Peers: newPeers(t)}.Locate(t.Context(), node, digest)
		if err != nil || len(found.Source(digest).Peers) == 0 {
			t.Fatalf("%s has no routes: %v", node, err)
		}
		for _, route := range found.Source(digest).Peers {
			if route.Compress != want {
				t.Errorf("%s has the route %+v", node, route)
			}
		}
	}
}
