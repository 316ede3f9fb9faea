//go:build e2e

package node

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// slack is how many bytes of a layer may be fetched twice after a kill: those read but not written yet.
const slack = 1<<20 + 64<<10

// randomLayer returns a layer that cannot be compressed.
func randomLayer(t *testing.T, seed uint64, size int) ggcr.Layer {
	t.Helper()
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(data)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := w.WriteHeader(&tar.Header{Name: fmt.Sprintf("noise-%d", seed), Mode: 0o644, Size: int64(size)}); err != nil {
		t.Fatal(err)
	}
	_, _ = w.Write(data)
	_ = w.Close()
	l, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil })
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func digestOf(t *testing.T, l ggcr.Layer) (digest string, size int64) {
	t.Helper()
	d, err := l.Digest()
	if err == nil {
		size, err = l.Size()
	}
	if err != nil {
		t.Fatal(err)
	}
	return d.String(), size
}

// helloWithLayers returns the demo image with more layers.
func helloWithLayers(t *testing.T, label string, layers ...ggcr.Layer) ggcr.Image {
	t.Helper()
	img, err := mutate.AppendLayers(helloImage(t, label, ""), layers...)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// checkFetchedOnce fails the test if any content was requested twice.
func checkFetchedOnce(t *testing.T, r *registrytest.Registry, but ...string) {
	t.Helper()
	seen := map[string]int{}
	for _, g := range r.Gets("") {
		seen[g.Digest]++
	}
	for _, d := range but {
		delete(seen, d)
	}
	for d, n := range seen {
		if n != 1 {
			t.Errorf("%s was asked for %d times: %+v", d, n, r.Gets(d))
		}
	}
}

func TestPullGoesOnAfterAKill(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	big := randomLayer(t, 1, 8<<20)
	digest, size := digestOf(t, big)
	s.push("hello:big", helloWithLayers(t, "big", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{digest: size / 2}})
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:big")))
	w.Await("half of the layer is here, and all else", func() bool {
		return s.count.Sent(digest) == size/2 && ingests(w) == 1 && unfinishedBytes(w) >= size/2-slack
	})
	w.KillWarren()
	s.count.Set(registrytest.Rules{})
	w.StartAlone()
	w.AwaitReady()
	w.AwaitTask("web", "runs", ready)
	gets := s.count.Gets(digest)
	if len(gets) != 2 || gets[0].Range != "" || !strings.HasPrefix(gets[1].Range, "bytes=") {
		t.Errorf("requests for the layer: %+v", gets)
	}
	if sent := s.count.Sent(digest); sent > size+slack {
		t.Errorf("%d bytes of a layer of %d were sent", sent, size)
	}
	checkFetchedOnce(t, s.count, digest)
	w.Await("nothing half-fetched is left", func() bool { return ingests(w) == 0 })
}

// unfinishedBytes returns the size of unfinished content on the node's disk.
func unfinishedBytes(w *harness.Node) (sum int64) {
	files, _ := filepath.Glob(filepath.Join(w.DataDir, "containerd/io.containerd.content.v1.content/ingest/*/data"))
	for _, f := range files {
		if info, err := os.Stat(f); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func ingests(w *harness.Node) int {
	dirs, _ := filepath.Glob(filepath.Join(w.DataDir, "containerd/io.containerd.content.v1.content/ingest/*"))
	return len(dirs)
}

// Images that share layers, and one image with two names, fetch each digest once, however many tasks want them at once.
func TestContentIsFetchedOnce(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	shared, own := randomLayer(t, 3, 3<<20), randomLayer(t, 4, 1<<20)
	first := helloWithLayers(t, "same", shared)
	s.push("a:1", first)
	s.push("a:latest", first)
	s.push("b:1", helloWithLayers(t, "other", shared, own))
	s.count.Set(registrytest.Rules{Slow: 5 * time.Millisecond})
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("a", imageLine("a:1")+"replicas: 2") + service("latest", imageLine("a")) + service("b", imageLine("b:1")))
	for _, name := range []string{"a", "latest", "b"} {
		w.Await(name+" runs", func() bool { r := w.Service(name); return r.Status.Ready == r.Status.Desired && r.Status.Ready > 0 })
	}
	checkFetchedOnce(t, s.count)
	digest, size := digestOf(t, shared)
	if sent := s.count.Sent(digest); sent != size {
		t.Errorf("%d bytes of the shared layer of %d were sent", sent, size)
	}
}

func TestPullLimits(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	var layers []ggcr.Layer
	for i := range 5 {
		layers = append(layers, randomLayer(t, uint64(10+i), 512<<10))
	}
	s.push("hello:wide", helloWithLayers(t, "wide", layers...))
	s.push("hello:narrow", helloWithLayers(t, "narrow", randomLayer(t, 20, 3<<20)))
	s.count.Set(registrytest.Rules{Slow: 10 * time.Millisecond})
	w.StartAlone("--pull-parallel", "2", "--pull-rate", "1Mi")
	w.AwaitReady()
	w.Apply(service("wide", imageLine("hello:wide")), "--wait")
	if most := s.count.Most(); most != 2 {
		t.Errorf("%d layers were fetched at once, want 2", most)
	}
	s.count.Set(registrytest.Rules{})
	before, since := s.count.Sent(""), time.Now()
	w.Apply(service("narrow", imageLine("hello:narrow")), "--wait")
	const ahead = 1 << 20 // the content of the bucket and of the sockets
	if sent, most := s.count.Sent("")-before, ahead+int64(time.Since(since).Seconds()*(1<<20)); sent > most {
		t.Errorf("%d bytes in %s, with a limit of 1Mi a second", sent, time.Since(since))
	}
}

// TestPullWindow: a download waits for the window, and goes on where it was. Imports do not wait.
func TestPullWindow(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	big := randomLayer(t, 40, 4<<20)
	digest, size := digestOf(t, big)
	s.push("hello:night", helloWithLayers(t, "night", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{digest: size / 2}})
	at := func(hours time.Duration) string { return time.Now().UTC().Add(hours * time.Hour).Format("15:04") }
	open, from, to := at(-2)+"-"+at(2), at(5), at(7)
	w.StartAlone("--pull-window", open)
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:night")))
	w.Await("half of the layer is here", func() bool {
		return ingests(w) == 1 && unfinishedBytes(w) >= size/2-slack && s.count.Sent(digest) == size/2
	})
	w.KillWarren()
	s.count.Set(registrytest.Rules{})
	before := len(s.count.Gets(""))
	w.StartAlone("--pull-window", from+"-"+to)
	w.AwaitReady()
	waits := "waits for the pull window, " + from + " to " + to + " UTC"
	task := w.AwaitTask("web", "waits for the window", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonPullWindow })
	if task.Status.Message != waits || task.Status.Failures != 0 {
		t.Errorf("%+v", task.Status)
	}
	contains(t, "why", w.Ctl("why", "task/"+task.Metadata.Name), "is not running: it "+waits)
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("imported", "image: warren.io/hello:1"), "--wait")
	if now := len(s.count.Gets("")); now != before {
		t.Errorf("%d requests while the window was closed", now-before)
	}
	w.KillWarren()
	w.StartAlone("--pull-window", open)
	w.AwaitReady()
	w.AwaitTask("web", "runs", ready)
	contains(t, "images", w.Ctl("get", "images"), "/hello:night")
	if sent := s.count.Sent(digest); sent > size+slack {
		t.Errorf("%d bytes of a layer of %d were sent", sent, size)
	}
}

