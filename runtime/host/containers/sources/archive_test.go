package sources

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

func archiveOf(t *testing.T, entries ...tar.Header) []byte {
	t.Helper()
	var b bytes.Buffer
	compressed := gzip.NewWriter(&b)
	w := tar.NewWriter(compressed)
	for _, h := range entries {
		h.Uname, h.Uid = v1.ArchiveTaskUser, 4711
		err := w.WriteHeader(&h)
		if err == nil {
			_, err = w.Write(make([]byte, h.Size))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// extract returns where the files of a mount are.
func extract(t *testing.T, archive []byte, from string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	top, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = top.Close() }()
	usr := specs.User{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	return filepath.Join(dir, "0", extracted), extractMount(top, "0", archive, from, usr)
}

func TestExtract(t *testing.T) {
	archive := archiveOf(t, tar.Header{Name: "./", Mode: 0o750}, tar.Header{Name: "empty/", Mode: 0o1777},
		tar.Header{Name: "a/key", Mode: 0o600, Size: 3}, tar.Header{Name: "ab", Mode: 0o4755},
		tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "a/key"})
	for from, want := range map[string]map[string]string{
		".":     {".": "drwxr-x---", "empty": "dtrwxrwxrwx", "a/key": "-rw-------", "ab": "-rwxr-xr-x", "link": "Lrwxrwxrwx"},
		"a":     {"key": "-rw-------"},
		"a/key": {".": "-rw-------"},
	} {
		dir, err := extract(t, archive, from)
		if err != nil {
			t.Fatal(err)
		}
		for name, mode := range want {
			if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || info.Mode().String() != mode {
				t.Errorf("%s of %s: %v, %v; want %s", name, from, info, err, mode)
			}
		}
	}
}

func TestBadArchives(t *testing.T) {
	outside := t.TempDir()
	link := tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: outside}
	var deep []tar.Header
	for _, top := range "abcdef" {
		deep = append(deep, tar.Header{Name: string(top) + strings.Repeat("/a", 2000)})
	}
	for _, c := range []struct {
		archive    []byte
		from, want string
	}{
		{[]byte("text"), ".", "not a gzip-compressed tar file"},
		{archiveOf(t, tar.Header{Name: "../a"}), ".", "points outside"},
		{archiveOf(t, link, tar.Header{Name: "link/a"}), ".", "escapes"},
		{archiveOf(t, link), "link", "no file or directory link"},
		{archiveOf(t, link), "other", "no file or directory other"},
		{archiveOf(t, tar.Header{Name: "pipe", Typeflag: tar.TypeFifo}), ".", "is not a file"},
		{archiveOf(t, tar.Header{Name: "large", Size: v1.MaxArchiveBytes + 1}), ".", "more than 32Mi"},
		{archiveOf(t, tar.Header{Name: strings.Repeat("a/", 2048) + "a"}), "other", "more than 4095 bytes"},
		{archiveOf(t, deep...), "other", "10000 entries"},
	} {
		if _, err := extract(t, c.archive, c.from); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
		t.Errorf("written outside: %v, %v", left, err)
	}
}

// Whatever names and links an archive has, what gets mounted is a file or directory of its own.
func TestRandomArchives(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	names := []string{".", "a", "a/b", "a/b/c", "b", "..", "../files", "../.."}
	for range 200 {
		var entries []tar.Header
		for range 4 {
			kind := []byte{tar.TypeReg, tar.TypeDir, tar.TypeSymlink}[r.IntN(3)]
			entries = append(entries, tar.Header{Name: names[r.IntN(5)], Typeflag: kind, Mode: 0o700, Linkname: names[r.IntN(len(names))]})
		}
		dir, err := extract(t, archiveOf(t, entries...), names[r.IntN(5)])
		if info, missing := os.Lstat(dir); err == nil && (missing != nil || info.Mode()&fs.ModeSymlink != 0) {
			t.Fatalf("%v: %v, %v", entries, info, missing)
		}
		if beside, _ := os.ReadDir(filepath.Join(dir, "../..")); len(beside) != 1 {
			t.Fatalf("%v has written %v", entries, beside)
		}
	}
}
