//go:build e2e

package containers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/freezer"
	"warren.io/warren/runtime/host/volumes"
)

// twoFiles is a task that keeps a promise over two files of a volume, as a database does over its log and its tables.
func twoFiles() host.Task {
	t := task("db-1-1", "pair", "/data")
	t.Template.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}}
	t.Volumes = []host.Volume{{Name: "db", UID: 7}}
	return t
}

func count(t *testing.T, file string) int {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return n
}

// inProgress waits until a task has counted on.
func (w *harness) goesOn(data string) {
	w.t.Helper()
	for since, end := count(w.t, data+"/a"), time.Now().Add(20*time.Second); count(w.t, data+"/a") == since; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatal("the task stands still")
		}
	}
}

func TestSnapshotOfWriter(t *testing.T) {
	w := newHarness(t)
	w.set(twoFiles())
	w.awaitPhase("db-1-1", host.Running)
	data := filepath.Join(w.data, volumes.Folder, "db-7", "data")
	w.awaitFile(data + "/z")
	w.goesOn(data)
	for i := range 20 { // what lies between the two, so that they are not copied at the same moment
		if err := os.WriteFile(fmt.Sprintf("%s/m%d", data, i), make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 3 {
		s, err := w.host.Snapshot(t.Context(), "db-7", fmt.Sprintf("s%d", i), nil)
		if err != nil {
			t.Fatal(err)
		}
		at := filepath.Join(w.data, volumes.Folder, "snapshots", "db-7", s.Name, "data")
		if a, z := count(t, at+"/a"), count(t, at+"/z"); a != z && a != z+1 || a == 0 {
			t.Errorf("%s has the data of two moments: %d and %d", s.Name, a, z)
		}
		if s.Still <= 0 || s.Still > 20*time.Second {
			t.Errorf("the task stood still for %s", s.Still)
		}
		w.goesOn(data)
	}
	all, err := w.host.ListSnapshots(t.Context(), "db-7")
	if err != nil || len(all) != 3 || all[0].Name != "s0" {
		t.Errorf("%+v %v", all, err)
	}
	w.restores(data)
}

// restores goes back to a snapshot while the task runs, which is stopped and starts with what that has.
func (w *harness) restores(data string) {
	w.t.Helper()
	was := count(w.t, filepath.Join(w.data, volumes.Folder, "snapshots", "db-7", "s0", "data", "a"))
	if err := os.WriteFile(data+"/later", nil, 0o600); err != nil {
		w.t.Fatal(err)
	}
	aside, err := w.host.RestoreSnapshot(w.t.Context(), "db-7", "s0", nil)
	if err != nil {
		w.t.Fatal(err)
	}
	w.awaitPhase("db-1-1", host.Exited)
	if now := count(w.t, data+"/a"); now != was {
		w.t.Errorf("restored: %d, not %d", now, was)
	}
	if _, err := os.Stat(data + "/later"); err == nil {
		w.t.Error("a later file is still there")
	}
	before := filepath.Join(w.data, volumes.Folder, "snapshots", "db-7", aside.Name, "data")
	if _, err := os.Stat(before + "/later"); err != nil {
		w.t.Errorf("what was there before is lost: %v", err)
	}
	next := twoFiles()
	next.Attempt = 2
	w.set(next)
	w.awaitPhase("db-1-1", host.Running)
	w.goesOn(data)
	if err := w.host.RemoveSnapshot(w.t.Context(), "db-7", "s0"); err != nil {
		w.t.Error(err)
	}
	if err := w.host.RemoveSnapshot(w.t.Context(), "db-7", "s0"); !errors.Is(err, host.ErrNotFound) {
		w.t.Errorf("removed twice: %v", err)
	}
}

func (w *harness) awaitFile(path string) {
	w.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		if _, err := os.Stat(path); err == nil {
			return
		}
		if time.Now().After(end) {
			w.t.Fatalf("%s is not there", path)
		}
	}
}

// runFreezer makes the tasks of some groups stand still until it is killed.
func runFreezer() int {
	_, err := freezer.WhileFrozen(bg(), strings.Split(os.Getenv(configEnv), "\n"), func(ctx context.Context) error {
		fmt.Println("frozen")
		<-ctx.Done()
		return nil
	})
	return code(err)
}

// A warren that is killed while a task stands still for it does not leave it so.
func TestKilledWhileFrozen(t *testing.T) {
	w := newHarness(t)
	w.set(twoFiles())
	w.awaitPhase("db-1-1", host.Running)
	data := filepath.Join(w.data, volumes.Folder, "db-7", "data")
	w.awaitFile(data + "/z")
	w.goesOn(data)
	dirs, err := cgroups.Dirs(w.host.groups.Group("db-1-1"))
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command("/proc/self/exe")
	c.Env, c.Stderr = append(os.Environ(), roleEnv+"=freezer", configEnv+"="+strings.Join(dirs, "\n")), os.Stderr
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	stands := count(t, data+"/a")
	if err != nil || line != "frozen\n" || count(t, data+"/a") != stands {
		t.Errorf("it was not frozen: %q %v", line, err)
	}
	_ = c.Process.Kill()
	_ = c.Wait()
	w.goesOn(data)
}
