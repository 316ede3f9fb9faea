//go:build e2e

package node

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

const registryAddress = "127.0.0.1:5000"

// testRegistry is a registry on the host's loopback device.
type testRegistry struct {
	w        *harness.Node
	address  string
	count    *registrytest.Registry
	server   *http.Server
	requests atomic.Int64
	login    atomic.Value // the required "user:password", or ""

	mu      sync.Mutex
	refused []string // user names of failed logins
}

func newRegistry(w *harness.Node) *testRegistry { return newRegistryAt(w, registryAddress) }

func newRegistryAt(w *harness.Node, address string) *testRegistry {
	s := &testRegistry{w: w, address: address, count: registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))}
	s.login.Store("")
	s.open()
	w.T.Cleanup(s.close)
	return s
}

// open makes the registry reachable, with its former content.
func (s *testRegistry) open() {
	s.w.T.Helper()
	var l net.Listener
	err := s.w.Do(func() (err error) { l, err = net.Listen("tcp4", s.address); return err })
	if err != nil {
		s.w.T.Fatal(err)
	}
	s.server = &http.Server{Handler: s, ReadHeaderTimeout: 5 * time.Second}
	go func(server *http.Server) { _ = server.Serve(l) }(s.server)
}

func (s *testRegistry) close() { _ = s.server.Close() }

// ServeHTTP counts requests and requires the login.
func (s *testRegistry) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	user, password, given := r.BasicAuth()
	if want := s.login.Load().(string); want != "" && user+":"+password != want {
		if given {
			s.mu.Lock()
			s.refused = append(s.refused, user)
			s.mu.Unlock()
		}
		rw.Header().Set("WWW-Authenticate", `Basic realm="shelf"`)
		http.Error(rw, `{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}`, http.StatusUnauthorized)
		return
	}
	s.count.ServeHTTP(rw, r)
}

// push uploads an image under a tag and returns its digest.
func (s *testRegistry) push(tag string, img ggcr.Image) string {
	s.w.T.Helper()
	ref, err := name.ParseReference(s.address + "/" + tag)
	if err != nil {
		s.w.T.Fatal(err)
	}
	if err := remote.Write(ref, img, remote.WithTransport(s.w.Browser().Transport)); err != nil {
		s.w.T.Fatal(err)
	}
	d, err := img.Digest()
	if err != nil {
		s.w.T.Fatal(err)
	}
	return d.String()
}

// helloImage returns the demo image with another label, and possibly for another architecture: the same program with another digest.
func helloImage(t *testing.T, label, arch string) ggcr.Image {
	t.Helper()
	img := artifacts.HelloImage(t)
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.Config.Labels = map[string]string{"variant": label}
	if arch != "" {
		config.Architecture = arch
	}
	if img, err = mutate.ConfigFile(img, config); err != nil {
		t.Fatal(err)
	}
	return img
}

func imageLine(ref string) string { return "image: " + registryAddress + "/" + ref + "\n" }

func TestPullPinsTheDigest(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	w.StartAlone()
	w.AwaitReady()
	old := s.push("hello:1", helloImage(t, "old", ""))
	w.Apply(service("web", imageLine("hello:1")), "--wait")
	first := w.AwaitTask("web", "runs", ready)
	if first.Status.ImageDigest != old || first.Spec.ImageDigest != "" {
		t.Errorf("the first task runs %s and was given %q, want %s", first.Status.ImageDigest, first.Spec.ImageDigest, old)
	}

	fresh := s.push("hello:1", helloImage(t, "new", ""))
	pulled := s.requests.Load()
	w.Apply(service("web", imageLine("hello:1")+"replicas: 3"), "--wait")
	for _, task := range w.CurrentTasks("web") {
		if task.Status.ImageDigest != old || task.Metadata.Name != first.Metadata.Name && task.Spec.ImageDigest != old {
			t.Errorf("%s runs %s (given %s), want %s", task.Metadata.Name, task.Status.ImageDigest, task.Spec.ImageDigest, old)
		}
	}
	w.Apply(service("pinned", imageLine("hello@"+old)), "--wait")
	if n := s.requests.Load() - pulled; n != 0 {
		t.Errorf("%d requests for content that is here", n)
	}

	w.Ctl("delete", "service/web", "service/pinned")
	w.Await("no task is left", func() bool { return len(harness.Items[json.RawMessage](w, "tasks")) == 0 })
	w.Apply(service("web", imageLine("hello:1")), "--wait")
	if got := w.AwaitTask("web", "runs", ready).Status.ImageDigest; got != fresh {
		t.Errorf("a new service runs %s, want %s, which the tag means now", got, fresh)
	}
	second := s.push("hello:2", helloImage(t, "two", ""))
	w.Apply(service("web", imageLine("hello:2")+"replicas: 2"), "--wait")
	for _, task := range w.CurrentTasks("web") {
		if task.Status.ImageDigest != second {
			t.Errorf("%s runs %s, want %s", task.Metadata.Name, task.Status.ImageDigest, second)
		}
	}
	contains(t, "images", w.Ctl("image", "list"), registryAddress+"/hello:2", second[:19])
}

