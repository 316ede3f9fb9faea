package overlays

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/hack/machine"
)

type files = map[string]string

// node has the tasks of one replica.
type node struct {
	*testing.T
	store    *Store
	tops     map[string]string // by task
	replaced []string          // the content of those files
}

func newNode(t *testing.T) *node {
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	n := &node{T: t, store: &Store{DataDir: t.TempDir(), RunDir: t.TempDir()}, tops: map[string]string{}}
	n.store.OnReplaced = func(kept string) {
		n.replaced = slices.AppendSeq(n.replaced, maps.Values(n.read(kept)))
	}
	runtime.LockOSThread() // which ends with the test, and its mounts with it
	n.must(unix.Unshare(unix.CLONE_NEWNS))
	n.must(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	n.must(unix.Mount("tmpfs", n.store.RunDir, "tmpfs", 0, ""))
	t.Cleanup(func() { unix.Unmount(n.store.RunDir, unix.MNT_DETACH) })
	return n
}

func (n *node) must(errs ...error) {
	n.Helper()
	if err := errors.Join(errs...); err != nil {
		n.Fatal(err)
	}
}

func (n *node) start(task string, source files) {
	n.Helper()
	lower := n.TempDir()
	n.must(unix.Mount("tmpfs", lower, "tmpfs", unix.MS_NOEXEC, ""))
	for name, text := range source {
		name = filepath.Join(lower, Top, name)
		n.must(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o700))
	}
	top, err := n.store.Mount(task, Key("app", 1, `/etc/a,b\c:d`), lower)
	n.must(err, unix.Unmount(lower, unix.MNT_DETACH))
	n.tops[task] = top
}

func (n *node) stop(task string) { n.must(n.store.Release(task)) }

func (n *node) cutPower() {
	n.must(unix.Unmount(n.store.RunDir, unix.MNT_DETACH), unix.Mount("tmpfs", n.store.RunDir, "tmpfs", 0, ""))
}

