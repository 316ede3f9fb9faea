package repository

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/volumebackup"
)

var newFixture = flag.Bool("new-fixture", false, "write the fixture; never replace that of a released format")

const fixture = "testdata/format1.json"

func fixtureData(end string) []byte {
	return []byte(strings.Repeat("row\n", blockSize/4) + string(zeros[:]) + end)
}

func fixtureSource(end string) Source {
	return func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		r, err := Streams(stream("a/db", fixtureData(end)))(ctx, o)
		db := r.Index.Entries[2]
		db.UID, db.GID, db.Mtime = 70, 71, blocks.Time{Sec: 1e9, Nsec: 5}
		db.Xattrs = map[string][]byte{"user.k": []byte("v")}
		r.Index.Entries = append(r.Index.Entries,
			&blocks.Entry{Path: "hard", Link: "a/db"},
			&blocks.Entry{Path: "null", Mode: blocks.TypeChar | 0o666, Device: 0x103},
			&blocks.Entry{Path: "soft", Mode: blocks.TypeSymlink | 0o777, Target: "a"})
		return r, err
	}
}

func writeFixture(t *testing.T) {
	m, objects := new(targettest.Memory), map[string][]byte{}
	w := NewWriter(must(DeriveKey("correct horse", "c1")).For(Volume, "db"), t.TempDir())
	about := About{"shop", "n1", "0.2.2", "e1", 7, 2, []string{"c0/db-3"}, "", time.Unix(1e9, 0).UTC(), []byte(`{"a":1}`), "", nil}
	must(w.Backup(t.Context(), m, about, fixtureSource("first")))
	must(w.Backup(t.Context(), m, about, fixtureSource("second")))
	for _, name := range m.Names() {
		objects[name] = must(m.Get(t.Context(), name, 0, target.All))
	}
	check(os.WriteFile(fixture, must(json.MarshalIndent(objects, "", " ")), 0o644))
}

func TestFixture(t *testing.T) {
	if *newFixture {
		writeFixture(t)
	}
	m, ctx := new(targettest.Memory), t.Context()
	var objects map[string][]byte
	check(json.Unmarshal(must(os.ReadFile(fixture)), &objects))
	for name, data := range objects {
		check(m.Put(ctx, name, data))
	}
	if _, err := Open(m, "wrong").List(ctx, Series{}); !errors.Is(err, encryption.ErrWrongPassphrase) {
		t.Errorf("err = %v, want ErrWrongPassphrase", err)
	}
	r := Open(m, "wrong", "correct horse")
	backups := must(r.List(ctx, Series{})).Backups
	if found := must(r.Verify(ctx, backups...)); len(found) > 0 {
		t.Errorf("Verify = %v", found)
	}
	var out bytes.Buffer
	for i, end := range []string{"second", "first"} {
		check(r.WriteFile(ctx, backups[i], "/hard", &out))
		if !bytes.Equal(out.Bytes(), fixtureData(end)) {
			t.Errorf("the %s backup has other data", end)
		}
		out.Reset()
	}
	b := backups[0]
	if err := r.WriteFile(ctx, b, "a/d", &out); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("err = %v, want ErrNotExist", err)
	}
	got := fmt.Sprintln(b.Site, b.Node, b.Epoch, b.UID, b.Turn, b.Ancestors, b.Time.Unix(), string(b.Meta), b.Bytes)
	check(r.WriteTar(ctx, b, "", &out))
	archive := tar.NewReader(&out)
	for h, err := archive.Next(); err != io.EOF; h, err = archive.Next() {
		check(err)
		got += fmt.Sprintf("%c %s %o %d:%d %d %d %d,%d %q %q\n", h.Typeflag, h.Name, h.Mode, h.Uid, h.Gid, h.Size,
			h.ModTime.UnixNano(), h.Devmajor, h.Devminor, h.Linkname, h.PAXRecords["SCHILY.xattr.user.k"])
	}
	const want = `shop n1 e1 7 2 [c0/db-3] 1000000000 {"a":1} 16390
5 ./ 700 0:0 0 0 0,0 "" ""
5 ./a/ 700 0:0 0 0 0,0 "" ""
0 ./a/db 600 70:71 32774 1000000000000000005 0,0 "" "v"
1 ./hard 600 70:71 0 1000000000000000005 0,0 "./a/db" "v"
3 ./null 666 0:0 0 0 1,3 "" ""
2 ./soft 777 0:0 0 0 0,0 "a" ""
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestInvalidTrees(t *testing.T) {
	entry := func(path string, mode uint32, size int64, link string) file {
		return file{Entry: volumebackup.Entry{Path: path, Mode: mode, Size: size}, link: link}
	}
	valid := []file{
		entry("", blocks.TypeDir, 0, ""), entry("d", blocks.TypeDir, 0, ""), entry("s", blocks.TypeSymlink, 0, ""),
	}
	must(decodeTree(encodeTree(valid)))
	bad := []file{
		entry("x", 0, 0, "../y"), entry("x", 0, 0, "d"), entry("x", blocks.TypeDir, 0, "s"),
		entry("x", blocks.TypeFile, 1, ""), entry("x", blocks.TypeFile, -1, ""),
	}
	for _, path := range []string{"", ".", "..", "../x", "/x", "d/../x", "d/", "s", "s/x", "none/x", "x\x00"} {
		bad = append(bad, entry(path, blocks.TypeFile, 0, ""))
	}
	for _, f := range bad {
		if _, err := decodeTree(encodeTree(append(valid, f))); err == nil {
			t.Errorf("%+v is accepted", f)
		}
	}
}

// A node has the key of its volumes, so a reader cannot trust what is authentic.
func TestGarbledTreesDoNotCrashReaders(t *testing.T) {
	m, n, ctx := new(targettest.Memory), newNode(t, 1, 1), t.Context()
	b := must(n.Backup(ctx, m, n.about, fixtureSource("end")))
	o := must(n.folder.readTree(ctx, b.upload, n.folder.manifests[b.upload]))
	tree, random := encodeTree(o.files), rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		garbled := bytes.Clone(tree)
		for range 1 + random.IntN(3) {
			garbled[random.IntN(len(garbled))] = byte(random.IntN(256) >> random.IntN(8))
		}
		files, err := decodeTree(garbled)
		if err != nil {
			continue
		}
		if o.files = must(selectPath(files, "")); o.has(o.extents()) {
			check(o.eachFile(ctx, func(f *file, s *blockStream) error { return s.copyTo(io.Discard, f) }))
		}
	}
}
