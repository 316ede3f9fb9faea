//go:build e2e

package node

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const withLargeDirectories = `
name: shop
services:
  app:
    image: warren.io/hello:1
    volumes: ["./code:/app"]
  proxy:
    image: warren.io/hello:1
    volumes: ["./code/static:/static:ro"]
  reader:
    image: warren.io/hello:1
    volumes: ["./manuals:/manuals:ro", "/manuals/cache/of/reader"]
`

// TestComposeLargeDirectories has a worker get directories that do not fit into the store, and their edits.
func TestComposeLargeDirectories(t *testing.T) {
	t.Parallel()
	cluster, dir := harness.New(t), t.TempDir()
	w, worker := cluster.Add("a"), cluster.Add("b")
	w.StartCluster()
	w.ImportImage(w)
	worker.Join(w)
	w.AwaitNodes(v1.NodeReady, "b")
	w.Ctl("node", "cordon", "a")
	at := func(name string) string { return filepath.Join(dir, name) }
	noise := make([]byte, 4<<20)
	rand.Read(noise)
	for _, top := range []string{"code", "manuals"} {
		write(t, at(top+"/noise"), string(noise))
		for i := range 50 {
			write(t, at(fmt.Sprintf("%s/%d/page", top, i)), "first")
		}
	}
	task := func(service string) v1.Task { return awaitReplicas(w, "shop-"+service, 1)[0] }
	expect := func(service, path, want string) {
		t.Helper()
		if got := fileIn(task(service), path); got != want {
			t.Fatalf("%s has %.40q in %s, want %.40q", service, got, path, want)
		}
	}
	applyProject(w, at("compose.yaml"), withLargeDirectories, "--wait")
	expect("app", "/app/noise", string(noise))
	expect("reader", "/manuals/noise", string(noise))
	write(t, inTask(task("app"), "/app/1/page"), "own")
	write(t, inTask(task("app"), "/app/static/collected"), "own")
	expect("proxy", "/static/collected", "own")

	proxy := task("proxy").Metadata.Name
	write(t, at("code/2/page"), "second")
	write(t, at("manuals/2/page"), "second")
	applyProject(w, at("compose.yaml"), withLargeDirectories, "--wait")
	expect("app", "/app/1/page", "own")
	expect("app", "/app/2/page", "second")
	expect("reader", "/manuals/2/page", "second")
	if now := task("proxy").Metadata.Name; now != proxy {
		t.Errorf("%s was replaced by %s, although its directory is the same", proxy, now)
	}

	w.Ctl("rollout", "undo", "service/shop-reader")
	w.Await("the undo has brought the earlier files", func() bool { return fileIn(task("reader"), "/manuals/2/page") == "first" })

	w.Ctl("delete", "-f", at("compose.yaml"), "--wait")
	write(t, at("code/1/page"), "third")
	contains(t, "apply", w.Try("apply", "-f", at("compose.yaml")).Stderr, "(volume shop-dir-code): 1/page\n")
	applyProject(w, at("compose.yaml"), withLargeDirectories, "--wait", "--on-conflict=overwrite")
	expect("app", "/app/1/page", "third")
	expect("proxy", "/static/collected", "own")
}

// TestComposeSourceTree has 200 MB in 50,000 files, of which an edit brings little to the node, and next to nothing to the store.
func TestComposeSourceTree(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	for i := range 50000 {
		write(t, filepath.Join(dir, fmt.Sprintf("node_modules/%d/lib/%d.js", i/25, i)), strings.Repeat(rand.Text()+rand.Text(), 77))
	}
	const project = "name: shop\nservices: {app: {image: 'warren.io/hello:1', volumes: ['.:/app']}}"
	deploy := func(what string) (received int64) {
		before, began := contentSize(t, w), time.Now()
		applyProject(w, filepath.Join(dir, "compose.yaml"), project)
		applied := time.Since(began)
		w.Await("the task has the files", func() bool {
			tasks := w.CurrentTasks("shop-app")
			return len(tasks) == 1 && ready(tasks[0]) && fileIn(tasks[0], "/app/node_modules/1000/version") == what
		})
		received = contentSize(t, w) - before
		t.Logf("%s: apply took %s, the task ran after %s, and the node got %d bytes", what, applied, time.Since(began), received)
		return received
	}
	write(t, filepath.Join(dir, "node_modules/1000/version"), "first")
	deploy("first")
	write(t, filepath.Join(dir, "node_modules/1000/version"), "second")
	if received := deploy("second"); received > 1<<20 {
		t.Errorf("an edit of one file has brought %d bytes", received)
	}
	if stored := len(w.Ctl("get", "services,secrets,volumes", "-o", "json")); stored > 16<<10 {
		t.Errorf("the objects have %d bytes", stored)
	}
}

// contentSize returns the size of the blobs in a node's image store.
func contentSize(t *testing.T, w *harness.Node) (size int64) {
	blobs, _ := filepath.Glob(filepath.Join(w.DataDir, "containerd/*content*/blobs/sha256/*"))
	if len(blobs) == 0 {
		t.Fatal("the node has no blobs")
	}
	for _, name := range blobs {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	return size
}
