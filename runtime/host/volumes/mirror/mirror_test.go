package mirror

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// seeds returns the number of random trees that a test copies.
func seeds() uint64 {
	if testing.Short() {
		return 2
	}
	return 12
}

// contentSeed is for checksums of files. These are large, and a cryptographic one would take most of the time.
var contentSeed = maphash.MakeSeed()

// look describes a tree, so that equal trees have equal descriptions.
func look(t *testing.T, top string) map[string]string {
	t.Helper()
	out, first := map[string]string{}, map[file]string{}
	err := Walk(t.Context(), top, func(e *Entry) error {
		st := &e.Stat
		say := fmt.Sprintf("mode %o owner %d:%d", st.Mode, st.Uid, st.Gid)
		say += fmt.Sprintf(" modified %d.%09d", st.Mtim.Sec, st.Mtim.Nsec)
		attributes, err := e.Xattrs()
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(attributes)) {
			say += fmt.Sprintf(" %s=%x", name, attributes[name])
		}
		switch {
		case e.Is(unix.S_IFREG):
			text, err := os.ReadFile(filepath.Join(top, e.Path))
			if err != nil {
				return err
			}
			say += fmt.Sprintf(" %d bytes %x", len(text), maphash.Bytes(contentSeed, text))
		case e.Is(unix.S_IFLNK):
			to, err := e.Target()
			if err != nil {
				return err
			}
			say += " to " + to
		case e.Is(unix.S_IFCHR), e.Is(unix.S_IFBLK):
			say += fmt.Sprintf(" device %d", st.Rdev)
		}
		if !e.Is(unix.S_IFDIR) {
			id := file{uint64(st.Dev), st.Ino}
			if _, seen := first[id]; !seen {
				first[id] = e.Path
			}
			say += " first " + first[id]
		}
		out[e.Path] = say
		return nil
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func same(t *testing.T, from, to string) {
	t.Helper()
	want, got := look(t, from), look(t, to)
	for path, say := range want {
		if got[path] != say {
			t.Errorf("%q\n is   %s\n copy %s", path, say, got[path])
		}
	}
	for path := range got {
		if want[path] == "" {
			t.Errorf("%q is only in the copy", path)
		}
	}
}

// writer changes a tree at random. Its changes may fail, for example when a directory is gone.
type writer struct {
	*rand.Rand
	top  string
	root bool
}

var names = []string{"a", "b", "c.txt", "-rf", " ", "line\nbreak", "\xff\xfe", "...", "ümlaut", strings.Repeat("x", 255), "*", `"`}

func (w writer) any() string {
	path := w.top
	for range 1 + w.IntN(3) {
		path = filepath.Join(path, names[w.IntN(len(names))])
	}
	return path
}

func (w writer) bytes() []byte {
	text := make([]byte, []int{0, 1, 5000, 3 << 20}[min(w.IntN(12), 3)])
	if w.IntN(3) == 0 {
		text = text[:len(text)/2]
	}
	for i := 0; i < len(text); i += 1 + w.IntN(4096) {
		text[i] = byte(w.IntN(256))
	}
	return text
}

// acl returns an access list that lets user 1000 read, as written by setfacl.
func acl() []byte {
	out := binary.LittleEndian.AppendUint32(nil, 2)
	for _, x := range [][3]uint32{{1, 7, 1<<32 - 1}, {2, 5, 1000}, {4, 5, 1<<32 - 1}, {16, 7, 1<<32 - 1}, {32, 0, 1<<32 - 1}} {
		out = binary.LittleEndian.AppendUint16(out, uint16(x[0]))
		out = binary.LittleEndian.AppendUint16(out, uint16(x[1]))
		out = binary.LittleEndian.AppendUint32(out, x[2])
	}
	return out
}

func (w writer) change() {
	at := w.any()
	switch w.IntN(20) {
	case 0, 1, 2, 3:
		_ = os.MkdirAll(at, 0o755)
	case 4, 5, 6, 7:
		if info, err := os.Stat(at); err != nil || info.Mode().IsRegular() { // a pipe would block
			_ = os.WriteFile(at, w.bytes(), 0o640)
		}
	case 8:
		_ = remove(unix.AT_FDCWD, at) // os.RemoveAll opens the directory above, which may be a pipe
	case 9:
		_ = os.Rename(at, w.any())
	case 10:
		_ = os.Link(at, w.any())
	case 11:
		_ = os.Symlink(names[w.IntN(len(names))], at)
	case 12:
		_ = unix.Mkfifo(at, 0o600)
	case 13:
		_ = os.Chmod(at, os.FileMode(w.IntN(0o1000))|0o700|os.ModeSetuid)
	case 14:
		_ = unix.Lsetxattr(at, "user.note", w.bytes()[:0], 0)
	case 15:
		_ = unix.Lremovexattr(at, "user.note")
	case 16: // another part of the file, with the old times
		if info, err := os.Lstat(at); err == nil && info.Mode().IsRegular() {
			if f, err := os.OpenFile(at, os.O_RDWR, 0); err == nil {
				_, _ = f.WriteAt(w.bytes(), w.Int64N(8<<20))
				_ = f.Close()
				_ = os.Chtimes(at, info.ModTime(), info.ModTime())
			}
		}
	case 17:
		if info, err := os.Lstat(at); err == nil && info.Mode().IsRegular() {
			if f, err := os.OpenFile(at, os.O_RDWR, 0); err == nil {
				_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, w.Int64N(1<<20), 1<<20)
				_ = f.Truncate(w.Int64N(4 << 20))
				_ = f.Close()
			}
		}
	default:
		w.asRoot(at)
	}
}

func (w writer) asRoot(at string) {
	if !w.root {
		return
	}
	switch w.IntN(5) {
	case 0:
		_ = os.Lchown(at, w.IntN(3), w.IntN(3))
	case 1:
		_ = unix.Mknod(at, unix.S_IFCHR|0o600, int(unix.Mkdev(1, 3)))
	case 2:
		_ = unix.Lsetxattr(at, "system.posix_acl_default", acl(), 0)
	case 3:
		_ = unix.Lsetxattr(at, "system.posix_acl_access", acl(), 0)
	case 4: // cap_net_raw=ep, which a change of the owner clears
		_ = unix.Lsetxattr(at, "security.capability", []byte{1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, 0)
	}
}

// TestPasses: whatever happens to a tree between and during passes, the copy is the same after one without changes.
func TestPasses(t *testing.T) {
	for seed := range seeds() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
			if err := os.Mkdir(from, 0o755); err != nil {
				t.Fatal(err)
			}
			w := writer{rand.New(rand.NewPCG(seed, 0)), from, os.Getuid() == 0}
			m := &Memory{}
			for range 4 {
				for range 150 {
					w.change()
				}
				var busy sync.WaitGroup
				if w.IntN(2) == 0 {
					busy.Go(func() {
						for range 100 {
							w.change()
						}
					})
				}
				_, err := Pass(t.Context(), from, to, Options{Memory: m, unmapped: true})
				busy.Wait()
				if err != nil {
					t.Fatal(err)
				}
			}
			if _, err := Pass(t.Context(), from, to, Options{Memory: m, Last: true}); err != nil {
				t.Fatal(err)
			}
			same(t, from, to)
		})
	}
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestCost: unchanged files are not read again, renamed ones are neither copied nor cloned, and of a large one only the changed part is written.
func TestCost(t *testing.T) {
	dir := t.TempDir()
	from, to, m := filepath.Join(dir, "from"), filepath.Join(dir, "to"), &Memory{}
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	pass := func() Stats {
		t.Helper()
		s, err := Pass(t.Context(), from, to, Options{Memory: m, unmapped: true})
		if err != nil {
			t.Fatal(err)
		}
		same(t, from, to)
		return s
	}
	table := filepath.Join(from, "table")
	put(t, table, strings.Repeat("row ", 5<<20))
	put(t, filepath.Join(from, "small"), "x")
	first := pass()
	if first.Files != 3 || first.Bytes != 20<<20+1 || first.Changed != 2 {
		t.Errorf("%+v", first)
	}
	pass() // the files may have been written within the same tick as the start of the first pass
	if s := pass(); s.Changed != 0 || s.Read != 0 || s.Bytes != first.Bytes {
		t.Errorf("nothing changed: %+v", s)
	}
	f, err := os.OpenFile(table, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("new"), 10<<20); err != nil {
		t.Fatal(err)
	}
	if s := pass(); s.Changed != 1 || s.Shared == 0 && s.Written != chunk {
		t.Errorf("one block changed: %+v", s)
	}
	if err := os.Rename(table, filepath.Join(from, "other")); err != nil {
		t.Fatal(err)
	}
	if s := pass(); s.Written != 0 {
		t.Errorf("a name changed: %+v", s)
	}
}

