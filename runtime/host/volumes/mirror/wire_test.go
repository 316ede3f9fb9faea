package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

var errCutOff = errors.New("cut off")

// cut is a connection that breaks after some bytes.
type cut struct {
	net.Conn
	left int
}

// Read implements io.Reader.
func (c *cut) Read(b []byte) (int, error) {
	if c.left <= 0 {
		_ = c.Close()
		return 0, errCutOff
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// over makes one pass over a connection, which breaks after some bytes unless that is 0.
func over(ctx context.Context, from string, c Copy, o Options, after int) (sent, got Stats, err error) {
	a, b := net.Pipe()
	var end io.ReadWriter = b
	if after > 0 {
		end = &cut{b, after}
	}
	var busy sync.WaitGroup
	var failed error
	busy.Go(func() {
		sent, failed = Send(ctx, from, a)
		if failed != nil {
			_ = a.Close()
		}
	})
	got, err = c.Receive(ctx, end, o)
	_ = b.Close()
	busy.Wait()
	if err == nil {
		err = failed
	}
	return sent, got, err
}

// TestOverAWire: whatever happens to a tree between and during passes, and however often they are interrupted or killed, the copy is the same after
// one without changes.
func TestOverAWire(t *testing.T) {
	for seed := range seeds() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			from, c := filepath.Join(dir, "from"), Copy{Dir: filepath.Join(dir, "to"), Notes: filepath.Join(dir, "notes")}
			if err := os.Mkdir(from, 0o755); err != nil {
				t.Fatal(err)
			}
			w := writer{rand.New(rand.NewPCG(seed, 1)), from, os.Getuid() == 0}
			for range 6 {
				for range 100 {
					w.change()
				}
				after := 0
				if w.IntN(2) == 0 {
					after = 1 + w.IntN(1<<uint(8+w.IntN(16)))
				}
				var busy sync.WaitGroup // has the random numbers to itself
				if w.IntN(2) == 0 {
					busy.Go(func() {
						for range 100 {
							w.change()
						}
					})
				}
				_, _, err := over(t.Context(), from, c, Options{}, after)
				busy.Wait()
				if err != nil && after == 0 {
					t.Fatal(err)
				}
				checkList(t, c)
				if w.IntN(4) == 0 { // as left by a kill
					if err := os.Remove(filepath.Join(c.Notes, noteList)); err != nil {
						t.Fatal(err)
					}
				}
			}
			if _, _, err := over(t.Context(), from, c, Options{Last: true}, 0); err != nil {
				t.Fatal(err)
			}
			same(t, from, c.Dir)
		})
	}
}

// TestWireCost: unchanged files are neither read nor sent again, even after an interruption, and of a large file only the changed blocks are sent.
func TestWireCost(t *testing.T) {
	dir := t.TempDir()
	from, c := filepath.Join(dir, "from"), Copy{Dir: filepath.Join(dir, "to"), Notes: filepath.Join(dir, "notes")}
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, filepath.Join(from, "table"), strings.Repeat("row ", 5<<20))
	if _, _, err := over(t.Context(), from, c, Options{}, 12<<20); err == nil {
		t.Fatal("it was not cut off")
	}
	s, _, err := over(t.Context(), from, c, Options{}, 0)
	if err != nil || s.Written > 10<<20 || s.Read != 20<<20 {
		t.Errorf("after a cut: %+v, %v", s, err)
	}
	for range 2 { // the file may have been written within the same tick as the start of a pass
		if s, _, err = over(t.Context(), from, c, Options{}, 0); err != nil {
			t.Fatal(err)
		}
	}
	if s.Read != 0 || s.Written != 0 || s.Changed != 0 {
		t.Errorf("nothing changed: %+v", s)
	}
	f, err := os.OpenFile(filepath.Join(from, "table"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("new"), 10<<20); err != nil {
		t.Fatal(err)
	}
	if s, _, err := over(t.Context(), from, c, Options{}, 0); err != nil || s.Written != chunk {
		t.Errorf("one block changed: %+v, %v", s, err)
	}
	if err := os.Remove(filepath.Join(c.Notes, noteList)); err != nil {
		t.Fatal(err)
	}
	if s, _, err := over(t.Context(), from, c, Options{Last: true}, 0); err != nil || s.Written != 0 {
		t.Errorf("after a kill: %+v, %v", s, err)
	}
	same(t, from, c.Dir)
}

// TestShortened: a file became shorter, with a hole at its new end, and the pass was interrupted there: the old data must not stay in the copy.
func TestShortened(t *testing.T) {
	dir := t.TempDir()
	from, c := filepath.Join(dir, "from"), Copy{Dir: filepath.Join(dir, "to"), Notes: filepath.Join(dir, "notes")}
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	table := filepath.Join(from, "table")
	put(t, table, strings.Repeat("old ", chunk/2))
	if _, _, err := over(t.Context(), from, c, Options{}, 0); err != nil {
		t.Fatal(err)
	}
	put(t, table, strings.Repeat("new ", chunk/4))
	if err := os.Truncate(table, chunk+100); err != nil {
		t.Fatal(err)
	}
	if _, _, err := over(t.Context(), from, c, Options{}, chunk/2); err == nil {
		t.Fatal("it was not cut off")
	}
	if _, _, err := over(t.Context(), from, c, Options{Last: true}, 0); err != nil {
		t.Fatal(err)
	}
	same(t, from, c.Dir)
}

