//go:build e2e

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// backupDir returns a directory for backups, and a file with a passphrase.
func backupDir(t *testing.T) (dir, pass string) {
	t.Helper()
	dir = t.TempDir()
	pass = filepath.Join(dir, "pass")
	write(t, pass, "correct horse battery\n")
	return dir, pass
}

func awaitReady(w *harness.Node, service string, n int) {
	w.T.Helper()
	w.Await(service+" is ready", func() bool {
		all := w.CurrentTasks(service)
		for _, t := range all {
			if !ready(t) {
				return false
			}
		}
		return len(all) == n
	})
}

func namesOf(all []v1.Task) (out []string) {
	for _, t := range all {
		out = append(out, t.Metadata.Name)
	}
	return out
}

// taskCount returns the last number in a task's name.
func taskCount(t *testing.T, task string) int {
	t.Helper()
	n, err := strconv.Atoi(task[strings.LastIndex(task, "-")+1:])
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestRecoverOnAnotherMachine recreates a lost node from its backup: services, names of tasks, counts and keys. The file shows no values.
func TestRecoverOnAnotherMachine(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := startNode(t, "--listen", "127.0.0.1:7070")
	w.Apply(service("web", image+"replicas: 3\nenv: {PASSWORD: hunter2hunter2}"), "--wait")
	w.Ctl("restart", "service/web", "--wait")
	w.Await("the tasks from before are gone", func() bool { return len(w.Tasks("web")) == 3 })
	before, file := namesOf(w.CurrentTasks("web")), filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	data, err := os.ReadFile(file)
	if err != nil || strings.Contains(string(data), "hunter2") || strings.Contains(string(data), "PRIVATE KEY") || strings.Contains(string(data), "web-") {
		t.Errorf("what is secret shows in the file (%v)", err)
	}
	contains(t, "verify", w.Ctl("backup", "verify", file, "--passphrase-file", pass), "Service     1\n", "Task        3\n", "ok: ")
	keys := filepath.Join(dir, "keys")
	if err := os.CopyFS(keys, os.DirFS(filepath.Join(w.DataDir, "keys"))); err != nil {
		t.Fatal(err)
	}
	w.Terminate()
	w.Warren("reset", "--yes").Must().Text()

	w.Ctl("backup", "restore", file, "--passphrase-file", pass, "--data-dir", w.DataDir, "--run-dir", w.RunDir)
	w.StartAlone("--listen", "127.0.0.1:7070")
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	awaitReady(w, "web", 3)
	if got := namesOf(w.CurrentTasks("web")); strings.Join(got, " ") != strings.Join(before, " ") {
		t.Errorf("tasks %q, were %q", got, before)
	}
	if h := visit(w, w.CurrentTasks("web")[0]); !strings.Contains(strings.Join(h.Env, " "), "PASSWORD=hunter2hunter2") {
		t.Errorf("environment %q", h.Env)
	}
	w.Ctl("restart", "service/web", "--wait")
	for _, name := range namesOf(w.CurrentTasks("web")) {
		for _, was := range before {
			if taskCount(t, name) <= taskCount(t, was) {
				t.Errorf("after %s there is %s: a count went back", was, name)
			}
		}
	}
	contains(t, "with the keys from before", w.Ctl("--server", "127.0.0.1:7070", "--keys", keys, "get", "nodes", "-o", "name"), "node/n1")
}

// TestRecoverInPlace recovers a node on its own machine. Tasks in the backup are adopted untouched, unknown ones run on until the operator
// decides, and the old store is refused.
func TestRecoverInPlace(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	kept, file := w.Tasks("web"), filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.Apply(service("late", image), "--wait")
	late := w.Tasks("late")[0]
	w.Terminate()
	w.Warren("recover", "--from", file, "--passphrase-file", pass, "--force").Must().Text()
	w.StartAlone()
	w.AwaitReady()
	same := func() {
		t.Helper()
		awaitReady(w, "web", 2)
		for i, task := range w.CurrentTasks("web") {
			if task.Status.PID != kept[i].Status.PID || task.Status.Restarts != 0 || task.Metadata.UID != kept[i].Metadata.UID {
				t.Errorf("%s was not taken over: %+v", task.Metadata.Name, task)
			}
			checkAlive(w, task)
		}
	}
	same()
	w.Await("the unknown task is told of", func() bool { _, m := w.Check("recovered"); return strings.Contains(m, late.Metadata.Name) })
	w.Await("the event", func() bool { return len(w.Events("cluster/warren", "UnknownTasks")) == 1 })
	checkAlive(w, late)

	w.Terminate()
	w.Warren("recover", "--stop-unknown").Must().Text()
	w.StartAlone()
	w.AwaitReady()
	w.Await("it is stopped", func() bool {
		_, err := os.Stat(fmt.Sprintf("/proc/%d", late.Status.PID))
		return errors.Is(err, fs.ErrNotExist)
	})
	same()

	w.Terminate()
	old, err := filepath.Glob(filepath.Join(w.DataDir, "etcd.before-*"))
	if err != nil || len(old) != 1 {
		t.Fatal(old, err)
	}
	etcd := filepath.Join(w.DataDir, "etcd")
	if err := errors.Join(os.Rename(etcd, etcd+".right"), os.Rename(old[0], etcd)); err != nil {
		t.Fatal(err)
	}
	w.StartAlone()
	w.Await("the store from before is refused", func() bool { _, m := w.Check("store"); return strings.Contains(m, "is from before that") })
	for _, task := range kept {
		checkAlive(w, task)
	}
	w.Terminate()
}

func backupsIn(t *testing.T, dir string) (out []string) {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, "warren-*.backup"))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var age = regexp.MustCompile(`(?m)^warren_backup_age_seconds (\S+)$`)