// TestMapped: a mapped page can be written to without a change of any time.
func TestMapped(t *testing.T) {
	dir := t.TempDir()
	from, to, m := filepath.Join(dir, "from"), filepath.Join(dir, "to"), &Memory{}
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, filepath.Join(from, "map"), strings.Repeat("-", 8192))
	f, err := os.OpenFile(filepath.Join(from, "map"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	page, err := unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(page) //nolint:errcheck // at the end
	for i := range 5 {
		page[i] = '1'
		if _, err := Pass(t.Context(), from, to, Options{Memory: m, Last: i == 4}); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(filepath.Join(to, "map")); err != nil || !bytes.Equal(text, page) {
			t.Fatalf("pass %d missed what was written: %v", i, err)
		}
	}
}

func TestHoles(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(from, "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("far"), 10<<30); err != nil {
		t.Fatal(err)
	}
	s, err := Pass(t.Context(), from, to, Options{})
	if err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(to, "sparse"), &st); err != nil || st.Size != 10<<30+3 || st.Blocks > 100 {
		t.Errorf("%v; %d blocks of %d bytes", err, st.Blocks, st.Size)
	}
	if s.Read > chunk {
		t.Errorf("holes were read: %+v", s)
	}
}

// TestLinksLeadNowhere: a writer may replace a directory by a link out of the tree at any moment.
func TestLinksLeadNowhere(t *testing.T) {
	dir := t.TempDir()
	from, to, out := filepath.Join(dir, "from"), filepath.Join(dir, "to"), filepath.Join(dir, "out")
	for _, d := range []string{from, out, filepath.Join(from, "d")} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	put(t, filepath.Join(out, "secret"), "secret")
	put(t, filepath.Join(from, "d", "secret"), "mine")
	stop := make(chan struct{})
	var busy sync.WaitGroup
	busy.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			_ = os.Rename(filepath.Join(from, "d"), filepath.Join(from, "e"))
			_ = os.Symlink(out, filepath.Join(from, "d"))
			_ = os.Remove(filepath.Join(from, "d"))
			_ = os.Rename(filepath.Join(from, "e"), filepath.Join(from, "d"))
		}
	})
	m := &Memory{}
	for range 300 {
		if _, err := Pass(t.Context(), from, to, Options{Memory: m, Last: true}); err != nil {
			t.Error(err)
			break
		}
		for _, name := range []string{"d", "e"} {
			if info, err := os.Lstat(filepath.Join(to, name)); err != nil || !info.IsDir() {
				continue
			}
			if text, err := os.ReadFile(filepath.Join(to, name, "secret")); err == nil && string(text) != "mine" {
				t.Fatalf("it copied %q", text)
			}
		}
	}
	close(stop)
	busy.Wait()
}

func TestErrorsNameTheFile(t *testing.T) {
	dir := t.TempDir()
	if _, err := Pass(t.Context(), filepath.Join(dir, "none"), filepath.Join(dir, "to"), Options{}); err == nil || !strings.Contains(err.Error(), "none") {
		t.Errorf("%v", err)
	}
	if os.Getuid() == 0 {
		return // may read everything
	}
	put(t, filepath.Join(dir, "closed"), "x")
	if err := os.Chmod(filepath.Join(dir, "closed"), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := Pass(t.Context(), dir, t.TempDir(), Options{}); err == nil || !strings.Contains(err.Error(), "/closed") {
		t.Errorf("%v", err)
	}
}
