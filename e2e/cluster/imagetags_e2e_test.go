//go:build e2e

package cluster

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestOnlyWorkerReachesRegistry: the manager has a stale copy of a tag and no way to the registry, and runs the service. A restart gets the
// new content all the same, whose layers the nodes have in another compression.
func TestOnlyWorkerReachesRegistry(t *testing.T) {
	t.Parallel()
	const image = "127.0.0.1:5000/hello:1"
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	content := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	a.Serve("127.0.0.1:5000", content)
	m.StartCluster(a)
	runs := func(digest string) func() bool {
		return func() bool {
			all := harness.Items[v1.Task](m, "tasks")
			return len(all) == 1 && all[0].Status.Ready && all[0].Status.ImageDigest == digest
		}
	}
	has := func(digest string) func() bool {
		lacks := func(n v1.Node) bool { return !slices.Contains(n.Status.Images, digest) }
		return func() bool { return !slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), lacks) }
	}

	old := pushAs(t, content, artifacts.HelloImage(t))
	if out := m.Ctl("image", "pull", image); !strings.Contains(out, "pulled on node a: "+old) {
		t.Errorf("image pull: %s", out)
	}
	m.Await("the manager has a copy", has(old))
	m.Ctl("node", "cordon", "a")
	m.Apply(strings.NewReplacer("replicas: 3", "replicas: 1", "warren.io/hello:1", image).Replace(web))
	m.Await("the service runs", runs(old))
	m.Ctl("node", "uncordon", "a")

	img, err := tarball.ImageFromPath(recompressed(t, image), nil)
	if err != nil {
		t.Fatal(err)
	}
	fresh := pushAs(t, content, img)
	m.Ctl("restart", "service/web")
	m.Await("the service runs the new content", runs(fresh))
	m.Await("the new content is complete, and has a second copy", has(fresh))
}

// pushAs pushes an image as hello:1, and returns its digest.
func pushAs(t *testing.T, to http.Handler, img ggcr.Image) string {
	t.Helper()
	server := httptest.NewServer(to)
	defer server.Close()
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/hello:1")
	if err == nil {
		err = remote.Write(ref, img)
	}
	if err != nil {
		t.Fatal(err)
	}
	digest, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return digest.String()
}
