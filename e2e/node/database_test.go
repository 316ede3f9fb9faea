//go:build e2e

package node

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// awaitRows waits until that many more rows are acknowledged.
func awaitRows(w *harness.Node, c *postgres.Writers, rows int64) {
	w.T.Helper()
	was := c.Acknowledged()
	w.Await("rows are written", func() bool { return c.Acknowledged() >= was+rows })
}

// sql runs a query in the database's task once the database has read its log.
func sql(w *harness.Node, query string) (answer string) {
	w.T.Helper()
	task := w.AwaitTask("notes-db", "is ready", ready)
	w.Await("an answer of the database", func() bool {
		r := w.Try("exec", task.Metadata.Name, "psql", "-At", "-c", query)
		answer = strings.TrimSpace(r.Out)
		return r.Code == 0
	})
	return answer
}

// TestDatabase runs the PostgreSQL example, which keeps every acknowledged row whatever happens to warren, the task and the node.
func TestDatabase(t *testing.T) {
	t.Parallel()
	root, w := postgres.UnpackImage(t), startNode(t)
	w.Ctl("image", "import", postgres.Image)
	w.Ctl("apply", "-f", "../../manifests/examples/notes")
	awaitWhy(w, "service/notes-db", "secret", "create secret notes-db")
	if r := w.Feed(postgres.Password, "create", "secret", "notes-db", "--from-file", "password=-"); r.Code != 0 {
		t.Fatalf("create the secret: %+v", r)
	}
	w.Ctl("apply", "-f", "../../manifests/examples/notes", "--wait")
	page := "http://127.0.0.1:8070/"
	w.Await("a note is written", func() bool {
		return w.Run("", "curl", "-sS", "--fail", "-L", "--post302", "-d", "text=a <note>", page).Code == 0
	})
	if r := w.Run("", "curl", "-sS", "--fail", page); !strings.Contains(r.Out, "a &lt;note&gt;") {
		t.Errorf("the page: %+v", r)
	}

	text, err := os.ReadFile("../../manifests/examples/notes/notes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	outside := strings.Replace(string(text), "{port: 5432}", "{port: 5432, publish: Cluster}", 1)
	w.Apply(outside, "--wait")
	c, began := postgres.StartWriters(t, w.Host, root), time.Now()
	awaitRows(w, c, 2000)
	t.Logf("%.0f rows a second", float64(c.Acknowledged())/time.Since(began).Seconds())

	w.KillWarren()
	awaitRows(w, c, 1000) // which needs no warren
	w.StartAlone()
	w.AwaitReady()
	awaitRows(w, c, 1000)

	before := w.AwaitTask("notes-db", "is ready", ready)
	if err := syscall.Kill(before.Status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitRows(w, c, 1000)
	w.Apply(strings.Replace(outside, "shmSize: 256Mi", "shmSize: 300Mi", 1), "--wait")
	if after := w.AwaitTask("notes-db", "is ready", ready); after.Metadata.Name == before.Metadata.Name {
		t.Errorf("%s was not replaced", before.Metadata.Name)
	}
	awaitRows(w, c, 1000)

	w.CutPower() // while clients write; they die, too
	w.AwaitExit()
	c.Stop()
	w.StartAlone()
	w.AwaitReady()

	c.CheckRows(t, func(query string) string { return sql(w, query) })
	if size := w.Ctl("exec", w.AwaitTask("notes-db", "is ready", ready).Metadata.Name, "df", "-k", "--output=size", "/dev/shm"); !strings.Contains(size, "307200") {
		t.Errorf("/dev/shm: %s", size)
	}
}
