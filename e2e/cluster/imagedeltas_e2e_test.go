//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"io"
	"io/fs"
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
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// An application's layer has appSize bytes, of which appChange are new in each version.
const appSize, appChange = 12 << 20, 3 << 19

// appArchive returns the tar archive of a version's layer.
func appArchive(number byte) []byte {
	data := make([]byte, appSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	_, _ = rand.NewChaCha8([32]byte{number}).Read(data[appSize/2:][:appChange])
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	_ = w.WriteHeader(&tar.Header{Name: "app", Mode: 0o644, Size: appSize})
	_, _ = w.Write(data)
	_ = w.Close()
	return archive.Bytes()
}

// pushVersion pushes a version of the demo's image with a layer in gzip by default, and returns the digests of both.
func pushVersion(t *testing.T, to http.Handler, number byte, options ...tarball.LayerOption) (image, layer string) {
	t.Helper()
	archive := appArchive(number)
	server := httptest.NewServer(to)
	defer server.Close()
	var img ggcr.Image
	var ref name.Reference
	added, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }, options...)
	if err == nil {
		img, err = mutate.AppendLayers(artifacts.HelloImage(t), added)
	}
	if err == nil {
		ref, err = name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/app:" + string('0'+number))
	}
	if err == nil {
		err = remote.Write(ref, img)
	}
	if err != nil {
		t.Fatal(err)
	}
	imageDigest, _ := img.Digest()
	layerDigest, _ := added.Digest()
	return imageDigest.String(), layerDigest.String()
}

func awaitImage(m *harness.Node, digest string, count int) {
	m.T.Helper()
	m.Await("the tasks run "+digest, func() bool {
		tasks := m.ReadyTasks()
		return len(tasks) == count && !slices.ContainsFunc(tasks, func(t v1.Task) bool { return t.Status.ImageDigest != digest })
	})
}

// TestDeltas updates two nodes with the deltas that a pipeline has published, through a power cut.
func TestDeltas(t *testing.T) {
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
	first, _ := pushVersion(t, count, 1)
	service := strings.Replace(strings.Replace(web, "replicas: 3", "mode: Global", 1), "warren.io/hello:1", "site.example/app:1", 1)
	m.Apply(service)
	awaitImage(m, first, 2)

	second, _ := pushVersion(t, count, 2)
	if out := m.Ctl("image", "delta", "--plain-http", at+"/app:2"); !strings.Contains(out, "1.5Mi instead of 12.0Mi") {
		t.Errorf("image delta prints %q", out)
	}
	before := count.Sent("")
	m.Apply(strings.Replace(service, "app:1", "app:2", 1))
	awaitImage(m, second, 2)
	if sent := count.Sent("") - before; sent > appChange*11/10 {
		t.Errorf("the registry sent %d bytes to two nodes, for a change of %d", sent, appChange)
	}
	m.Await("an event says what was saved", func() bool { return strings.Contains(m.Ctl("events"), "downloaded 1.5Mi, saved 10.5Mi") })
	before = count.Sent("")
	m.Ctl("rollout", "undo", "service/web")
	awaitImage(m, first, 2)
	if sent := count.Sent("") - before; sent > 0 {
		t.Errorf("the undo has downloaded %d bytes", sent)
	}

	third, layer := pushVersion(t, count, 3)
	m.Ctl("image", "delta", "--plain-http", "--from", "2", at+"/app:3")
	before = count.Sent(layer)
	delta := publishedDelta(t, count, third)
	const held = appChange / 2
	count.Set(registrytest.Rules{Hold: map[string]int64{delta: held}})
	pulled := make(chan string, 1)
	go func() {
		r := m.Try("image", "pull", "--node", "a", "site.example/app:3")
		pulled <- r.Text()
	}()
	m.Await("the node has stored a part of the delta", func() bool {
		if len(pulled) > 0 {
			t.Fatalf("image pull has ended: %s", <-pulled)
		}
		return hasFile(a, func(file string, size int64) bool { return strings.Contains(file, "/ingest/") && size == held })
	})
	a.CutPower()
	<-pulled
	count.Set(registrytest.Rules{})
	a.Start(append([]string{"run"}, mirror...)...)
	var notes string
	m.Await("the node pulls again", func() bool {
		r := m.Try("image", "pull", "--node", "a", "site.example/app:3")
		notes = r.Stderr
		return r.OK()
	})
	if sent := count.Sent(delta); count.Sent(layer) != before || sent > appChange*11/10 || !strings.Contains(notes, "saved 10.5Mi") {
		t.Errorf("the registry sent %d bytes of the delta and %d of the layer; image pull says %q", sent, count.Sent(layer)-before, notes)
	}
	if hasFile(a, func(file string, _ int64) bool { return "sha256:"+filepath.Base(file) == delta }) {
		t.Error("the delta still takes up space")
	}
	// The export has the very layer that the registry has.
	var archive bytes.Buffer
	if err := a.Store().Host.ExportImages(t.Context(), &archive, []string{"site.example/app:3"}, nil); err != nil {
		t.Fatal(err)
	}
	if archive.Len() < appSize || !bytes.Contains(archive.Bytes(), []byte("blobs/"+strings.Replace(layer, ":", "/", 1))) {
		t.Errorf("the export has %d bytes, and must have the layer %s", archive.Len(), layer)
	}
}

func hasFile(m *harness.Node, matches func(file string, size int64) bool) (found bool) {
	_ = filepath.Walk(m.DataDir, func(file string, info fs.FileInfo, err error) error { // files come and go
		found = found || err == nil && matches(file, info.Size())
		return nil
	})
	return found
}

// publishedDelta returns the digest of the first delta to an image.
func publishedDelta(t *testing.T, registry http.Handler, image string) string {
	t.Helper()
	answer := httptest.NewRecorder()
	path := "/v2/app/manifests/" + strings.Replace(image, ":", "-", 1) + ".delta"
	registry.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	index, err := ggcr.ParseManifest(answer.Body)
	if err != nil || len(index.Layers) == 0 {
		t.Fatalf("no deltas at %s: %v", path, err)
	}
	return index.Layers[0].Digest.String()
}
