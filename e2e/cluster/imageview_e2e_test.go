//go:build e2e

package cluster

import (
	"encoding/json"
	"io"
	"log"
	"math/rand"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	imagename "github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// imageState is what warrenctl get images says of an image.
type imageState struct {
	Name   string
	Status string
	Source string
	Pull   *host.Pull
	Nodes  []struct {
		Name, Status string
		Pull         *host.Pull
	}
	Services []string
}

// on returns the nodes that have the whole image.
func (i imageState) on() string {
	var names []string
	for _, n := range i.Nodes {
		if n.Pull == nil && n.Status == "" {
			names = append(names, n.Name)
		}
	}
	return strings.Join(names, " ")
}

// imageStates returns the images with a name.
func imageStates(m *harness.Node, name string) []imageState {
	m.T.Helper()
	var list struct{ Items []imageState }
	if text := m.Ctl("get", "images", "-o", "json"); json.Unmarshal([]byte(text), &list) != nil {
		m.T.Fatal(text)
	}
	return slices.DeleteFunc(list.Items, func(i imageState) bool { return i.Name != name })
}

// TestImagesAreSeen: whoever asks is told which nodes have an image, and what a task waits for.
func TestImagesAreSeen(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	outside := c.AddOutsider("registry")
	slow := registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	pushHello(t, slow)
	slow.Set(registrytest.Rules{Slow: 250 * time.Millisecond})
	rest := newGate(slow, 1<<20)
	served := outside.Serve(outside.Address.Addr().String()+":5000", rest)
	mirror := []string{"--registry-mirror", "site.example=http://" + served}
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartManager(mirror...)
	m.AwaitNodes(v1.NodeReady, "m")
	for _, x := range []*harness.Node{a, b} {
		x.Flags = mirror
		x.Join(m)
	}
	m.AwaitNodes(v1.NodeReady, "a", "b")

	digest, err := artifacts.HelloImage(t).Digest()
	if err != nil {
		t.Fatal(err)
	}
	image := "site.example/hello@" + digest.String() // with only a tag, the other tasks are made when the first one has the image
	m.Apply(strings.NewReplacer("replicas: 3", "mode: Global", "warren.io/hello:1", image).Replace(web))
	m.Await("a task says from which node its image comes", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool {
			said, _, _ := strings.Cut(m.Ctl("why", "task/"+t.Metadata.Name), "\n")
			return strings.Contains(said, "which pulls it from the registry for all nodes (")
		})
	})

	m.Await("all nodes are seen while they pull", func() bool {
		found := imageStates(m, image)
		return len(found) == 1 && found[0].Pull != nil && len(found[0].Nodes) == 3 && slices.Equal(found[0].Services, []string{"web"})
	})
	rest.Open()
	m.AwaitTasks(3, "m", "a", "b")
	if found := imageStates(m, image); len(found) != 1 || found[0].on() != "a b m" || found[0].Pull != nil || found[0].Source != host.FromRegistry {
		t.Errorf("%+v", found)
	}

	m.Ctl("image", "import", artifacts.HelloTar, "--node", "a")
	m.Apply(strings.Replace(web, "name: web", "name: shop", 1) + "---\n" + strings.NewReplacer("name: web", "name: lost", "warren.io/hello:1", "127.0.0.1:1/lost:1", "replicas: 3", "replicas: 1").Replace(web))
	m.Await("nobody has the image of a task", func() bool {
		return strings.Contains(m.Ctl("why", "task/lost-1-1"), "no other node has it either")
	})
	m.Await("all nodes have the imported image", func() bool {
		found := imageStates(m, "warren.io/hello:1")
		return len(found) == 1 && found[0].on() == "a b m" && slices.Equal(found[0].Services, []string{"shop", "web"}) // the content is the same
	})
	b.KillWarren()
	r := m.Try("get", "images")
	if !r.OK() || !strings.Contains(r.Stderr, "no answer from b") || !strings.Contains(r.Out, "a, m, b unreachable") {
		t.Errorf("%v", r)
	}
}

// imageArchive writes an archive with an image whose layers cannot be compressed.
func imageArchive(t *testing.T, name string, layers, size int) string {
	t.Helper()
	img, err := random.Image(int64(size), int64(layers), random.WithSource(rand.NewSource(int64(len(name)))))
	if err != nil {
		t.Fatal(err)
	}
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.OS, config.Architecture = "linux", runtime.GOARCH
	if img, err = mutate.ConfigFile(img, config); err != nil {
		t.Fatal(err)
	}
	tag, err := imagename.NewTag(name)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "image.tar")
	if err := tarball.WriteToFile(path, tag, img); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestImportToAll: an archive that is sent once reaches all nodes, and those that did not get it are named.
func TestImportToAll(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b := c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	said := m.Ctl("image", "import", "--all", imageArchive(t, "big.example/every:1", 5, 1<<20))
	for _, x := range []string{"a", "b"} {
		if !strings.Contains(said, "image big.example/every:1 copied to node "+x+"\n") {
			t.Errorf("%s is missing:\n%s", x, said)
		}
	}
	if found := imageStates(m, "big.example/every:1"); len(found) != 1 || found[0].on() != "a b m" || found[0].Source != host.FromArchive {
		t.Errorf("%+v", found)
	}
	b.KillWarren()
	r := m.Try("image", "import", "--all", artifacts.HelloTar)
	if r.OK() || !strings.Contains(r.Stderr, "1 of 3 nodes did not get all images: b\n") {
		t.Errorf("%v", r)
	}
}
