//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	imagename "github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestIndexesOfOtherTools imports what docker buildx writes, an image beside its attestation, and what docker save, nerdctl and ctr write of an image for
// several platforms of which they have one. All nodes get them, and run them.
func TestIndexesOfOtherTools(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)

	hello := artifacts.HelloImage(t)
	note, err := mutate.AppendLayers(empty.Image, static.NewLayer([]byte(`{"_type": "https://in-toto.io/Statement/v0.1"}`), "application/vnd.in-toto+json"))
	if err != nil {
		t.Fatal(err)
	}
	attested := indexFolder(t, "shop/attested:1", hello, note, "unknown", "unknown")
	foreign, err := mutate.ConfigFile(hello, &ggcr.ConfigFile{OS: "linux", Architecture: "s390x"})
	if err != nil {
		t.Fatal(err)
	}
	partial := indexFolder(t, "shop/partial:1", hello, foreign, "linux", "s390x")
	digest, err := foreign.Digest()
	if err == nil {
		err = os.Remove(filepath.Join(partial, "blobs", "sha256", digest.Hex))
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, folder := range map[string]string{"attested": attested, "partial": partial} {
		m.Ctl("image", "import", "--all", folder)
		if found := imageStates(m, "docker.io/shop/"+name+":1"); len(found) != 1 || found[0].on() != "a m" {
			t.Errorf("%s: %+v", name, found)
		}
		m.Apply(strings.NewReplacer("name: web", "name: "+name, "replicas: 3", "mode: Global", "warren.io/hello:1", "shop/"+name+":1").Replace(web))
	}
	m.AwaitTasks(4, "m", "a")

	// A node that has the files of these layers gets them all the same. Otherwise it could not pass the image on.
	m.Ctl("image", "import", "--all", recompressed(t, "other.example/hello:1"))
	if found := imageStates(m, "other.example/hello:1"); len(found) != 1 || found[0].on() != "a m" {
		t.Errorf("with recompressed layers: %+v", found)
	}
}

// indexFolder writes an OCI layout with an index of the image and another one, named as docker and containerd do it.
func indexFolder(t *testing.T, name string, image, other ggcr.Image, system, arch string) string {
	t.Helper()
	index := mutate.AppendManifests(empty.Index,
		mutate.IndexAddendum{Add: image, Descriptor: ggcr.Descriptor{Platform: &ggcr.Platform{OS: "linux", Architecture: runtime.GOARCH}}},
		mutate.IndexAddendum{Add: other, Descriptor: ggcr.Descriptor{Platform: &ggcr.Platform{OS: system, Architecture: arch}}})
	dir := t.TempDir()
	_, tag, _ := strings.Cut(name, ":")
	path, err := layout.Write(dir, empty.Index)
	if err == nil {
		err = path.AppendIndex(index, layout.WithAnnotations(map[string]string{
			"io.containerd.image.name": "docker.io/" + name, "org.opencontainers.image.ref.name": tag}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// recompressed writes an archive of the demo's image whose layers have other digests and the same files.
func recompressed(t *testing.T, name string) string {
	t.Helper()
	hello := artifacts.HelloImage(t)
	config, err := hello.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	old, err := hello.Layers()
	if err != nil {
		t.Fatal(err)
	}
	layers := make([]ggcr.Layer, len(old))
	for i, l := range old {
		if layers[i], err = tarball.LayerFromOpener(l.Uncompressed, tarball.WithCompressionLevel(1)); err != nil {
			t.Fatal(err)
		}
	}
	img, err := mutate.AppendLayers(empty.Image, layers...)
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.History = nil
	if img, err = mutate.ConfigFile(img, config); err != nil {
		t.Fatal(err)
	}
	tag, err := imagename.NewTag(name)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "image.tar")
	if err := tarball.WriteToFile(file, tag, img); err != nil {
		t.Fatal(err)
	}
	return file
}