// awaitSchedule waits until the schedule has run again, which makes the last check younger.
func awaitSchedule(w *harness.Node) {
	w.T.Helper()
	read := func() float64 {
		if m := age.FindStringSubmatch(w.Get("/metrics").Body); m != nil {
			v, _ := strconv.ParseFloat(m[1], 64)
			return v
		}
		return 1e9
	}
	for last := read(); ; {
		var now float64
		w.Await("a look at what changed", func() bool { now = read(); return now != last })
		if now < last {
			return
		}
		last = now
	}
}

// TestScheduledBackups checks that backups are written only after changes, that the newest are kept, that a missing directory is reported
// once, and that each file is complete.
func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	top, pass := backupDir(t)
	dir := filepath.Join(top, "backups")
	w := harness.New(t).Add("a")
	flags := []string{"--backup-dir", dir, "--backup-every", "1s", "--backup-keep", "2", "--backup-passphrase-file", pass}
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Await("the missing directory is told of", func() bool {
		ok, m := w.Check("backup")
		return ok && strings.HasPrefix(m, "warning: read --backup-dir")
	})
	w.Await("an event", func() bool { return len(w.Events("cluster/warren", "BackupFailed")) == 1 })
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w.Await("a backup", func() bool { return len(backupsIn(t, dir)) > 0 })
	w.Await("all is well", func() bool { ok, m := w.Check("backup"); return ok && m == "" })
	w.Await("nothing changes for a while, and no backup is written", func() bool {
		revision := w.Revision()
		awaitSchedule(w) // this one may have begun before
		awaitSchedule(w)
		before := backupsIn(t, dir)
		awaitSchedule(w)
		awaitSchedule(w)
		got := backupsIn(t, dir)
		if w.Revision() != revision {
			return false
		}
		if strings.Join(got, " ") != strings.Join(before, " ") {
			t.Errorf("nothing changed, and there is %q after %q", got, before)
		}
		return true
	})
	for i := range 3 {
		last := backupsIn(t, dir)
		newest := last[len(last)-1]
		w.Apply(service(fmt.Sprintf("n%d", i), image+"replicas: 0"))
		w.Await("a new backup", func() bool { now := backupsIn(t, dir); return now[len(now)-1] > newest && len(now) <= 2 })
	}
	if n := w.Events("cluster/warren", "BackupFailed"); len(n) != 1 || n[0].Status.Count > 1 {
		t.Errorf("told more than once: %+v", n)
	}
	for round := range 2 {
		w.Apply(service(fmt.Sprintf("k%d", round), image+"replicas: 0"))
		time.Sleep(time.Duration(rand.IntN(1500)) * time.Millisecond) // any moment of the schedule
		w.KillWarren()
		checkBackups(w, dir, pass)
		w.StartAlone(flags...)
		w.AwaitReady()
	}
}

// checkBackups fails the test unless every file with a final name is a backup.
func checkBackups(w *harness.Node, dir, pass string) {
	w.T.Helper()
	all := backupsIn(w.T, dir)
	if len(all) == 0 {
		w.T.Error("no backup is left")
	}
	for _, f := range all {
		w.Ctl("backup", "verify", f, "--passphrase-file", pass)
	}
}

// TestKilledBackupCreate checks that an interrupted command leaves a complete file or none.
func TestKilledBackupCreate(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := harness.New(t).Add("a")
	w.StartAlone()
	w.AwaitReady()
	file, done := filepath.Join(dir, "warren-a.backup"), 0
	const rounds = 6
	for round := range rounds {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(rand.IntN(120*(round+1)))*time.Millisecond)
		_ = w.Command(ctx, w.Binary("warrenctl"), "backup", "create", "-o", file, "--passphrase-file", pass).Run() // killed in most cases
		cancel()
		if _, err := os.Stat(file); err != nil {
			continue
		}
		done++
		checkBackups(w, dir, pass)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d of %d came to their end", done, rounds)
}

// TestKilledRecover kills a recovery at any moment. No task is touched, whether the node then has the old store, the new one or none, and
// the recovery can be repeated.
func TestKilledRecover(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := startNode(t)
	w.Apply(service("web", image), "--wait")
	kept, file := w.Tasks("web")[0], filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.Terminate()
	args := append(append([]string{"recover"}, dirFlags(w)...), "--from", file, "--passphrase-file", pass, "--force")
	for range 3 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(100+rand.IntN(500))*time.Millisecond)
		_ = w.Command(ctx, w.Binary("warren"), args...).Run() // killed in most cases
		cancel()
		w.StartAlone()
		w.Await("the node says how it stands", func() bool {
			_, m := w.Check("store")
			return w.Get("/readyz").Code == 200 || strings.Contains(m, "restore ")
		})
		checkAlive(w, kept)
		w.Terminate()
	}
	if r := w.Warren(args...); r.Code != 0 {
		t.Fatalf("recover: %+v", r)
	}
	w.StartAlone()
	w.AwaitReady()
	awaitReady(w, "web", 1)
	if now := w.CurrentTasks("web")[0]; now.Status.PID != kept.Status.PID || now.Status.Restarts != 0 {
		t.Errorf("%+v", now)
	}
	checkAlive(w, kept)
}