// TestNotAsItWasLeft: a copy that does not match its list is detected, and repaired by the next pass.
func TestNotAsItWasLeft(t *testing.T) {
	dir := t.TempDir()
	from, c := filepath.Join(dir, "from"), Copy{Dir: filepath.Join(dir, "to"), Notes: filepath.Join(dir, "notes")}
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"rows", "other rows"} { // the second time, the file is a changed one
		put(t, filepath.Join(from, "a"), "rows")
		for range 3 {
			if _, _, err := over(t.Context(), from, c, Options{}, 0); err != nil {
				t.Fatal(err)
			}
		}
		if text != "rows" {
			put(t, filepath.Join(from, "a"), text)
		}
		if err := os.Remove(filepath.Join(c.Dir, "a")); err != nil {
			t.Fatal(err)
		}
		if _, _, err := over(t.Context(), from, c, Options{Last: true}, 0); !errors.Is(err, errCopyChanged) {
			t.Errorf("a file is missing: %v", err)
		}
		if _, _, err := over(t.Context(), from, c, Options{Last: true}, 0); err != nil {
			t.Fatal(err)
		}
		same(t, from, c.Dir)
	}
}

// TestNameComesBack: a name that belongs to another file for one pass loses its old blocks, which would corrupt the copy of both.
func TestNameComesBack(t *testing.T) {
	from, dir := t.TempDir(), t.TempDir()
	c := Copy{Dir: filepath.Join(dir, "to"), Notes: filepath.Join(dir, "notes")}
	at := func(name string) string { return filepath.Join(from, name) }
	put(t, at("a"), "first")
	put(t, at("m"), "other")
	pass := func() {
		t.Helper()
		for range 2 { // the files may have been written within the same tick as the start of a pass
			if _, _, err := over(t.Context(), from, c, Options{}, 0); err != nil {
				t.Fatal(err)
			}
		}
		same(t, from, c.Dir)
	}
	pass()
	if err := errors.Join(os.Rename(at("m"), at("b")), os.Link(at("a"), at("m"))); err != nil {
		t.Fatal(err)
	}
	pass()
	if err := os.Rename(at("b"), at("m")); err != nil {
		t.Fatal(err)
	}
	pass()
}

// checkList checks that the copy has each file of its list. A new file can get both the name and the inode number of a
// removed one, and is then sent as a change to it.
func checkList(t *testing.T, c Copy) {
	t.Helper()
	list, file, err := openList(filepath.Join(c.Notes, noteList))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for {
		k, err := list.read()
		if err != nil {
			t.Fatal(err)
		}
		if k == nil {
			return
		}
		if info, err := os.Lstat(filepath.Join(c.Dir, k.path)); err != nil || !info.Mode().IsRegular() {
			t.Errorf("the list has %q, which is not a file in the copy", k.path)
		}
	}
}

func TestInterruptedPassForgetsRemovedFiles(t *testing.T) {
	for name, replace := range map[string]func(dir string) error{
		"file is gone":        func(dir string) error { return os.Mkdir(dir, 0o755) },
		"file is a directory": func(dir string) error { return os.MkdirAll(dir+"/file", 0o755) },
		"directory is a file": func(dir string) error { return os.WriteFile(dir, nil, 0o600) },
		"directory is a link": func(dir string) error { return os.Symlink("other", dir) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before, after := t.TempDir(), t.TempDir()
			if err := errors.Join(os.Mkdir(before+"/dir", 0o755), replace(after+"/dir")); err != nil {
				t.Fatal(err)
			}
			put(t, before+"/dir/file", "rows")
			c := Copy{Dir: t.TempDir(), Notes: t.TempDir()}
			const step = 30 // less than the metadata of a directory
			for size, complete := step, false; !complete; size += step {
				if _, _, err := over(t.Context(), before, c, Options{Last: true}, 0); err != nil {
					t.Fatal(err)
				}
				_, _, err := over(t.Context(), after, c, Options{Last: true}, size)
				checkList(t, c)
				complete = err == nil
				if !complete && !errors.Is(err, errCutOff) {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestNoLinkToANameThatVanished(t *testing.T) {
	gone := &Entry{Path: "gone", dir: unix.AT_FDCWD, name: filepath.Join(t.TempDir(), "gone"), fd: -1}
	gone.Stat = unix.Stat_t{Mode: unix.S_IFREG, Nlink: 2}
	s := &sender{pass: &pass{}, f: framesOver(&bytes.Buffer{}), links: map[file]string{}}
	s.known.ended = true
	if err := s.visit(t.Context(), gone); !errors.Is(err, ErrGone) || len(s.links) > 0 {
		t.Errorf("visit = %v with the link targets %v, want ErrGone and none", err, s.links)
	}
}

func TestListThatAFullDiskHasCutOff(t *testing.T) {
	from, c := t.TempDir(), Copy{Dir: t.TempDir(), Notes: t.TempDir()}
	put(t, from+"/file", "rows")
	for _, size := range []int64{-1, 0, 5} {
		if size >= 0 {
			if err := os.Truncate(c.Notes+"/"+noteList, size); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := over(t.Context(), from, c, Options{Last: true}, 0); err != nil {
			t.Fatal(err)
		}
		same(t, from, c.Dir)
	}
}
