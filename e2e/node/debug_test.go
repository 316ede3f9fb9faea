//go:build e2e

package node

import (
	"archive/tar"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestPprof checks that profiles are off by default, and never on the port for metrics.
func TestPprof(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.StartAlone()
	w.AwaitReady()
	if a := w.Get("/debug/pprof/goroutine?debug=1"); a.Code != http.StatusNotFound || !strings.Contains(a.Body, "start warren with --pprof") {
		t.Errorf("off: %d %s", a.Code, a.Body)
	}
	w.Terminate()
	w.StartAlone("--pprof", "--metrics-listen", "127.0.0.1:9100")
	w.AwaitReady()
	if a := w.Get("/debug/pprof/goroutine?debug=1"); a.Code != http.StatusOK || !strings.Contains(a.Body, "etcdserver") {
		t.Errorf("on: %d %.300s", a.Code, a.Body)
	}
	if a := w.Get("/debug/pprof/heap"); a.Code != http.StatusOK || len(a.Body) < 1000 {
		t.Errorf("heap: %d %d bytes", a.Code, len(a.Body))
	}
	// The runtime begins a new part of a trace each second.
	if a := w.Get("/debug/pprof/trace?seconds=2"); a.Code != http.StatusOK || !strings.HasPrefix(a.Body, "go 1.") {
		t.Errorf("trace: %d %.30q", a.Code, a.Body)
	}
	if a := w.Visit("http://127.0.0.1:9100/debug/pprof/heap"); a.Err != nil || a.Code != http.StatusNotFound {
		t.Errorf("on the port for metrics: %d %v", a.Code, a.Err)
	}
}

// TestDebugBundle checks that a bug report has everything useful and no secrets.
func TestDebugBundle(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	credentials := filepath.Join(t.TempDir(), "credentials.json")
	login := base64.StdEncoding.EncodeToString([]byte("robot:marker-registry"))
	write(t, credentials, `{"auths": {"127.0.0.1:5000": {"auth": "`+login+`"}, "other": {"username": "u", "password": "marker-plain"}}}`)
	w.StartAlone("--registry-credentials", credentials, "--listen", "127.0.0.1:7070")
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image+"env: {DATABASE_URL: 'postgres://db:marker-env@db', API_KEY: marker-key}\nargs: ['--', --token, marker-1]") +
		service("broken", imageLine("none:1")+"env: [SECRET=marker-list]"))
	w.AwaitTask("web", "runs", ready)
	// Events show changes with their values; one for each reason is kept.
	w.Apply(service("web", image+"env: {DATABASE_URL: 'postgres://db:marker-env2@db', API_KEY: marker-key2}\nargs: ['--', --token, marker-2]"), "--wait")
	visit(w, w.AwaitTask("web", "has one task again", ready)) // the log of another would go during the report
	w.AwaitTask("broken", "says why", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	if out := w.Ctl("debug", "bundle", "-o", path, "--logs"); out != path+"\n" {
		t.Errorf("it prints %q", out)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode() != 0o600 || info.Size() > 4<<20 {
		t.Fatalf("%+v %v", info, err)
	}
	texts := unpack(t, path)
	for name, word := range map[string]string{
		"versions.txt": "on node n1", "ready.txt": "containers", "graph.txt": "scheduler", "images.txt": "warren.io/hello:1", "README.txt": "node/log.txt",
		"resources/services.yaml": "DATABASE_URL", "resources/tasks.yaml": "web-1-2", "resources/nodes.yaml": "kernel", "resources/events.yaml": "node is ready",
		"overview.txt": "broken-1-1", "why.txt": "task/broken-1-1", "node/log.txt": "node is up", "node/goroutines.txt": "etcdserver", "node/metrics.txt": "warren_task_cpu_seconds_total{",
		"node/memory.txt": "VmRSS", "node/disk.txt": "etcd: ", "node/process.txt": "containerd ", "node/tasks.txt": "web-1-2 uid=", "logs/web-1-2.log": "hello: listening on",
	} {
		if !strings.Contains(texts[name], word) {
			t.Errorf("%s lacks %q: %.500s", name, word, texts[name])
		}
	}
	contains(t, "events", texts["resources/events.yaml"], "spec.args REDACTED")
	if missing, ok := texts["errors.txt"]; ok && missing != "" {
		t.Errorf("missing: %s", missing)
	}
	markers := append(keyLines(t, filepath.Join(w.DataDir, "keys")), "marker-", login)
	for name, text := range texts {
		for _, m := range markers {
			if i := strings.Index(text, m); i >= 0 && !strings.HasPrefix(name, "logs/") { // a task may log what it wants
				t.Errorf("%s has a secret in it: %q", name, text[max(0, i-60):min(len(text), i+60)])
			}
		}
	}
}

// unpack returns the files of an archive by their names below its folder.
func unpack(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return texts
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		texts[name] = string(data)
	}
}

// keyLines returns the lines of all private keys in a folder.
func keyLines(t *testing.T, dir string) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.key"))
	if err != nil || len(files) == 0 {
		t.Fatal("no keys: ", err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); len(line) > 20 && !strings.HasPrefix(line, "-----") {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// TestDebugBundleOfASickNode checks that the log of a node without a store is in the report: it has no resources to show, but says why.
func TestDebugBundleOfASickNode(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	smallDisk(w, "10M")
	w.StartAlone()
	awaitStoreCheck(w, "store is full")
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	w.Ctl("debug", "bundle", "-o", path, "--logs")
	texts := unpack(t, path)
	contains(t, "errors.txt", texts["errors.txt"], "resources: ", "images.txt: ", "node/tasks.txt: ", "containers are not up yet")
	contains(t, "log.txt", texts["node/log.txt"], "store cannot start", "free")
	contains(t, "ready.txt", texts["ready.txt"], "store is full")
	contains(t, "metrics.txt", texts["node/metrics.txt"], "process_resident_memory_bytes")
	contains(t, "disk.txt", texts["node/disk.txt"], "free for warren")
	if texts["versions.txt"] == "" || texts["node/goroutines.txt"] == "" || texts["graph.txt"] == "" {
		t.Errorf("something is missing in %v", meta.SortedKeys(texts))
	}
}