// TestWrongParts: two layers seem to have the same files, but belong to other users, which their tables of contents do not tell. What was put together
// is discarded, and the layer is fetched whole, once.
func TestWrongParts(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	files := make([][]byte, 50)
	for i := range files {
		files[i] = make([]byte, 20<<10)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(files[i])
	}
	s.push("app:ann", artifacts.ChunkedImage(t, "ann", files))
	img := artifacts.ChunkedImage(t, "anm", files)
	s.push("app:anm", img)
	layers, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}
	digest, size := digestOf(t, layers[len(layers)-1])
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", imageLine("app:ann")), "--wait")
	w.Apply(service("next", imageLine("app:anm")), "--wait")
	whole := 0
	for _, g := range s.count.Gets(digest) {
		if g.Range == "" {
			whole++
		}
	}
	if sent := s.count.Sent(digest); whole != 1 || sent <= size || sent > 2*size {
		t.Errorf("%d bytes of a layer of %d were sent: %+v", sent, size, s.count.Gets(digest))
	}
}

func TestMirrors(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	mirror := newRegistryAt(w, "127.0.0.1:5001")
	s := newRegistry(w)
	big := randomLayer(t, 30, 4<<20)
	digest, size := digestOf(t, big)
	img := helloWithLayers(t, "mirrored", big)
	mirror.push("library/app:1", img)
	mirror.push("hello:half", img)
	s.push("hello:half", img)
	s.push("hello:own", helloImage(t, "only here", ""))
	mirror.count.Set(registrytest.Rules{Lose: map[string]int64{digest: 2 << 20}})
	w.StartAlone("--registry-mirror", registryAddress+"=http://127.0.0.1:5999", "--registry-mirror", registryAddress+"=http://127.0.0.1:5001",
		"--registry-mirror", "docker.io=http://127.0.0.1:5001")
	w.AwaitReady()

	// The first mirror is down, the second breaks off and has nothing more: the registry itself provides the rest.
	w.Apply(service("half", imageLine("hello:half")), "--wait")
	if own := s.count.Gets(digest); len(own) != 1 || own[0].Range == "" || s.count.Sent(digest)+mirror.count.Sent(digest) > size+slack {
		t.Errorf("asked of the registry: %+v, of the mirror: %+v", own, mirror.count.Gets(digest))
	}
	// Content that no mirror has comes from the registry.
	w.Apply(service("own", imageLine("hello:own")), "--wait")
	// The registry itself is unreachable, and not needed.
	mirror.count.Set(registrytest.Rules{})
	w.Apply(service("app", "image: app:1"), "--wait")
	contains(t, "images", w.Ctl("get", "images"), "docker.io/library/app:1")
}

