//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

const twoWriters = `
name: shop
services:
  onhost:
    image: warren.io/hello:1
    command: [-rows, /data/rows]
    environment: {V: "%[2]d"}
    volumes: ["%[1]s:/data"]
  onvolume:
    image: warren.io/hello:1
    command: [-rows, /data/rows]
    environment: {V: "%[2]d"}
    volumes: ["rows:/data"]
  backup: {image: "warren.io/hello:1", volumes: ["rows:/source"]}
volumes: {rows: }
`

// addRow has a task of the demo image store one more row.
func addRow(w *harness.Node, t v1.Task) {
	w.T.Helper()
	visit(w, t)
	answer, err := w.Browser().Post("http://"+t.Status.Address+":8080/rows", "text/plain", nil)
	if err != nil {
		w.T.Fatal(err)
	}
	_ = answer.Body.Close()
}

// awaitSuccessor waits until the only task of a service is another one than old, and answers.
func awaitSuccessor(w *harness.Node, old v1.Task) v1.Task {
	w.T.Helper()
	next := w.AwaitTask(old.Spec.Service, "is replaced", func(t v1.Task) bool { return t.Metadata.Name != old.Metadata.Name && ready(t) })
	visit(w, next)
	return next
}

// TestWritersStopFirst updates databases on a host path and on a shared volume. One that finds its file locked exits, and is restarted.
func TestWritersStopFirst(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	w := startNode(t, "--allow-host-path", dir)
	write(t, file, fmt.Sprintf(twoWriters, dir, 1))
	w.Ctl("apply", "-f", file)
	var first []v1.Task
	for _, name := range []string{"shop-onhost", "shop-onvolume"} {
		task := w.AwaitTask(name, "runs", ready)
		addRow(w, task)
		first = append(first, task)
	}
	write(t, file, fmt.Sprintf(twoWriters, dir, 2))
	w.Ctl("apply", "-f", file)
	for _, old := range first {
		next := awaitSuccessor(w, old)
		if rows := countRows(w, next); rows != "1" || next.Status.Restarts > 0 {
			t.Errorf("%s has %s rows after %d restarts, want 1 row at the first start", next.Metadata.Name, rows, next.Status.Restarts)
		}
	}
}

const imageVolumes = `
name: shop
services:
  db: {image: "warren.io/db:1", command: [-rows, /data/rows], restart: always, environment: {V: "%d"}}
  own: {image: "warren.io/hello:1", command: [-rows, /rows], restart: always}
`

// importDatabaseImage imports the demo image with VOLUME /data as warren.io/db:1.
func importDatabaseImage(t *testing.T, w *harness.Node) {
	t.Helper()
	img := artifacts.HelloImage(t)
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.Config.Volumes = map[string]struct{}{"/data": {}}
	if img, err = mutate.ConfigFile(img, config); err != nil {
		t.Fatal(err)
	}
	w.Ctl("image", "import", writeArchive(t, filepath.Join(t.TempDir(), "db.tar"), "warren.io/db:1", img))
}

