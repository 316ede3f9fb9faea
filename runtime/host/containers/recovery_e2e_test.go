//go:build e2e

package containers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/runtime/host"
)

// TestDamagedDatabases: whatever a power cut or a worn card does to containerd's databases, the node starts, knows its images and its tasks
// run; those whose files are not lost run on.
func TestDamagedDatabases(t *testing.T) {
	w := newHarness(t)
	root := w.host.paths.ContainerdRoot
	records := filepath.Join(root, "io.containerd.metadata.v1.bolt/meta.db")
	layers := filepath.Join(root, "io.containerd.snapshotter.v1.overlayfs/metadata.db")
	a := task("a", "sleep")
	w.set(a)
	s := w.awaitPhase("a", host.Running)
	zeroed := func(page int) func([]byte) []byte {
		return func(b []byte) []byte {
			clear(b[page%(len(b)/4096)*4096:][:4096])
			return b
		}
	}
	type damage struct {
		what, file string
		change     func([]byte) []byte
		lost       bool // the files of the task
	}
	all := []damage{
		{"records emptied", records, func([]byte) []byte { return nil }, false},
		{"records cut off", records, func(b []byte) []byte { return b[:len(b)/3] }, false},
		{"records gone", records, nil, false},
		{"layers emptied", layers, func([]byte) []byte { return nil }, true},
		{"layers gone", layers, nil, true},
	}
	for page := range 12 {
		all = append(all, damage{fmt.Sprintf("page %d of the records zeroed", page), records, zeroed(page), false})
	}
	for _, d := range all {
		w.close()
		data, err := os.ReadFile(d.file)
		if err == nil && d.change != nil {
			err = os.WriteFile(d.file, d.change(data), 0o600)
		} else if err == nil {
			err = os.Remove(d.file)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.open()
		w.set(a)
		if d.lost {
			w.await("its loss", func(s []host.State) bool {
				return len(s) == 1 && (s[0].Phase == host.Exited || s[0].Phase == host.Running || s[0].Phase == host.Failed)
			})
			a.Attempt++
			w.set(a)
		}
		before := s
		w.await("a runs", func(all []host.State) bool {
			s = all[0]
			if s.Phase == host.Failed && s.Attempt == a.Attempt { // as the agent does it
				a.Attempt++
				w.set(a)
			}
			return len(all) == 1 && s.Phase == host.Running && s.Attempt == a.Attempt
		})
		if !d.lost && s.PID != before.PID {
			t.Errorf("%s: the task was ended", d.what)
		}
		images, err := w.host.ListImages(bg())
		if err != nil || !slices.ContainsFunc(images, func(i host.Image) bool { return i.Name == "docker.io/library/prog:1" && i.Status == "" }) {
			t.Errorf("%s: images are %+v, %v", d.what, images, err)
		}
	}
	t.Log("nothing runs, and the names of images are lost")
	w.set()
	w.awaitNone()
	w.close()
	if err := os.Remove(records); err != nil {
		t.Fatal(err)
	}
	w.open()
	b := task("b", "exit", "0")
	b.ImageDigest = s.ImageDigest
	w.set(b)
	w.awaitPhase("b", host.Exited)
}

// TestDamagedFiles: a power cut may leave any other file empty, cut off or with zeros in it. The node starts, tells what was written to logs
// as far as it is there, and tasks run.
func TestDamagedFiles(t *testing.T) {
	w := emptyHarness(t)
	must(t, os.RemoveAll(w.data)) // it needs programs of its own to damage
	w.open()
	w.importImage()
	a := task("a", "exit", "1")
	w.set(a)
	w.awaitPhase("a", host.Exited)
	// An exit is published before its cleanup. A host that closes in between leaves the shim to the next one.
	closeWithoutShims := func() {
		w.until("the shim has exited", func() bool { return len(w.host.shims.All()) == 0 })
		w.close()
	}
	closeWithoutShims()
	var files []string
	for _, pattern := range []string{"unclean", "bin/*/*", "logs/a/*", "containerd/io.containerd.content.v1.content/blobs/sha256/*"} {
		found, err := filepath.Glob(filepath.Join(w.data, pattern))
		if err != nil || len(found) == 0 && pattern != "unclean" {
			t.Fatalf("%s: %q %v", pattern, found, err)
		}
		files = append(files, found...)
	}
	crashed := []byte(`{"boot":"another"}`)
	for i, file := range append(files, filepath.Join(w.data, "unclean")) {
		if err := os.WriteFile(filepath.Join(w.data, "unclean"), crashed, 0o600); err != nil {
			t.Fatal(err)
		}
		whole, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) { // what was only for the import
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		for j, damaged := range [][]byte{nil, whole[:len(whole)/2], append(make([]byte, min(4096, len(whole))), whole[min(4096, len(whole)):]...)} {
			if (i+j)%3 != 0 { // one each is enough: all kinds of files get all kinds of damage
				continue
			}
			w.until("no shim runs "+file, func() bool { // the last one may still be exiting
				err = os.WriteFile(file, damaged, 0o755)
				return !errors.Is(err, syscall.ETXTBSY)
			})
			if err != nil {
				t.Fatal(err)
			}
			w.open()
			_ = w.log("a")
			if strings.Contains(file, "/blobs/") {
				w.until("content is looked through", w.host.crash.IsChecked)
				w.importImage() // as people are told to do where there is no registry
			}
			a.Attempt++
			w.set(a)
			w.await("the next attempt after "+file, func(s []host.State) bool {
				if len(s) == 1 && s[0].Phase == host.Failed && s[0].Attempt == a.Attempt { // as the agent does it
					a.Attempt++
					w.set(a)
				}
				return len(s) == 1 && s[0].Attempt == a.Attempt && s[0].Phase == host.Exited && s[0].ExitCode == 1
			})
			closeWithoutShims()
		}
	}
}
