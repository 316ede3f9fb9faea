//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	v1 "warren.io/warren/apis/v1"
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