// TestImageVolumes checks that services keep what they write to the volumes of their images, as in Docker.
func TestImageVolumes(t *testing.T) {
	t.Parallel()
	w, file := startNode(t), filepath.Join(t.TempDir(), "compose.yaml")
	importDatabaseImage(t, w)
	apply := func(version int) {
		write(t, file, fmt.Sprintf(imageVolumes, version))
		w.Ctl("apply", "-f", file)
	}
	hasRow := func(after string, task v1.Task) {
		t.Helper()
		visit(w, task)
		if rows := countRows(w, task); rows != "1" {
			t.Fatalf("%s has %s rows after %s, want 1", task.Metadata.Name, rows, after)
		}
	}
	restarted := func(n int) func(v1.Task) bool {
		return func(x v1.Task) bool { return ready(x) && x.Status.Restarts >= n }
	}
	apply(1)
	both := []string{"shop-db", "shop-own"}
	for _, name := range both {
		task := w.AwaitTask(name, "runs", ready)
		addRow(w, task)
		if err := syscall.Kill(task.Status.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		hasRow("a crash", w.AwaitTask(name, "is restarted", restarted(1)))
	}
	w.CutPower()
	w.StartAlone()
	w.AwaitReady()
	for _, name := range both {
		hasRow("a reboot", w.AwaitTask(name, "is restarted", restarted(2)))
	}
	db := w.AwaitTask("shop-db", "runs", ready)
	apply(2)
	hasRow("an update", awaitSuccessor(w, db))
	w.Ctl("delete", "-f", file)
	awaitNoOrphans(w)
	apply(2)
	hasRow("delete and apply", w.AwaitTask("shop-db", "runs", ready))

	plain, spec := filepath.Join(t.TempDir(), "plain.yaml"), "image: warren.io/db:1\nargs: [-rows, /data/rows]\nupdate: {minHealthyTime: 0s}"
	write(t, plain, service("plain", spec))
	if r := w.Try("apply", "-f", plain, "--wait"); r.Code != 0 || strings.Contains(r.Stderr, "nothing is mounted") {
		t.Fatalf("apply --wait exits with %d: %s", r.Code, r.Stderr)
	}
	db = w.AwaitTask("plain", "runs", ready)
	addRow(w, db)
	if err := syscall.Kill(db.Status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	hasRow("a crash", w.AwaitTask("plain", "is restarted", restarted(1)))

	// A volume of its own takes over only with the data.
	write(t, plain, service("plain", spec+"\nmounts: [{path: /data, volume: rows}]")+
		"\n---\n{apiVersion: warren.io/v1, kind: Volume, metadata: {name: rows}}")
	ofImage := db.Spec.SlotVolumes[0]
	if r := w.Try("apply", "-f", plain); r.Code == 0 || !strings.Contains(r.Stderr, "warrenctl volume export "+ofImage) {
		t.Fatalf("apply with an empty volume exits with %d: %s", r.Code, r.Stderr)
	}
	archive := filepath.Join(t.TempDir(), "rows.tar")
	w.Ctl("volume", "export", ofImage, "-o", archive)
	w.Ctl("volume", "import", "rows", archive)
	w.Ctl("patch", "volume/rows", "-p", `{"spec": {"snapshots": {"every": "6h"}}}`)
	w.Ctl("apply", "-f", plain)
	hasRow("the move to a volume of its own", awaitSuccessor(w, db))
	contains(t, "the schedule", w.Ctl("get", "volume/rows", "-o", "jsonpath={.spec.snapshots.every}"), "6h")

	write(t, plain, service("plain", spec+"\nmounts: [{path: /data, config: rows}]"))
	contains(t, "files over the data", w.Try("apply", "-f", plain).Stderr, "leaves the data in volume rows behind")
}

// TestUnreadableDirectory applies a project whose data belongs to another user, as after it has run in Docker.
func TestUnreadableDirectory(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	file, data := filepath.Join(dir, "compose.yaml"), filepath.Join(dir, "data")
	write(t, file, "name: shop\nservices: {db: {image: 'warren.io/hello:1', volumes: ['./data:/data']}}")
	if err := errors.Join(os.Mkdir(data, 0o700), os.WriteFile(data+"/rows", []byte("own"), 0o644), os.Chown(data, 999, 999)); err != nil {
		t.Fatal(err)
	}
	asUser := func(args ...string) harness.Result {
		return w.Run("", "setpriv", append([]string{"--bounding-set=-dac_override,-dac_read_search", w.Binary("warrenctl")}, args...)...)
	}
	if r := asUser("apply", "-f", file); r.Code == 0 || !strings.Contains(r.Stderr, "volume import shop-dir-data data") {
		t.Fatalf("apply exits with %d: %s", r.Code, r.Stderr)
	}
	r := asUser("bundle", "create", "-f", dir, "--key", acceptBundles(w), "--allow-missing", "-o", filepath.Join(t.TempDir(), "a.bundle"))
	if r.Code == 0 || !strings.Contains(r.Stderr, "cannot read the directory data") {
		t.Errorf("bundle create exits with %d: %s", r.Code, r.Stderr)
	}
	w.Ctl("volume", "import", "shop-dir-data", data)
	if r := asUser("apply", "-f", file); r.Code != 0 {
		t.Fatalf("after the import, apply exits with %d: %s", r.Code, r.Stderr)
	}
	if got := fileIn(w.AwaitTask("shop-db", "runs", ready), "/data/rows"); got != "own" {
		t.Errorf("the task has %q, want own", got)
	}
}
