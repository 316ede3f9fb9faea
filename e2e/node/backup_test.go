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
	"warren.io/warren/e2e/testbed"
)

// backupDir returns a directory for backups, and a file with a passphrase.
func backupDir(t *testing.T) (dir, pass string) {
	t.Helper()
	dir = t.TempDir()
	pass = filepath.Join(dir, "pass")
	write(t, pass, "correct horse battery\n")
	return dir, pass
}

// runWarren runs a command of warren, which must succeed.
func (w *testNode) runWarren(verb string, args ...string) string {
	w.T.Helper()
	r := w.run("", artifacts.Warren, append([]string{verb}, args...)...)
	if r.code != 0 {
		w.T.Fatalf("warren %s %q: exit %d\n%s%s", verb, args, r.code, r.out, r.err)
	}
	return r.out + r.err
}

func (w *testNode) awaitReady(service string, n int) {
	w.T.Helper()
	w.Await(service+" is ready", func() bool {
		all := w.current(service)
		for _, t := range all {
			if !ready(t) {
				return false
			}
		}
		return len(all) == n
	})
}

func namesOf(all []*v1.Task) (out []string) {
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
	w.Await("the tasks from before are gone", func() bool { return len(w.tasks("web")) == 3 })
	before, file := namesOf(w.current("web")), filepath.Join(dir, "a.backup")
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
	w.terminate()
	w.runWarren("reset", "--yes")

	w.Ctl("backup", "restore", file, "--passphrase-file", pass, "--data-dir", w.DataDir, "--run-dir", w.RunDir)
	w.start("--listen", "127.0.0.1:7070")
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.awaitReady("web", 3)
	if got := namesOf(w.current("web")); strings.Join(got, " ") != strings.Join(before, " ") {
		t.Errorf("tasks %q, were %q", got, before)
	}
	if h := w.visit(w.current("web")[0]); !strings.Contains(strings.Join(h.Env, " "), "PASSWORD=hunter2hunter2") {
		t.Errorf("environment %q", h.Env)
	}
	w.Ctl("restart", "service/web", "--wait")
	for _, name := range namesOf(w.current("web")) {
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
	kept, file := w.tasks("web"), filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.Apply(service("late", image), "--wait")
	late := w.tasks("late")[0]
	w.terminate()
	w.runWarren("recover", "--from", file, "--passphrase-file", pass, "--force")
	w.start()
	w.ready()
	same := func() {
		t.Helper()
		w.awaitReady("web", 2)
		for i, task := range w.current("web") {
			if task.Status.PID != kept[i].Status.PID || task.Status.Restarts != 0 || task.Metadata.UID != kept[i].Metadata.UID {
				t.Errorf("%s was not taken over: %+v", task.Metadata.Name, task)
			}
			w.checkAlive(task)
		}
	}
	same()
	w.Await("the unknown task is told of", func() bool { _, m := w.check("recovered"); return strings.Contains(m, late.Metadata.Name) })
	w.Await("the event", func() bool { return len(w.events("cluster/warren", "UnknownTasks")) == 1 })
	w.checkAlive(late)

	w.terminate()
	w.runWarren("recover", "--stop-unknown")
	w.start()
	w.ready()
	w.Await("it is stopped", func() bool {
		_, err := os.Stat(fmt.Sprintf("/proc/%d", late.Status.PID))
		return errors.Is(err, fs.ErrNotExist)
	})
	same()

	w.terminate()
	old, err := filepath.Glob(filepath.Join(w.DataDir, "etcd.before-*"))
	if err != nil || len(old) != 1 {
		t.Fatal(old, err)
	}
	etcd := filepath.Join(w.DataDir, "etcd")
	if err := errors.Join(os.Rename(etcd, etcd+".right"), os.Rename(old[0], etcd)); err != nil {
		t.Fatal(err)
	}
	w.start()
	w.Await("the store from before is refused", func() bool { _, m := w.check("store"); return strings.Contains(m, "is from before that") })
	for _, task := range kept {
		w.checkAlive(task)
	}
	w.terminate()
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
func (w *testNode) awaitSchedule() {
	w.T.Helper()
	read := func() float64 {
		if m := age.FindStringSubmatch(w.api("/metrics").body); m != nil {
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
	w := newTestNode(t)
	flags := []string{"--backup-dir", dir, "--backup-every", "1s", "--backup-keep", "2", "--backup-passphrase-file", pass}
	w.start(flags...)
	w.ready()
	w.Await("the missing directory is told of", func() bool {
		ok, m := w.check("backup")
		return ok && strings.HasPrefix(m, "warning: read --backup-dir")
	})
	w.Await("an event", func() bool { return len(w.events("cluster/warren", "BackupFailed")) == 1 })
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w.Await("a backup", func() bool { return len(backupsIn(t, dir)) > 0 })
	w.Await("all is well", func() bool { ok, m := w.check("backup"); return ok && m == "" })
	w.Await("nothing changes for a while, and no backup is written", func() bool {
		revision := w.revision()
		w.awaitSchedule() // this one may have begun before
		w.awaitSchedule()
		before := backupsIn(t, dir)
		w.awaitSchedule()
		w.awaitSchedule()
		got := backupsIn(t, dir)
		if w.revision() != revision {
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
	if n := w.events("cluster/warren", "BackupFailed"); len(n) != 1 || n[0].Status.Count > 1 {
		t.Errorf("told more than once: %+v", n)
	}
	for round := range 4 {
		w.Apply(service(fmt.Sprintf("k%d", round), image+"replicas: 0"))
		time.Sleep(time.Duration(rand.IntN(1500)) * time.Millisecond) // any moment of the schedule
		if err := w.Kill(testbed.Warren); err != nil {
			t.Fatal(err)
		}
		<-w.Exited
		w.checkBackups(dir, pass)
		w.start(flags...)
		w.ready()
	}
}

// checkBackups fails the test unless every file with a final name is a backup.
func (w *testNode) checkBackups(dir, pass string) {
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
	w := newTestNode(t)
	w.start()
	w.ready()
	file, done := filepath.Join(dir, "warren-a.backup"), 0
	for round := range 12 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(rand.IntN(60*(round+1)))*time.Millisecond)
		_ = w.Command(ctx, artifacts.Warrenctl, "backup", "create", "-o", file, "--passphrase-file", pass).Run() // killed in most cases
		cancel()
		if _, err := os.Stat(file); err != nil {
			continue
		}
		done++
		w.checkBackups(dir, pass)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d of 12 came to their end", done)
}

// TestKilledRecover kills a recovery at any moment. No task is touched, whether the node then has the old store, the new one or none, and
// the recovery can be repeated.
func TestKilledRecover(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	w := startNode(t)
	w.Apply(service("web", image), "--wait")
	kept, file := w.tasks("web")[0], filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.terminate()
	args := append(append([]string{"recover"}, w.dirFlags()...), "--from", file, "--passphrase-file", pass, "--force")
	for range 5 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(100+rand.IntN(500))*time.Millisecond)
		_ = w.Command(ctx, artifacts.Warren, args...).Run() // killed in most cases
		cancel()
		w.start()
		w.Await("the node says how it stands", func() bool {
			_, m := w.check("store")
			return w.readyz().code == 200 || strings.Contains(m, "restore ")
		})
		w.checkAlive(kept)
		w.terminate()
	}
	if r := w.run("", artifacts.Warren, args...); r.code != 0 {
		t.Fatalf("recover: %+v", r)
	}
	w.start()
	w.ready()
	w.awaitReady("web", 1)
	if now := w.current("web")[0]; now.Status.PID != kept.Status.PID || now.Status.Restarts != 0 {
		t.Errorf("%+v", now)
	}
	w.checkAlive(kept)
}
