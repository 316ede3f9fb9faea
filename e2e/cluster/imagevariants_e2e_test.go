//go:build e2e

package cluster

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestCopyOfAChosenVariant has a manager copy an image of which a worker has only the variant that its service asks for.
func TestCopyOfAChosenVariant(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("the variants are those of amd64")
	}
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	l := w.Listen("127.0.0.1:0")
	server := &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0))), ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })

	var index ggcr.ImageIndex = empty.Index
	hello := artifacts.HelloImage(t)
	for _, arch := range []string{"amd64", "386"} { // the same program will do
		variant, ok := mutate.Annotations(hello, map[string]string{"arch": arch}).(ggcr.Image)
		if !ok {
			t.Fatal("the variant is no image")
		}
		platform := &ggcr.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: variant, Descriptor: ggcr.Descriptor{Platform: platform}})
	}
	here := httptest.NewServer(server.Handler)
	defer here.Close()
	ref, err := name.ParseReference(here.Listener.Addr().String() + "/hello:1")
	if err == nil {
		err = remote.WriteIndex(ref, index)
	}
	if err != nil {
		t.Fatal(err)
	}
	digest, err := index.Digest()
	if err != nil {
		t.Fatal(err)
	}

	m.StartCluster(w)
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\n"+
		"spec: {image: '"+l.Addr().String()+"/hello:1', platform: linux/386, placement: {constraints: [node.name == w]}}\n", "--wait")
	m.Await("both nodes have the image", func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return !slices.Contains(n.Status.Images, digest.String())
		})
	})
}
