//go:build e2e

package cluster

import (
	"cmp"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// TestImageOnOneNode: there is no registry, and an image that was imported on one node runs on all. It outlives that node.
func TestImageOnOneNode(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, b, d := c.Add("m"), c.Add("a"), c.Add("b"), c.Add("d")
	m.StartCluster(a, b)
	m.AwaitCtl("image", "import", artifacts.HelloTar, "--node", "a")
	m.Await("the cluster knows who has the image", func() bool { return hasImage(m, "a") })
	pullImage(b, m)
	m.Apply(strings.Replace(web, "replicas: 3", "mode: Global", 1))
	m.AwaitTasks(3, "m", "a", "b")
	a.CutPower()
	d.Join(m)
	m.AwaitNodes(v1.NodeReady, "d")
	m.Await("the new node has the image from the others", func() bool { return len(harness.TasksOn(m.ReadyTasks(), "d")) == 1 })
}

// pullImage has a worker fetch an image that none of its tasks names: people may ask for that through a manager, but not the worker itself.
func pullImage(m, manager *harness.Node) {
	m.T.Helper()
	image := host.PullRequest{Image: "warren.io/hello:1"}
	if got, err := m.Store().Host.PullImage(m.T.Context(), image, func(host.Pull) error { return nil }); err == nil {
		m.T.Errorf("the worker alone got %+v", got)
	}
	var last host.Pull
	got, err := manager.Store().Host.PullImage(client.WithNode(m.T.Context(), m.Name), image, func(p host.Pull) error { last = p; return nil })
	if err != nil || got.Name != "warren.io/hello:1" || got.Status != "" || last.Total < got.Size {
		m.T.Errorf("through a manager: %+v, at last %+v; %v", got, last, err)
	}
}

// hasImage reports whether a node has the image of web, as far as the cluster knows.
func hasImage(m *harness.Node, node string) bool {
	return slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
		return n.Metadata.Name == node && slices.Contains(n.Status.Images, "warren.io/hello:1")
	})
}

// TestSiteFetchesOnce has three workers start a service behind a slow link. All get the image from the node that
// fetches it, and when that is lost, one other goes on for both.
func TestSiteFetchesOnce(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	outside := c.AddOutsider("registry")
	s := newSlowRegistry(t)
	s.registry.Set(registrytest.Rules{Slow: 250 * time.Millisecond}) // for each 64 KiB: 2 Mbit/s
	served := outside.Serve(outside.Address.Addr().String()+":5000", s.rest)
	for _, name := range []string{"m", "a", "b", "d"} {
		c.Add(name).Flags = []string{"--registry-mirror", "site.example=http://" + served}
	}
	m := c.Nodes[0]
	m.StartCluster(c.Nodes[1:]...)
	m.Ctl("node", "cordon", "m")
	m.Apply(strings.Replace(web, "warren.io/hello:1", "site.example/hello:1", 1))
	m.Await("all workers receive it at the same time", func() bool { return receiving(m) == 3 })

	tasks := harness.Items[v1.Task](m, "tasks")
	first := slices.MinFunc(tasks, func(a, b v1.Task) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	c.Named(first.Spec.Node).KillWarren()
	s.rest.Open()
	m.Await("the image is on the others", func() bool { return len(m.ReadyTasks()) >= 2 })
	s.checkSent(t, 1<<20) // containerd had not written it yet
}

// slowRegistry has the demo image, and holds back most of it until its gate is opened.
type slowRegistry struct {
	registry *registrytest.Registry
	rest     *gate // of the image, after the first MiB
	size     int64 // of the image
}

func newSlowRegistry(t *testing.T) *slowRegistry {
	s := &slowRegistry{registry: registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))}
	s.size = pushHello(t, s.registry)
	s.rest = newGate(s.registry, 1<<20)
	return s
}

// checkSent checks that the image has crossed the link once, apart from what was lost.
func (s *slowRegistry) checkSent(t *testing.T, lost int64) {
	t.Helper()
	if sent := s.registry.Sent(""); sent < s.size || sent > s.size+s.size/10+lost {
		t.Errorf("the registry sent %d bytes for an image of %d", sent, s.size)
	}
}

// receiving returns how many nodes have a part of an image.
func receiving(m *harness.Node) (nodes int) {
	var list struct {
		Items []struct {
			Nodes []struct{ Pull *host.Pull }
		}
	}
	if r := m.Try("get", "images", "-o", "json"); !r.OK() || json.Unmarshal([]byte(r.Out), &list) != nil {
		return 0
	}
	for _, i := range list.Items {
		for _, n := range i.Nodes {
			if n.Pull != nil && n.Pull.Done > 64<<10 && n.Pull.Done < n.Pull.Total {
				nodes++
			}
		}
	}
	return nodes
}

// pushHello pushes the demo's image, and returns its size.
func pushHello(t *testing.T, to http.Handler) (size int64) {
	t.Helper()
	server := httptest.NewServer(to)
	defer server.Close()
	img := artifacts.HelloImage(t)
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/hello:1")
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(ref, img); err != nil {
		t.Fatal(err)
	}
	content, err := img.Manifest()
	if err == nil {
		size, err = img.Size() // of the manifest
	}
	if err != nil {
		t.Fatal(err)
	}
	size += content.Config.Size
	for _, l := range content.Layers {
		size += l.Size
	}
	return size
}
