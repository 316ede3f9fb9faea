package volumetar

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/volumebackup"
)

var source = func() volumebackup.Source {
	b, err := encryption.NewBlocks("correct horse")
	if err != nil {
		panic(err)
	}
	return volumebackup.Source{Blocks: b, About: volumebackup.About{Volume: "db", Created: time.Unix(1e9, 0)}}
}()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, backup []byte) *volumebackup.Reader {
	r, err := volumebackup.OpenWithKey(bytes.NewReader(backup), source.Blocks.Key())
	must(t, err)
	return r
}

func restore(t *testing.T, backup []byte) string {
	dir := t.TempDir()
	must(t, open(t, backup).Restore(t.Context(), dir, &volumebackup.RestoreProgress{}, func() error { return nil }))
	return dir
}

func fromTar(t *testing.T, archive []byte) ([]byte, error) {
	var out bytes.Buffer
	_, err := FromTar(t.Context(), &out, source, bytes.NewReader(archive), nil)
	return out.Bytes(), err
}

// tree creates a directory with an entry of each kind.
func tree(t *testing.T) string {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	must(t, errors.Join(
		os.MkdirAll(at("a/empty"), 0o750), os.WriteFile(at("a/\xff ü"), []byte("data"), 0o640), os.WriteFile(at("none"), nil, 0o600),
		os.Link(at("a/\xff ü"), at("hard")), os.Symlink("/nowhere", at("soft")), unix.Mkfifo(at("pipe"), 0o600),
	))
	f, err := os.Create(at("sparse"))
	must(t, err)
	for _, offset := range []int64{100 << 10, maxInMemory + 100} {
		_, err = f.WriteAt([]byte("island"), offset)
		must(t, err)
	}
	must(t, errors.Join(f.Truncate(maxInMemory+1<<20), f.Close()))
	_ = unix.Setxattr(at("hard"), "user.note", []byte("a\x00b"), 0) // if the file system supports them
	if os.Geteuid() == 0 {
		must(t, errors.Join(os.Chown(dir, 999, 70000), os.Chown(at("hard"), 5, 6), os.Lchown(at("soft"), 7, 8)))
	}
	must(t, errors.Join(os.Chmod(dir, 0o710), os.Chmod(at("hard"), 0o750|fs.ModeSetuid)))
	return dir
}

// describe lists a tree; with linux, also hard links and attributes.
func describe(t *testing.T, dir string, linux bool) string {
	var b strings.Builder
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		must(t, errors.Join(err, unix.Lstat(path, &st)))
		target, _ := os.Readlink(path)
		fmt.Fprintf(&b, "\n%q %o %d:%d %v %s", path[len(dir):], st.Mode, st.Uid, st.Gid, st.Mtim, target)
		if d.Type().IsRegular() {
			data, err := os.ReadFile(path)
			must(t, err)
			fmt.Fprintf(&b, " %x", sha256.Sum256(data))
		}
		if linux {
			note := make([]byte, 8)
			_, _ = unix.Lgetxattr(path, "user.note", note)
			fmt.Fprintf(&b, " %d %q", st.Nlink, note)
		}
		return nil
	}))
	return b.String()
}

func sameTree(t *testing.T, got, want string, linux bool) {
	t.Helper()
	if got, want := describe(t, got, linux), describe(t, want, linux); got != want {
		t.Errorf("got:%s\nwant:%s", got, want)
	}
}

func export(t *testing.T, dir string) []byte {
	var backup, archive bytes.Buffer
	_, err := FromPath(t.Context(), &backup, source, dir, nil)
	must(t, err)
	_, err = ToTar(t.Context(), &archive, open(t, backup.Bytes()), t.TempDir())
	must(t, err)
	return archive.Bytes()
}

func TestRoundTrip(t *testing.T) {
	dir := tree(t)
	plain := export(t, dir)
	var gz bytes.Buffer
	w := gzip.NewWriter(&gz)
	_, err := w.Write(plain)
	must(t, errors.Join(err, w.Close()))
	z, err := zstd.NewWriter(nil)
	must(t, err)
	for _, archive := range [][]byte{plain, gz.Bytes(), append(gz.Bytes(), zeros[:512]...), z.EncodeAll(plain, nil)} {
		backup, err := fromTar(t, archive)
		must(t, err)
		sameTree(t, restore(t, backup), dir, true)
	}
	gz.Bytes()[gz.Len()-6]++
	if _, err := fromTar(t, gz.Bytes()); !errors.Is(err, gzip.ErrChecksum) {
		t.Errorf("a wrong checksum: %v", err)
	}
}

