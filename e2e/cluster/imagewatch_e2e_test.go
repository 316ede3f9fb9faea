//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/store"
)

// TestImageWatch runs hack/examples/imagewatch as a task on a worker, also through a restore.
func TestImageWatch(t *testing.T) {
	t.Parallel()
	s := newWatchedSite(t)
	m, worker := s.Add("m"), s.Add("a")
	worker.Flags = []string{"--registry-mirror", s.registry + "=http://" + s.registry}
	s.at = m
	m.StartCluster(worker)
	m.Ctl("node", "cordon", "m")

	first := s.moveTag("first")
	s.at.Ctl("cluster", "set", "api-write=imagewatch:ImageWatch,Service")
	s.at.Apply(s.manifest("imagewatch.yaml"))
	s.at.Apply(s.manifest("web.yaml"))
	s.awaitWeb(first, "UpToDate")
	s.awaitWeb(s.moveTag("second"), "UpToDate")
	if out := s.at.Ctl("get", "events"); !strings.Contains(out, "TagMoved") {
		t.Errorf("the controller has recorded no event:\n%s", out)
	}
	s.checkWritesNothing()

	t.Log("a person takes the update back")
	s.at.Ctl("rollout", "undo", "service/web")
	s.awaitWeb(first, "Overridden")
	s.checkWritesNothing()

	s.addOwnedService()
	file, phrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "passphrase")
	harness.Must(s.T, os.WriteFile(phrase, []byte("correct horse\n"), 0o600))
	s.at.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)

	s.awaitWeb(s.moveTag("third"), "UpToDate")

	t.Log("the backup is restored, while the controller keeps running")
	m.KillWarren()
	m.Warren("recover", "--from", file, "--passphrase-file", phrase, "--force").Must()
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m")
	s.awaitWeb(s.moveTag("fourth"), "UpToDate")
	s.at.Ctl("get", "service/owned")

	t.Log("the object is deleted while its controller is down")
	s.at.Ctl("delete", "service/imagewatch")
	s.Await("the controller has stopped", func() bool { return len(s.at.Tasks("imagewatch")) == 0 })
	s.at.Ctl("delete", "imagewatch/web")
	s.Await("nothing is left", func() bool {
		api := s.at.Store()
		defer api.Close()
		all, _, err := api.List(t.Context())
		return err == nil && !slices.ContainsFunc(all, func(o meta.Object) bool {
			return o.Key() == webWatch || strings.HasPrefix(o.Key().Name, "owned")
		})
	})
	s.at.Ctl("get", "service/web") // it was watched, but not owned
}

var webWatch = meta.CustomKey("ImageWatch", "web")

// watchedSite is a cluster with a registry that has the controller's image.
type watchedSite struct {
	*harness.Cluster
	at       *harness.Node // the manager
	registry string        // its address for the cluster
	pushTo   string        // and for the test
	polls    atomic.Int64
}

func newWatchedSite(t *testing.T) *watchedSite {
	s := &watchedSite{Cluster: harness.New(t)}
	content := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	local := httptest.NewServer(content)
	t.Cleanup(local.Close)
	host := s.AddOutsider("registry")
	s.registry, s.pushTo = host.Address.Addr().String()+":5000", local.Listener.Addr().String()
	l := host.Listen(s.registry)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead && r.URL.Path == "/v2/web/manifests/stable" {
			s.polls.Add(1)
		}
		content.ServeHTTP(w, r)
	})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })

	dir := t.TempDir()
	artifacts.GoInExample(t, "imagewatch", "build", "-ldflags=-s", "-o", filepath.Join(dir, "imagewatch"))
	harness.Must(s.T, os.Chmod(filepath.Join(dir, "imagewatch"), 0o755))
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	harness.Must(s.T, archive.AddFS(os.DirFS(dir)))
	harness.Must(s.T, archive.Close())
	image, err := mutate.AppendLayers(artifacts.HelloImage(t), static.NewLayer(layer.Bytes(), types.OCIUncompressedLayer))
	harness.Must(s.T, err)
	s.push("imagewatch:1", image, ggcr.Config{Entrypoint: []string{"/imagewatch"}, User: "65532"})
	return s
}

func (s *watchedSite) push(tag string, image ggcr.Image, config ggcr.Config) (digest string) {
	image, err := mutate.Config(image, config)
	harness.Must(s.T, err)
	ref, err := name.NewTag(s.pushTo + "/" + tag)
	harness.Must(s.T, err)
	harness.Must(s.T, remote.Write(ref, image))
	hash, err := image.Digest()
	harness.Must(s.T, err)
	return hash.String()
}

func (s *watchedSite) moveTag(version string) (digest string) {
	image := artifacts.HelloImage(s.T)
	file, err := image.ConfigFile()
	harness.Must(s.T, err)
	file.Config.Labels = map[string]string{"version": version}
	return s.push("web:stable", image, file.Config)
}

// manifest returns a file of the example, with the images of the test's registry.
func (s *watchedSite) manifest(file string) string {
	text, err := os.ReadFile("../../hack/examples/imagewatch/" + file)
	harness.Must(s.T, err)
	return strings.NewReplacer("example.com", s.registry, "nginx", s.registry+"/web", "10m", "1s\n  insecure: true").
		Replace(string(text))
}

func (s *watchedSite) watch() (*v1.CustomResource, error) {
	api := s.at.Store()
	defer api.Close()
	o, err := api.Get(s.T.Context(), webWatch)
	watch, _ := o.(*v1.CustomResource)
	return watch, err
}

// awaitWeb waits until only one image runs, and the condition of the ImageWatch has a reason.
func (s *watchedSite) awaitWeb(digest, reason string) {
	s.T.Helper()
	var last meta.Condition
	s.Await("web runs "+digest+" and is "+reason, func() bool {
		tasks := s.at.Tasks("web")
		watch, err := s.watch()
		if err != nil {
			return false
		}
		if ready := watch.Status.Conditions.Find("Ready"); ready.Message != last.Message {
			last = ready
			s.T.Logf("%s: %s", ready.Reason, ready.Message)
		}
		return len(tasks) == 1 && tasks[0].Status.Ready && tasks[0].Status.ImageDigest == digest && last.Reason == reason
	})
}

// checkWritesNothing lets the controller ask the registry a few times.
func (s *watchedSite) checkWritesNothing() {
	s.T.Helper()
	written := func() (int64, string) {
		watch, err := s.watch()
		harness.Must(s.T, err)
		return watch.Metadata.Revision, s.at.Ctl("get", "service/web", "-o", "jsonpath={.metadata.generation}")
	}
	revision, generation := written()
	polls := s.polls.Load()
	s.Await("the controller asks again", func() bool { return s.polls.Load() >= polls+3 })
	if r, g := written(); r != revision || g != generation {
		s.T.Error("the controller writes although the tag stands still")
	}
}

// addOwnedService gives the ImageWatch something to leave behind, since the example creates nothing.
func (s *watchedSite) addOwnedService() {
	watch, err := s.watch()
	harness.Must(s.T, err)
	service := meta.New[v1.Service]("owned")
	service.Metadata.Owner, service.Spec.Image = meta.OwnerOf(watch), s.registry+"/web:stable"
	api := s.at.Store()
	defer api.Close()
	_, err = api.Commit(store.WithController(s.T.Context(), "imagewatch"), store.CreateOp(service))
	harness.Must(s.T, err)
	s.Await("the owned service runs", func() bool {
		return slices.ContainsFunc(s.at.Tasks("owned"), func(t v1.Task) bool { return t.Status.Ready })
	})
}
