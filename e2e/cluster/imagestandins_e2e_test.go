//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// An application has a base of seededBase bytes, and an update of seededChange.
const seededBase, seededChange = 12 << 20, 27_000

// seededApp has version 1 in an archive with an uncompressed base, as docker save writes it, and version 2 in a registry.
type seededApp struct {
	archive string
	digest  string // of version 2
	base    string // the digest of the base in the registry
}

func newSeededApp(t *testing.T, registry http.Handler) seededApp {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	layer := func(file string, size int64) ([]byte, ggcr.Layer) {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		check(w.WriteHeader(&tar.Header{Name: file, Mode: 0o644, Size: size}))
		_, err := io.CopyN(w, rand.NewChaCha8([32]byte{file[0]}), size)
		check(err)
		check(w.Close())
		packed, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil })
		check(err)
		return archive.Bytes(), packed
	}
	plain, base := layer("base", seededBase)
	_, change := layer("code", seededChange)
	first, err := mutate.AppendLayers(artifacts.HelloImage(t), static.NewLayer(plain, types.DockerUncompressedLayer))
	check(err)
	app := seededApp{archive: filepath.Join(t.TempDir(), "saved.tar")}
	check(tarball.WriteToFile(app.archive, name.MustParseReference("site.example/app:1"), first))

	second, err := mutate.AppendLayers(artifacts.HelloImage(t), base, change)
	check(err)
	server := httptest.NewServer(registry)
	defer server.Close()
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/app:2")
	check(err)
	check(remote.Write(ref, second))
	imageDigest, _ := second.Digest()
	baseDigest, _ := base.Digest()
	app.digest, app.base = imageDigest.String(), baseDigest.String()
	return app
}

func awaitCompleteImage(m *harness.Node, digest string, nodes ...string) {
	m.T.Helper()
	m.Await("the image is complete on "+strings.Join(nodes, ", "), func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return slices.Contains(nodes, n.Metadata.Name) && !slices.Contains(n.Status.Images, digest)
		})
	})
}

func hasBlob(m *harness.Node, digest string) bool {
	return hasFile(m, func(file string, _ int64) bool { return "sha256:"+filepath.Base(file) == digest })
}

// TestSeededSiteSkipsItsBase counts the bytes at the router of a site whose manager is elsewhere. Node d has no seed.
func TestSeededSiteSkipsItsBase(t *testing.T) {
	t.Parallel()
	s := newFarSite(t, "", "a", "b", "d")
	m, app := s.manager, newSeededApp(t, s.registry)
	m.Ctl("node", "cordon", "d")
	m.Ctl("image", "import", app.archive)
	s.run("app", "site.example/app:1", "mode: Global", 2)

	inBefore, outBefore := s.linkBytes()
	s.run("app", "site.example/app:2", "mode: Global", 2)
	awaitImage(m, app.digest, 2)
	m.Ctl("node", "uncordon", "d")
	awaitImage(m, app.digest, 3)
	m.Ctl("image", "pull", "--node", "a", "site.example/app:2")
	m.Ctl("image", "pin", "--node", "a", "site.example/app:2") // so that the manager keeps a copy
	awaitCompleteImage(m, app.digest, "m", "a", "b", "d")
	in, out := s.linkBytes()
	t.Logf("%d bytes in and %d out, with all other traffic of the nodes", in-inBefore, out-outBefore)
	if in-inBefore+out-outBefore > seededBase/20 {
		t.Errorf("the base has %d bytes, and must not cross the link", seededBase)
	}
	for _, node := range append(s.workers, m) {
		if hasBlob(node, app.base) {
			t.Errorf("%s has the base twice", node.DataDir)
		}
	}
}