func TestRegistryDown(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	digest := s.push("hello:1", helloImage(t, "x", ""))
	s.close()
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:1")))
	task := w.AwaitTask("web", "says why", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	contains(t, "message", task.Status.Message, "pull "+registryAddress+"/hello:1", "connection refused")
	if task.Status.Phase != v1.TaskPreparing || ready(task) {
		t.Errorf("status %+v", task.Status)
	}
	contains(t, "list", w.Ctl("get", "tasks", "-o", "wide"), "ImagePull", "connection refused")
	s.open()
	task = w.AwaitTask("web", "runs", ready)
	if task.Status.ImageDigest != digest || task.Status.Message != "" || task.Metadata.Name != "web-1-1" {
		t.Errorf("after recovery: %s %+v", task.Metadata.Name, task.Status)
	}
	// A missing image is not the same as an unreachable registry.
	w.Apply(service("none", imageLine("nothing:7")))
	none := w.AwaitTask("none", "says why", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	contains(t, "message", none.Status.Message, "not found")
	before := s.requests.Load()
	w.Await("it is asked for again and again", func() bool { return s.requests.Load() > before+3 }) // less and less often
	if now := w.Tasks("none")[0]; now.Metadata.Revision != none.Metadata.Revision {
		t.Errorf("each try is written down: %+v", now.Status)
	}
	s.push("nothing:7", helloImage(t, "late", ""))
	w.AwaitTask("none", "runs", ready)
}

func credentials(t *testing.T, path, login string) {
	t.Helper()
	write(t, path, fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, registryAddress, base64.StdEncoding.EncodeToString([]byte(login))))
}

func TestRegistryCredentials(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	s.push("hello:1", helloImage(t, "secret", ""))
	s.login.Store("ann:s3cret-word")
	file := filepath.Join(t.TempDir(), "config.json")
	credentials(t, file, "ann:wrong-word")
	w.StartAlone("--registry-credentials", file)
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:1")))
	task := w.AwaitTask("web", "is refused", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	contains(t, "message", task.Status.Message, "pull "+registryAddress+"/hello:1", "401")
	s.mu.Lock()
	if !slices.Contains(s.refused, "ann") {
		t.Errorf("the wrong login never reached the registry: %q", s.refused)
	}
	s.mu.Unlock()
	write(t, file, `{"auths": {}}`)
	before := s.requests.Load()
	w.Await("tries without a login", func() bool { return s.requests.Load() > before })
	w.AwaitTask("web", "is still refused", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	credentials(t, file, "ann:s3cret-word") // read again for every pull
	w.AwaitTask("web", "runs", ready)
	data, err := os.ReadFile(w.LogFile)
	if err != nil || strings.Contains(string(data), "-word") {
		t.Errorf("a password is in the node's log (%v)", err)
	}
	if text := w.Ctl("get", "all", "-o", "yaml") + w.Ctl("events"); strings.Contains(text, "-word") {
		t.Error("a password is in the store")
	}
}

// TestImageCredentials uses the login for an image from a Secret named by its service, which is nowhere in plain text.
func TestImageCredentials(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	s.push("hello:1", helloImage(t, "secret", ""))
	s.push("hello:2", helloImage(t, "later", ""))
	s.login.Store("ann:s3cret-word")
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:1")+"imageCredentials: shelf"))
	w.Await("it is told that the secret is missing", func() bool {
		return strings.Contains(w.Ctl("describe", "service/web"), "secret shelf does not exist")
	})
	file := filepath.Join(t.TempDir(), "config.json")
	credentials(t, file, "ann:wrong-word")
	w.Ctl("create", "secret", "shelf", "--from-file", ".dockerconfigjson="+file)
	task := w.AwaitTask("web", "is refused", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	contains(t, "message", task.Status.Message, "pull "+registryAddress+"/hello:1", "401")
	credentials(t, file, "ann:s3cret-word")
	w.Ctl("create", "secret", "shelf", "--from-file", ".dockerconfigjson="+file, "--overwrite")
	first := w.AwaitTask("web", "runs", ready)

	// Another login restarts nothing, and the secret stays while the service names it.
	credentials(t, file, "ann:later-word")
	w.Ctl("create", "secret", "shelf", "--from-file", ".dockerconfigjson="+file, "--overwrite")
	s.login.Store("ann:later-word")
	if now := w.AwaitTask("web", "runs", ready); now.Metadata.UID != first.Metadata.UID || now.Status.PID != first.Status.PID {
		t.Errorf("the task was replaced: %+v", now)
	}
	w.Apply(service("web", imageLine("hello:2")+"imageCredentials: shelf"), "--wait")
	if r := w.Try("delete", "secret/shelf"); r.Code == 0 || !strings.Contains(r.Stderr, "web") {
		t.Errorf("a secret in use is deleted: %+v", r)
	}

	data, err := os.ReadFile(w.LogFile)
	encoded := base64.StdEncoding.EncodeToString([]byte("ann:"))[:5]
	for what, text := range map[string]string{"the node's log": string(data), "the store": w.Ctl("get", "all", "-o", "yaml") + w.Ctl("events")} {
		if strings.Contains(text, "-word") || strings.Contains(text, encoded) {
			t.Errorf("a login is in %s", what)
		}
	}
	if err != nil {
		t.Error(err)
	}
}

// A revision that was rolled back for lack of its image runs when the registry gets that.
func TestLateImage(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	s.push("hello:1", helloImage(t, "old", ""))
	w.StartAlone()
	w.AwaitReady()
	const update = "update: {failureAction: Rollback, progressDeadline: 5s, minHealthyTime: 500ms}"
	w.Apply(service("web", imageLine("hello:1")+update), "--wait")
	w.Apply(service("web", imageLine("hello:2")+update))
	w.Await("it is rolled back", func() bool {
		return strings.Contains(w.Ctl("get", "service/web", "-o", "yaml"), "phase: RolledBack")
	})
	late := s.push("hello:2", helloImage(t, "new", ""))
	w.Await("the new image runs", func() bool {
		tasks := w.CurrentTasks("web")
		return len(tasks) == 1 && ready(tasks[0]) && tasks[0].Status.ImageDigest == late
	})
	contains(t, "events", w.Ctl("events", "--for", "service/web"), "RolledForward", "its image is available now")
}