func TestRegistryFlagsAreChecked(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	for _, bad := range [][3]string{
		{"--registry-mirror", "docker.io", "write REGISTRY=URL"},
		{"--registry-mirror", "docker.io=mirror:5000", "must begin with https://HOST"},
		{"--pull-parallel", "0", "use 1 to 64"},
		{"--pull-rate", "fast", `--pull-rate "fast"`},
		{"--pull-rate", "5", "use at least 1Ki"},
		{"--pull-window", "1-5", "write FROM-TO, like 01:00-05:00"},
		{"--pull-window", "01:00-05:00 Nowhere", "not a valid time zone"},
		{"--registry-ca", "/nothing/here", "no such file"},
	} {
		r := w.Warren("run", "--data-dir", w.DataDir, "--run-dir", w.RunDir, bad[0], bad[1])
		if r.Code != 2 || !strings.Contains(r.Stderr, bad[0]) || !strings.Contains(r.Stderr, bad[2]) {
			t.Errorf("%s %s: exit %d\n%s", bad[0], bad[1], r.Code, r.Stderr)
		}
	}
}

func TestCredentialHelper(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	s.push("hello:1", helloImage(t, "helped", ""))
	s.login.Store("ann:s3cret-word")
	dir := t.TempDir()
	file, seen := filepath.Join(dir, "config.json"), filepath.Join(dir, "seen")
	write(t, file, `{"credHelpers": {"`+registryAddress+`": "vault"}}`)
	w.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "AWS_PROFILE=shops", "DB_PASSWORD=not-for-helpers"}
	w.StartAlone("--registry-credentials", file)
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:1")))
	task := w.AwaitTask("web", "is refused", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	contains(t, "message", task.Status.Message, "docker-credential-vault for "+registryAddress+" is not installed")
	script := "#!/bin/sh\nread -r at\n{ echo \"$1 $at\"; env; } > " + seen + ".new\nmv " + seen + ".new " + seen +
		"\necho '{\"Username\":\"ann\",\"Secret\":\"s3cret-word\"}'\n"
	program := filepath.Join(dir, "docker-credential-vault")
	write(t, program+".new", script)
	if err := os.Chmod(program+".new", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(program+".new", program); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("web", "runs", ready)
	said, err := os.ReadFile(seen)
	if err != nil || !strings.HasPrefix(string(said), "get "+registryAddress+"\n") || strings.Contains(string(said), "not-for-helpers") ||
		!strings.Contains(string(said), "AWS_PROFILE=shops") {
		t.Errorf("the helper saw %q (%v)", said, err)
	}
	log, err := os.ReadFile(w.LogFile)
	if err != nil || strings.Contains(string(log), "-word") {
		t.Errorf("a password is in the node's log (%v)", err)
	}
}

func TestPullIsShown(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	big := randomLayer(t, 40, 8<<20)
	digest, size := digestOf(t, big)
	s.push("hello:show", helloWithLayers(t, "show", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{digest: size / 2}, Slow: 20 * time.Millisecond})
	w.StartAlone()
	w.AwaitReady()
	none := w.Try("get", "images")
	if none.Code != 0 || !strings.Contains(none.Stderr, "no images") {
		t.Errorf("%+v", none)
	}
	waited := make(chan harness.Result, 1)
	go func() {
		waited <- w.Feed(service("web", imageLine("hello:show")), "apply", "--wait", "-f", "-")
	}()
	const name = registryAddress + "/hello:show"
	revision := int64(0)
	w.Await("it comes, and all else about the service is written", func() bool {
		all := harness.Items[v1.Service](w, "services")
		if len(all) == 0 || all[0].Status.Image.Digest == "" || s.count.Sent(digest) <= 1<<20 { // the digest comes by way of the task
			return false
		}
		before := revision
		revision = w.Revision()
		return revision == before
	})
	var pull host.Pull
	w.Await("half of it is here", func() bool {
		var list struct{ Items []struct{ Pull *host.Pull } }
		text := w.Ctl("get", "images", "-o", "json")
		if err := json.Unmarshal([]byte(text), &list); err != nil || len(list.Items) != 1 || list.Items[0].Pull == nil {
			t.Fatalf("%v\n%s", err, text)
		}
		pull = *list.Items[0].Pull
		return pull.Total-pull.Done == size-size/2
	})
	// The node reports once which authority it trusts, at a time of its own.
	now, node := w.Revision(), harness.Items[v1.Node](w, "nodes")[0]
	if now != revision && (now != revision+1 || node.Metadata.Revision != now || node.Status.Trusts == "") {
		t.Errorf("the store went from revision %d to %d by what only memory should know:\n%s", revision, now,
			w.Ctl("get", "nodes,services,tasks,vips,events", "-o", "yaml"))
	}
	status := fmt.Sprintf("Pulling %d%% %s/%s", 100*pull.Done/pull.Total, v1.Size(meta.Bytes(pull.Done)), v1.Size(meta.Bytes(pull.Total)))
	contains(t, "images", w.Ctl("get", "images"), name, status)
	contains(t, "names", w.Ctl("get", "images", "-o", "name"), "image/"+name)
	contains(t, "task", w.Ctl("describe", "task/web-1-1"), status)
	watched := w.Begin("get", "images", "-w").String
	w.Await("half is shown to who watches", func() bool { return strings.Contains(watched(), status) })
	s.count.Set(registrytest.Rules{})
	s.close()
	s.open()
	r := <-waited
	if r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	contains(t, "what apply said", r.Stderr, "0 of 1 ready, 1 Preparing, pulling "+name, "1 of 1 ready")
	contains(t, "images", w.Ctl("get", "images"), name, "Complete")
	w.Await("the end is shown to who watches", func() bool { return strings.Contains(watched(), "Complete") })
}

// A node that is removed during a pull leaves nothing in somebody else's containerd.
func TestResetLeavesNoParts(t *testing.T) {
	t.Parallel()
	owner := harness.New(t).Add("a")
	owner.StartAlone()
	owner.AwaitReady()
	socket := filepath.Join(owner.Host.RunDir, "containerd", "containerd.sock")
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	big := randomLayer(t, 50, 4<<20)
	digest, size := digestOf(t, big)
	s.push("hello:big", helloWithLayers(t, "left", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{digest: size / 2}})
	w.StartAlone("--containerd", socket)
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:big")))
	w.Await("a part is here", func() bool { return ingests(owner) == 1 && unfinishedBytes(owner) >= 1<<20 })
	w.Terminate()
	if r := w.Warren("reset", "--yes", "--containerd", socket); r.Code != 0 {
		t.Fatalf("reset: %+v", r)
	}
	w.Await("nothing half-fetched is left", func() bool { return ingests(owner) == 0 })
}