func (n *node) run(task, script string) {
	n.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = n.tops[task]
	if out, err := cmd.CombinedOutput(); err != nil {
		n.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (n *node) read(top string) files {
	n.Helper()
	all := files{}
	n.must(filepath.WalkDir(top, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(name)
		name, _ = filepath.Rel(top, name)
		all[name] = strings.TrimSpace(string(data))
		return err
	}))
	return all
}

func (n *node) expect(task string, want files) {
	n.Helper()
	if got := n.read(n.tops[task]); !maps.Equal(got, want) {
		n.Errorf("%s has %v, want %v", task, got, want)
	}
}

// The result of an update does not depend on how the two tasks overlap.
func TestUpdate(t *testing.T) {
	old := files{"a": "1", "d/b": "1"}
	cases := map[string]struct {
		script     string
		next, want files
		replaced   []string
	}{
		"same source":   {"echo own >a; rm d/b; mkdir e; echo own >e/c", old, files{"a": "own", "e/c": "own"}, nil},
		"other file":    {"echo own >a", files{"a": "1", "d/b": "2"}, files{"a": "own", "d/b": "2"}, nil},
		"same file":     {"echo own >a", files{"a": "2"}, files{"a": "2"}, []string{"own"}},
		"only touched":  {"touch a; chown -R 7 .", files{"d/b": "longer"}, files{"d/b": "longer"}, nil},
		"removed":       {"rm -r d", files{"a": "2", "d/b": "1"}, files{"a": "2"}, nil},
		"removed, new":  {"rm -r d", files{"d/b": "2"}, files{"d/b": "2"}, nil},
		"made again":    {"rm -r d; mkdir d; echo own >d/c", files{"d/b": "2"}, files{"d/b": "2", "d/c": "own"}, nil},
		"renamed":       {"mv a a.old; echo own >a", files{"a": "1"}, files{"a": "own", "a.old": "1"}, nil},
		"parent goes":   {"echo own >d/c", files{"a": "1"}, files{"a": "1", "d/c": "own"}, nil},
		"parent a file": {"echo own >d/c", files{"d": "2"}, files{"d": "2"}, []string{"own"}},
		"pipe and link": {"mkfifo p; ln -s a l", files{"a": "2"}, files{"a": "2"}, nil},
	}
	orders := []string{"write stop start", "write cut start", "write start stop", "start write stop"}
	for name, c := range cases {
		for _, order := range orders {
			t.Run(strings.ReplaceAll(name, ",", "")+"/"+order, func(t *testing.T) {
				n := newNode(t)
				n.start("old", old)
				steps := map[string]func(){
					"write": func() { n.run("old", c.script) },
					"stop":  func() { n.stop("old") },
					"cut":   n.cutPower,
					"start": func() { n.start("new", c.next) },
				}
				for step := range strings.FieldsSeq(order) {
					steps[step]()
				}
				n.expect("new", c.want)
				n.stop("new")
				n.start("later", c.next)
				n.expect("later", c.want)
				if got := slices.Compact(n.replaced); !slices.Equal(got, c.replaced) {
					t.Errorf("kept for the user: %q, want %q", got, c.replaced)
				}
			})
		}
	}
}

func TestFailedUpdate(t *testing.T) {
	n := newNode(t)
	n.start("old", files{"a": "good"})
	n.start("new", files{"a": "bad"})
	n.stop("new")
	n.start("new", files{"a": "bad"})
	n.run("old", "echo own >b")
	n.expect("old", files{"a": "good", "b": "own"})
	n.cutPower()
	n.start("new", files{"a": "bad"})
	n.start("old", files{"a": "good"})
	n.stop("new")
	n.expect("old", files{"a": "good", "b": "own"})
}

func TestReaderLeavesNothing(t *testing.T) {
	n := newNode(t)
	n.start("web", files{"key": "canary", "default.conf": "1", "run": "#!/bin/sh\n"})
	n.run("web", "./run; chown -R 7 .; chmod 400 key; chmod 700 key; touch default.conf .test; rm .test")
	if n.store.HasData("web") || len(n.store.DirsWithData()) > 0 {
		t.Error("what entry points do counts as data")
	}
	for name, text := range n.read(n.store.DataDir) {
		if strings.Contains(text, "canary") {
			t.Errorf("the key is in %s", name)
		}
	}
	n.run("web", "chown -R 0 .")
	n.stop("web")
	if left, _ := os.ReadDir(n.store.DataDir); len(left) > 0 {
		t.Errorf("left on the disk: %v", left)
	}
}

func TestAwaitData(t *testing.T) {
	for _, name := range []string{".", "d/a"} {
		n := newNode(t)
		n.start("app", files{name: "1"})
		f, err := os.OpenFile(filepath.Join(n.tops["app"], name), os.O_WRONLY, 0)
		n.must(err)
		time.AfterFunc(2*settleTime, func() { f.WriteString("2") })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if !n.store.AwaitData(ctx, "app") {
			t.Errorf("a write to %s is not noticed", name)
		}
		cancel()
		f.Close()
	}
}

// After a rollback a task sees what its predecessor saw, however the tasks overlap.
func TestRollback(t *testing.T) {
	good := files{"a": "1", "d/b": "1"}
	for name, c := range map[string]struct {
		script string
		bad    files
	}{
		"written":           {"echo own >d/b", files{"a": "1", "d/b": "2"}},
		"written and gone":  {"echo own >d/b", files{"a": "1"}},
		"removed":           {"rm a", files{"a": "2", "d/b": "1"}},
		"renamed":           {"mv a a.old; echo own >a", files{"a": "2", "d/b": "1"}},
		"own parent":        {"mkdir -p e/f; echo own >e/f/c", files{"e/f/c": "2"}},
		"directory":         {"chown -R 7 d; mv a d; echo own >d/c", files{"d": "2"}},
		"renamed directory": {"mv d e; echo own >e/c", files{"e": "2"}},
		"file":              {"echo own >e", files{"e/c": "2"}},
	} {
		for _, order := range []string{"-good bad -bad back", "bad -good back -bad", "bad -good back -back -bad back"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				n := newNode(t)
				n.start("good", good)
				n.run("good", c.script)
				want := n.read(n.tops["good"])
				for step := range strings.FieldsSeq(order) {
					if task, stops := strings.CutPrefix(step, "-"); stops {
						n.stop(task)
						continue
					}
					n.start(step, map[string]files{"bad": c.bad, "back": good}[step])
					n.run(step, "chown -R 8 .")
				}
				n.expect("back", want)
			})
		}
	}
}

func TestLastWriteOfPredecessorArrives(t *testing.T) {
	n := newNode(t)
	n.start("old", files{"a": "1"})
	n.run("old", "echo early >b; echo early >c; touch -d @1 b c")
	n.start("new", files{"a": "2"})
	n.run("old", "echo late >b")
	n.run("new", "echo late >c")
	n.stop("old")
	n.expect("new", files{"a": "2", "b": "late", "c": "late"})
}

func TestRollbackBringsChangesBack(t *testing.T) {
	n, good, own := newNode(t), files{"a": "1", "d/b": "1"}, files{"a": "1", "d/b": "calibrated", "d/c": "created"}
	n.start("good", good)
	n.run("good", "echo calibrated >d/b; echo created >d/c")
	n.stop("good")
	for _, version := range []string{"2", "3"} {
		bad := files{"a": version, "d/b": version, "d/c": version}
		n.start("bad", bad)
		n.expect("bad", bad)
		if !n.store.HasData("bad") {
			t.Error("the replica may leave the node that has its changes")
		}
		n.stop("bad")
		if len(n.store.DirsWithData()) != 1 {
			t.Error("what was replaced does not count as data")
		}
	}
	n.start("back", good)
	n.expect("back", own)

	n.run("back", "rm d/c") // what has come back once does not do so again
	n.cutPower()
	n.start("later", good)
	delete(own, "d/c")
	n.expect("later", own)
}