func TestGNUTar(t *testing.T) {
	if out, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(out, []byte("GNU")) {
		t.Skip("needs GNU tar")
	}
	dir, to := tree(t), t.TempDir()
	archive, err := exec.Command("tar", "-cS", "--xattrs", "-C", dir, ".").Output()
	must(t, err)
	backup, err := fromTar(t, archive)
	must(t, err)
	sameTree(t, restore(t, backup), dir, true)
	unpack := exec.Command("tar", "-xp", "--xattrs", "-C", to)
	unpack.Stdin = bytes.NewReader(export(t, dir))
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	sameTree(t, to, dir, true)
}

func TestFromDir(t *testing.T) {
	var backup bytes.Buffer
	src := source
	src.Dir = tree(t)
	_, err := writeDirPortably(t.Context(), &backup, src)
	must(t, err)
	sameTree(t, restore(t, backup.Bytes()), src.Dir, false)
	if _, err := FromDir(t.Context(), &backup, source, filepath.Join(src.Dir, "pipe")); err == nil {
		t.Error("a pipe was taken for a directory")
	}
}

// archiveOf returns an archive with entries like "dir/", "file=content", "symlink>target" and "hardlink:target".
func archiveOf(t *testing.T, entries ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		h, content := &tar.Header{Name: e, Typeflag: tar.TypeDir, Mode: 0o700, Uid: os.Getuid(), Gid: os.Getgid()}, ""
		if name, text, ok := strings.Cut(e, "="); ok {
			h.Name, h.Typeflag, h.Size, content = name, tar.TypeReg, int64(len(text)), text
		} else if name, to, ok := strings.Cut(e, ">"); ok {
			h.Name, h.Typeflag, h.Linkname = name, tar.TypeSymlink, to
		} else if name, to, ok := strings.Cut(e, ":"); ok {
			h.Name, h.Typeflag, h.Linkname = name, tar.TypeLink, to
		}
		must(t, w.WriteHeader(h))
		_, err := w.Write([]byte(content))
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

func TestAnyOrder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("root owns the directories that are not listed")
	}
	hole := string(zeros[:])
	backup, err := fromTar(t, archiveOf(t, "a/b/x=old content", "c/y=1", "a/", "./a/b/x="+hole, "c/y:c/y", "a/z:./c/y"))
	must(t, err)
	dir := restore(t, backup)
	for name, want := range map[string]string{"a/b/x": hole, "a/z": "1"} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s has %.20q, %v", name, got, err)
		}
	}
	for name, want := range map[string]fs.FileMode{"": 0o755, "a": 0o700, "a/b": 0o755} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%q: %v, %v", name, info, err)
		}
	}
}

func TestRefused(t *testing.T) {
	two := archiveOf(t, "a=1", "b=2")
	for _, c := range []struct {
		want    string
		archive []byte
	}{
		{"points outside", archiveOf(t, "a/../../x=1")},
		{"points outside", archiveOf(t, "/x=1")},
		{"is not a directory", archiveOf(t, "a>..", "a/x=1")},
		{"not an earlier file", archiveOf(t, "a:../x")},
		{"a directory has the same name", archiveOf(t, "a/", "a>b")},
		{"a directory has the same name", archiveOf(t, ".=1")},
		{"replaces a hard link", archiveOf(t, "a=1", "b:a", "a=2")},
		{"truncated", two[:1024]},
		{"truncated", two[:1536]},
		{"follows the end", bytes.Repeat(two, 2)},
		{"not a tar archive", nil},
		{"not a tar archive", bytes.Repeat([]byte("text"), 500)},
	} {
		backup, err := fromTar(t, c.archive)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
		if r, err := volumebackup.OpenWithKey(bytes.NewReader(backup), source.Blocks.Key()); err == nil {
			if _, err := r.Verify(t.Context()); err == nil {
				t.Errorf("%s: the backup is complete", c.want)
			}
		}
	}
}

func TestUnlistedRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root restores owners")
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	must(t, errors.Join(w.WriteHeader(&tar.Header{Name: "sub/rows", Typeflag: tar.TypeReg, Mode: 0o600, Uid: 999, Gid: 998}), w.Close()))
	for want, root := range map[Owner]func(*Owner){{999, 998, 0o755}: nil, {70, 71, 0o700}: func(o *Owner) { *o = Owner{70, 71, 0o700} }} {
		var backup bytes.Buffer
		_, err := FromTar(t.Context(), &backup, source, bytes.NewReader(archive.Bytes()), root)
		must(t, err)
		dir := restore(t, backup.Bytes())
		for name, want := range map[string]Owner{"": want, "sub": {999, 998, 0o755}} {
			var st unix.Stat_t
			must(t, unix.Stat(filepath.Join(dir, name), &st))
			if got := (Owner{st.Uid, st.Gid, st.Mode & 0o7777}); got != want {
				t.Errorf("%q: got %v, want %v", name, got, want)
			}
		}
	}
}
