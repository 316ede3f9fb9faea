//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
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
func (w *testNode) addRow(t *v1.Task) {
	w.T.Helper()
	w.visit(t)
	answer, err := w.hostHTTP.Post("http://"+t.Status.Address+":8080/rows", "text/plain", nil)
	if err != nil {
		w.T.Fatal(err)
	}
	_ = answer.Body.Close()
}

// awaitSuccessor waits until the only task of a service is another one than old, and answers.
func (w *testNode) awaitSuccessor(old *v1.Task) *v1.Task {
	w.T.Helper()
	next := w.awaitTask(old.Spec.Service, "is replaced", func(t *v1.Task) bool { return t.Metadata.Name != old.Metadata.Name && ready(t) })
	w.visit(next)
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
	var first []*v1.Task
	for _, name := range []string{"shop-onhost", "shop-onvolume"} {
		task := w.awaitTask(name, "runs", ready)
		w.addRow(task)
		first = append(first, task)
	}
	write(t, file, fmt.Sprintf(twoWriters, dir, 2))
	w.Ctl("apply", "-f", file)
	for _, old := range first {
		next := w.awaitSuccessor(old)
		if rows := w.rows(next); rows != "1" || next.Status.Restarts > 0 {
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
func (w *testNode) importDatabaseImage(t *testing.T) {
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

// TestImageVolumes checks that Compose services keep their data as in Docker, and that others are warned.
func TestImageVolumes(t *testing.T) {
	t.Parallel()
	w, file := startNode(t), filepath.Join(t.TempDir(), "compose.yaml")
	w.importDatabaseImage(t)
	apply := func(version int) {
		write(t, file, fmt.Sprintf(imageVolumes, version))
		w.Ctl("apply", "-f", file)
	}
	hasRow := func(after string, task *v1.Task) {
		t.Helper()
		w.visit(task)
		if rows := w.rows(task); rows != "1" {
			t.Fatalf("%s has %s rows after %s, want 1", task.Metadata.Name, rows, after)
		}
	}
	restarted := func(n int) func(*v1.Task) bool {
		return func(x *v1.Task) bool { return ready(x) && x.Status.Restarts >= n }
	}
	apply(1)
	both := []string{"shop-db", "shop-own"}
	for _, name := range both {
		task := w.awaitTask(name, "runs", ready)
		w.addRow(task)
		if err := syscall.Kill(task.Status.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		hasRow("a crash", w.awaitTask(name, "is restarted", restarted(1)))
	}
	if err := w.Reboot(); err != nil {
		t.Fatal(err)
	}
	<-w.Exited
	w.start()
	w.ready()
	for _, name := range both {
		hasRow("a reboot", w.awaitTask(name, "is restarted", restarted(2)))
	}
	db := w.awaitTask("shop-db", "runs", ready)
	apply(2)
	hasRow("an update", w.awaitSuccessor(db))
	w.Ctl("delete", "-f", file)
	w.awaitNoOrphans()
	apply(2)
	hasRow("delete and apply", w.awaitTask("shop-db", "runs", ready))

	applyByReleased := func() {
		t.Helper()
		if out, errs, err := w.Run("", releasedClient(t, "0.2"), "apply", "-f", file); err != nil {
			t.Fatalf("apply by 0.2: %v\n%s%s", err, out, errs)
		}
	}
	const warning = "nothing is mounted at /data"
	w.Ctl("delete", "-f", file)
	w.awaitNoOrphans()
	applyByReleased()
	db = w.awaitTask("shop-db", "runs", ready)
	hasRow("delete, and apply by 0.2", db)
	w.Ctl("delete", "-f", file)
	w.Ctl("delete", "volume/"+db.Spec.SlotVolumes[0], "--wait")
	w.awaitNoOrphans()
	applyByReleased()
	db = w.awaitTask("shop-db", "lacks its volume", func(x *v1.Task) bool { return len(x.Status.Unmounted) > 0 })
	contains(t, "why", w.try("why", "service/shop-db").out, warning)
	apply(3)
	hasRow("the deletion of its volume, and apply by 0.2 and by this release", w.awaitSuccessor(db))

	plain := filepath.Join(t.TempDir(), "plain.yaml")
	write(t, plain, service("plain", "image: warren.io/db:1\nupdate: {minHealthyTime: 0s}"))
	contains(t, "apply --wait", w.try("apply", "-f", plain, "--wait").err, warning)
	contains(t, "describe", w.Ctl("describe", "service/plain"), warning)
	w.Await("an event", func() bool { return len(w.events("task/plain-1-1", "Unmounted")) == 1 })
}
