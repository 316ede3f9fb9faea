//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/e2e/testrelease"
)

const layerSize = 10 << 20

// farSite has workers behind one router. Its manager and a registry are outside.
type farSite struct {
	*harness.Cluster
	manager  *harness.Node
	router   *harness.Node // runs no warren
	workers  []*harness.Node
	registry http.Handler
	random   *rand.Rand
}

// newFarSite starts a site whose router has some more rules.
func newFarSite(t *testing.T, rules string, workers ...string) *farSite {
	t.Helper()
	c := harness.New(t)
	s := &farSite{Cluster: c, manager: c.Add("m"), registry: registry.New(registry.Logger(log.New(io.Discard, "", 0))), random: rand.New(rand.NewPCG(1, 0))}
	router, err := c.Network.AddRouter("r", testbed.EndpointIndependent)
	if err != nil {
		t.Fatal(err)
	}
	s.router = c.Adopt(router.Host)
	s.router.Run(rules, "nft", "-f", "-").Must()
	outside := c.AddOutsider("registry")
	served := outside.Serve(outside.Address.Addr().String()+":5000", s.registry)
	flags := []string{"--registry-mirror", "site.example=http://" + served, "--release-keys", testrelease.KeysFile(t)}
	s.manager.StartManager(flags...)
	s.manager.AwaitNodes(v1.NodeReady, "m")
	s.manager.Ctl("node", "cordon", "m")
	for _, name := range workers {
		h, err := router.AddHost(name)
		if err != nil {
			t.Fatal(err)
		}
		w := c.Adopt(h)
		w.Flags, s.workers = flags, append(s.workers, w)
		w.Join(s.manager)
	}
	s.manager.AwaitNodes(v1.NodeReady, workers...)
	for _, w := range s.workers {
		w.ImportImage(w) // the layers that all images of the test share
	}
	return s
}

// newImage returns the archive of an image with a new layer.
func (s *farSite) newImage() string {
	archive, _ := largeImage(s.T, s.random, layerSize)
	return archive
}

// publish puts an image with a new layer into the registry.
func (s *farSite) publish(repository string) {
	s.T.Helper()
	server := httptest.NewServer(s.registry)
	defer server.Close()
	img, err := tarball.ImageFromPath(s.newImage(), nil)
	if err != nil {
		s.T.Fatal(err)
	}
	ref, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/" + repository + ":1")
	if err == nil {
		err = remote.Write(ref, img)
	}
	if err != nil {
		s.T.Fatal(err)
	}
}

// run waits until a service runs.
func (s *farSite) run(service, image, spec string, tasks int) {
	s.T.Helper()
	s.manager.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: %s}\nspec: {image: %q, %s}\n", service, image, spec))
	s.Await(service+" runs", func() bool {
		return len(slices.DeleteFunc(s.manager.ReadyTasks(), func(t v1.Task) bool { return t.Spec.Service != service })) == tasks
	})
}

// linkBytes returns what has crossed the router's link.
func (s *farSite) linkBytes() (in, out int64) {
	s.T.Helper()
	r := s.router.Run("", "cat", "/proc/net/dev")
	_, line, found := strings.Cut(r.Out, " eth0:")
	if !r.OK() || !found {
		s.T.Fatal(r)
	}
	counts := strings.Fields(line)
	in, _ = strconv.ParseInt(counts[0], 10, 64)
	out, _ = strconv.ParseInt(counts[8], 10, 64)
	return in, out
}

// checkOnce checks that one layer comes in over the link during some step, and none goes out.
func (s *farSite) checkOnce(what string, step func()) {
	s.T.Helper()
	inBefore, outBefore := s.linkBytes()
	step()
	inAfter, outAfter := s.linkBytes()
	in, out := float64(inAfter-inBefore)/layerSize, float64(outAfter-outBefore)/layerSize
	s.T.Logf("%s: %.2f layers in, %.2f out", what, in, out)
	if in < 1 || in > 1.3 || out > 0.2 {
		s.T.Errorf("%s: want one in, and none out", what)
	}
}

// TestImageCrossesLinkOnce counts the bytes at the router of a site whose manager is elsewhere.
func TestImageCrossesLinkOnce(t *testing.T) {
	t.Parallel()
	s := newFarSite(t, "", "a", "b", "d")
	m := s.manager
	s.checkOnce("imported, for three workers", func() {
		m.Ctl("image", "import", "--name", "shop/imported:1", s.newImage())
		s.run("imported", "shop/imported:1", "replicas: 3", 3)
	})
	s.checkOnce("import --all", func() { m.Ctl("image", "import", "--all", "--name", "shop/all:1", s.newImage()) })
	s.publish("many")
	s.checkOnce("from the registry, for three workers", func() { s.run("many", "site.example/many:1", "replicas: 3", 3) })
	s.publish("lone")
	s.checkOnce("from the registry, for one worker", func() {
		s.run("lone", "site.example/lone:1", "replicas: 1", 1)
		s.Await("the manager has decided about its copy", func() bool {
			return hasImageOf(m, "m", "lone") || slices.ContainsFunc(strings.Split(m.Log(), "\n"), func(line string) bool {
				return strings.Contains(line, "not copying an image") && strings.Contains(line, "/lone:1")
			})
		})
	})
	// What exists nowhere else is worth the upload.
	s.workers[0].Ctl("image", "import", "--name", "shop/only:1", s.newImage())
	s.run("only", "shop/only:1", "placement: {constraints: [node.name == a]}", 1)
	s.Await("the manager has a copy of what was imported at a worker", func() bool { return hasImageOf(m, "m", "only") })
}

// hasImageOf reports whether a node has the image of a service.
func hasImageOf(m *harness.Node, node, service string) bool {
	return slices.ContainsFunc(harness.Items[v1.Service](m, "services"), func(s v1.Service) bool {
		return s.Metadata.Name == service && slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool {
			return n.Metadata.Name == node && slices.Contains(n.Status.Images, s.Status.Image.Digest)
		})
	})
}

// TestImagesWithoutUDP: a site's router lets only TCP out. Images of the cluster come in, once, and go out.
func TestImagesWithoutUDP(t *testing.T) {
	t.Parallel()
	s := newFarSite(t, "table ip closed { chain through { type filter hook forward priority 0; oifname \"eth0\" meta l4proto udp drop; }; }\n", "a", "b")
	m := s.manager
	s.checkOnce("imported, for two workers", func() {
		m.Ctl("image", "import", "--name", "shop/imported:1", s.newImage())
		s.run("imported", "shop/imported:1", "replicas: 2", 2)
	})
	s.Await("an event names the port", func() bool {
		return strings.Contains(m.Ctl("events"), "node m did not answer on TCP port 7073")
	})
	s.workers[0].Ctl("image", "import", "--name", "shop/only:1", s.newImage())
	s.run("only", "shop/only:1", "placement: {constraints: [node.name == a]}", 1)
	s.Await("the manager has a copy", func() bool { return hasImageOf(m, "m", "only") })
}

// TestManagerWithTwoAddresses has no default route, so it cannot tell at which address other managers would reach it. Its images are shared all
// the same.
func TestManagerWithTwoAddresses(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.Run("route flush exact 0.0.0.0/0\naddress add 192.168.77.1/24 dev eth0\n", "ip", "-batch", "-").Must()
	m.Start("run", "--node-name", "m", "--listen", "0.0.0.0:7070")
	m.AwaitNodes(v1.NodeReady, "m")
	m.ImportImage(m)
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	m.Apply(strings.Replace(web, "replicas: 3", "mode: Global", 1))
	m.AwaitTasks(2, "m", "w")
}
