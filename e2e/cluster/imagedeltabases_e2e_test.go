//go:build e2e

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/compression"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

func globalApp(version int) string {
	return strings.NewReplacer("replicas: 3", "mode: Global", "warren.io/hello:1", fmt.Sprint("site.example/app:", version)).Replace(web)
}

// TestSeededSiteGetsDeltas updates two nodes that got their first version from docker save, last to a layer in zstd.
func TestSeededSiteGetsDeltas(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	count, at := addRegistry(c)
	mirror := []string{"--registry-mirror", "site.example=http://" + at}
	m, a := c.Add("m"), c.Add("a")
	m.StartManager(mirror...)
	m.AwaitNodes(v1.NodeReady, "m")
	a.Flags = mirror
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	saved := filepath.Join(t.TempDir(), "saved.tar")
	seed, err := mutate.AppendLayers(artifacts.HelloImage(t), static.NewLayer(appArchive(1), types.DockerUncompressedLayer))
	if err == nil {
		err = tarball.WriteToFile(saved, name.MustParseReference("site.example/app:1"), seed)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.Ctl("image", "import", saved)
	m.Apply(globalApp(1), "--wait")
	pushVersion(t, count, 1)

	zstd := []tarball.LayerOption{tarball.WithCompression(compression.ZStd), tarball.WithMediaType(types.OCILayerZStd)}
	for i, options := range [][]tarball.LayerOption{nil, zstd} {
		version := i + 2
		image, _ := pushVersion(t, count, byte(version), options...)
		m.Ctl("image", "delta", "--plain-http", "--from", fmt.Sprint(version-1), fmt.Sprint(at, "/app:", version))
		before := count.Sent("")
		m.Apply(globalApp(version))
		awaitImage(m, image, 2)
		awaitCompleteImage(m, image, "m", "a")
		if sent := count.Sent("") - before; sent > appChange*11/10 {
			t.Errorf("version %d: the registry sent %d bytes to two nodes, for a change of %d", version, sent, appChange)
		}
	}
	if events := m.Ctl("events"); !strings.Contains(events, "saved 10.5Mi") || strings.Contains(events, " whole, since") {
		t.Errorf("the events are:\n%s", events)
	}
}
