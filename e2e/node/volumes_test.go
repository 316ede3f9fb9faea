//go:build e2e

package node

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const keepsRows = image + "args: [-rows, /data/rows]\nmounts: [{path: /data, volume: db}]\nrestart: {delay: 100ms}"

// startRowClient adds rows as fast as they are acknowledged, wherever the database is, and remembers the last acknowledged number.
func startRowClient(w *harness.Node, service string) (last *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	last, done := &atomic.Int64{}, make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			for _, t := range w.CurrentTasks(service) {
				if t.Status.Ready {
					addRows(ctx, w, t, last)
				}
			}
			time.Sleep(10 * time.Millisecond) // nobody serves; the next attempt may find somebody
		}
	}()
	return last, func() { cancel(); <-done }
}

// addRows continues until the task does not answer.
func addRows(ctx context.Context, w *harness.Node, t v1.Task, last *atomic.Int64) {
	for ctx.Err() == nil {
		r, err := w.Browser().Post("http://"+t.Status.Address+":8080/rows", "text/plain", nil)
		if err != nil {
			return
		}
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		n, wrong := strconv.ParseInt(strings.TrimSpace(string(body)), 10, 64)
		if err != nil || wrong != nil {
			return
		}
		if before := last.Load(); n <= before {
			w.T.Errorf("row %d was acknowledged, and now a new one is %d", before, n)
		}
		last.Store(n)
	}
}

// TestRowsStay checks that no acknowledged row is lost while the task is killed, the service is changed, and warren is killed.
func TestRowsStay(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("db", keepsRows))
	w.Await("the service says what it lacks", func() bool {
		return strings.Contains(w.Service("db").Status.Conditions.Find(v1.ConditionUpdated).Message, "warrenctl create volume db")
	})
	w.Ctl("create", "volume", "db")
	first := w.AwaitTask("db", "runs", ready)
	last, stop := startRowClient(w, "db")
	defer stop()
	more := func(what string) {
		t.Helper()
		before := last.Load()
		w.Await("rows after "+what, func() bool { return last.Load() > before+100 })
	}
	more("the start")
	for i := range 3 { // rows may come before the store knows of the new process
		task := w.AwaitTask("db", "runs", func(t v1.Task) bool { return ready(t) && t.Status.Restarts >= i })
		if err := syscall.Kill(task.Status.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		more("a crash")
	}
	w.Apply(service("db", keepsRows+"\nenv: {CHANGED: yes}"), "--wait")
	if next := w.AwaitTask("db", "runs", ready); next.Metadata.Name == first.Metadata.Name || next.Status.Failures > 0 {
		t.Errorf("after the update %s runs, %+v", next.Metadata.Name, next.Status)
	}
	more("an update")
	w.KillWarren()
	more("the death of warren")
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("delete", "task/"+w.AwaitTask("db", "runs", ready).Metadata.Name)
	more("warren is back and the task was replaced")
	stop()

	w.Await("the volume is measured", func() bool { return strings.Contains(w.Ctl("get", "volumes"), "Ki") })
	contains(t, "description", w.Ctl("describe", "volume/db"), "node", "n1", w.DataDir+"/volumes/db-", "one task at a time can write", "Its data is there"[1:])
	if r := w.Try("delete", "volume/db"); r.Code == 0 || !strings.Contains(r.Stderr, "service/db") {
		t.Errorf("a volume in use was deleted: %+v", r)
	}
	w.Ctl("delete", "service/db", "--wait")
	r := w.Try("delete", "volume/db", "--wait")
	_, id, ok := strings.Cut(strings.TrimSuffix(r.Stderr, " deletes it\n"), "volume rm --kept ")
	if r.Code != 0 || !ok {
		t.Fatalf("%+v", r)
	}
	w.Ctl("create", "volume", "db", "--node", "n1", "--adopt", id)
	w.Apply(service("db", keepsRows))
	task := w.AwaitTask("db", "runs again", ready)
	w.Await("the adopted data has all rows", func() bool {
		a := w.Visit("http://" + task.Status.Address + ":8080/rows")
		n, _ := strconv.ParseInt(strings.TrimSpace(a.Body), 10, 64)
		return a.Err == nil && n >= last.Load()
	})
	t.Logf("%d rows", last.Load())
}

// TestVolumeBeginsLikeTheImage checks that a new volume has the image's files, and never silently becomes empty again.
func TestVolumeBeginsLikeTheImage(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Ctl("create", "volume", "conf", "--retain", "Delete")
	half := fmt.Sprintf("%s/volumes/.new-conf-%d/data/half", w.DataDir, harness.First[v1.Volume](w, "volumes").Metadata.UID)
	if err := os.MkdirAll(half, 0o700); err != nil { // left by a power cut
		t.Fatal(err)
	}
	w.Apply(service("web", image+"mounts: [{path: /etc, volume: conf}]\nrestart: {delay: 100ms}"))
	task := w.AwaitTask("web", "runs", ready)
	dirs, err := filepath.Glob(w.DataDir + "/volumes/conf-*")
	if err != nil || len(dirs) != 1 {
		t.Fatal(dirs, err)
	}
	if _, err := os.Stat(dirs[0] + "/data/half"); !os.IsNotExist(err) {
		t.Errorf("a volume has what an earlier try left: %v", err)
	}
	passwd := dirs[0] + "/data/passwd"
	if data, err := os.ReadFile(passwd); err != nil || !strings.Contains(string(data), "app:x:1000") {
		t.Errorf("%s %v", data, err)
	}
	w.Await("the data is known", func() bool { return harness.First[v1.Volume](w, "volumes").Status.Made })

	away := w.DataDir + "/away" // like a disk that is not mounted
	if err := os.Rename(dirs[0], away); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(task.Status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("web", "says what is lost", func(t v1.Task) bool {
		return strings.Contains(t.Status.Message, "its data is lost: "+dirs[0]+" is missing")
	})
	if err := os.Rename(away, dirs[0]); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("web", "runs again", ready)

	w.Terminate()
	r := w.Warren("reset", "--data-dir", w.DataDir, "--run-dir", w.RunDir, "--yes")
	if r.Code == 0 || !strings.Contains(r.Stderr, dirs[0]) || !strings.Contains(r.Stderr, "--yes-lose-volumes") {
		t.Errorf("reset: %+v", r)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("delete", "service/web", "--wait")
	w.Ctl("delete", "volume/conf", "--wait")
	w.Await("the data is removed", func() bool { _, err := os.Stat(dirs[0]); return os.IsNotExist(err) })
}
