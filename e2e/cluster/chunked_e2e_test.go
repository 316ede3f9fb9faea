//go:build e2e

package cluster

import (
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// TestOnlyWhatChangedCrossesTheLink has two nodes run an image whose layer is zstd:chunked, and then a version of it with one changed file of hundreds.
func TestOnlyWhatChangedCrossesTheLink(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	count, at := addRegistry(c)
	r := rand.New(rand.NewPCG(1, 1))
	files := make([][]byte, 500)
	for i := range files {
		files[i] = noise(r, 1+r.IntN(8<<10))
	}
	pushChunked(t, count, "app:1", files)
	const changed = 400 << 10
	files[250] = noise(r, changed)
	pushChunked(t, count, "app:2", files)
	mirror := []string{"--registry-mirror", "site.example=http://" + at}
	m, a := c.Add("m"), c.Add("a")
	m.Flags, a.Flags = mirror, mirror
	m.StartCluster(a)
	service := strings.Replace(strings.Replace(web, "replicas: 3", "mode: Global", 1), "warren.io/hello:1", "site.example/app:1", 1)
	m.Apply(service)
	m.AwaitTasks(2, "m", "a")
	before := count.Sent("")
	count.Set(registrytest.Rules{Slow: 250 * time.Millisecond}) // for each 64 KiB: 2 Mbit/s
	m.Apply(strings.Replace(strings.Replace(service, "app:1", "app:2", 1), "name: web", "name: next", 1))
	m.AwaitTasks(4, "m", "a")
	sent := count.Sent("") - before
	t.Logf("%d bytes for a changed file of %d, after %d for the image", sent, changed, before)
	if sent < changed || sent > changed*13/10 {
		t.Errorf("the registry sent %d bytes for a changed file of %d", sent, changed)
	}
}

// addRegistry starts a registry outside of all nodes, which counts.
func addRegistry(c *harness.Cluster) (count *registrytest.Registry, address string) {
	c.T.Helper()
	outside := c.AddOutsider("registry")
	count = registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	served := outside.Serve(outside.Address.Addr().String()+":5000", count)
	return count, served
}

func noise(r *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// pushChunked pushes the demo's image with a layer of files.
func pushChunked(t *testing.T, to http.Handler, image string, files [][]byte) {
	t.Helper()
	server := httptest.NewServer(to)
	defer server.Close()
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/" + image)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(ref, artifacts.ChunkedImage(t, "", files)); err != nil {
		t.Fatal(err)
	}
}
