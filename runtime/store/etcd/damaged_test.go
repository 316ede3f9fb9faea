package etcd

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr/testr"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// A member whose data is readable and other than that of the others does not take part.
func TestMemberWithOtherData(t *testing.T) {
	c := newCluster(t, 3)
	for i := range 20 {
		c.put(c.nodes[0], fmt.Sprintf("s%d", i))
	}
	n := c.nodes[2]
	c.has(n, "s19")
	n.close()
	db, err := bolt.Open(filepath.Join(n.config.DataDir, "member", "snap", "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bolt.Tx) error {
		b := tx.Bucket([]byte("key"))
		key, value := b.Cursor().Last()
		changed := bytes.Replace(value, []byte("registry.example.org"), []byte("registry.example.com"), 1)
		return b.Put(bytes.Clone(key), changed)
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	if err := n.open(); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("start with other data: %v", err)
	}
	c.put(c.nodes[0], "on")
}

// A damaged member is told as such, is removed and joins again while the others go on.
func TestDamagedMember(t *testing.T) {
	if testing.Short() {
		t.Skip("joins again and again")
	}
	c := newCluster(t, 3)
	for i := range 200 {
		c.put(c.nodes[0], fmt.Sprintf("s%d", i))
	}
	n := c.nodes[2]
	db := filepath.Join(n.config.DataDir, "member", "snap", "db")
	for what, damage := range map[string]func([]byte) []byte{
		"cut":    func(b []byte) []byte { return b[:8192] },
		"zeroed": func(b []byte) []byte { return make([]byte, len(b)) },
		"gone":   func([]byte) []byte { return nil },
	} {
		n.close()
		data, err := os.ReadFile(db)
		if err != nil {
			t.Fatal(err)
		}
		if bad := damage(data); bad == nil {
			os.Remove(db)
		} else if err := os.WriteFile(db, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := n.open(); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%s: %v", what, err)
		}
		c.remove(c.nodes[0], "n2")
		os.RemoveAll(n.config.DataDir)
		c.join(n)
		c.has(n, "s199")
	}
}

// A member whose disk has lost what it had acknowledged, as in a power cut or since an old copy was brought back, says that it is damaged,
// and does not take part when it is started again.
func TestLostEndOfLog(t *testing.T) {
	c := newCluster(t, 3)
	copied := func(from, to string) {
		t.Helper()
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err != nil {
			t.Fatal(err)
		}
	}
	// Only a leader that has heard of the entries from the member misses them: one that was elected since gives them to it again. Then it is
	// the next try.
	var leader, n *node
	var err error
	for seen, try := false, 0; !seen; try++ {
		after := fmt.Sprintf("after%d", try)
		leader, n = c.leader(), c.nodes[2]
		if n == leader {
			n = c.nodes[1]
		}
		c.put(leader, "before")
		c.has(n, "before")
		n.close()
		dir := n.config.DataDir
		copied(dir, dir+".old")
		c.start(n)
		c.put(leader, after)
		c.has(n, after)
		n.close()
		copied(dir+".old", dir)
		if err = n.open(); err != nil {
			break
		}
		eventually(t, "the loss is seen, or made up for", func() bool {
			select {
			case <-n.Done():
				seen = true
			default:
			}
			_, err := n.Store().Get(t.Context(), service(after).Key())
			return seen || err == nil
		})
		if seen {
			err = n.Err()
			n.close()
		}
	}
	if !errors.Is(err, ErrCorrupt) {
		t.Fatalf("a member that has lost the end of its log: %v", err)
	}
	copied(n.config.DataDir, n.config.DataDir+".again") // a broken one can be opened by a new process only
	n.config.DataDir += ".again"
	if err := n.open(); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the same, started again: %v", err)
	}
	c.put(leader, "on")
}

// TestTornLog: a card that loses the end of the log in a power cut costs a manager that is alone nothing that its database has.
func TestTornLog(t *testing.T) {
	config := Config{DataDir: filepath.Join(t.TempDir(), "etcd"), Name: "n", Kinds: v1.Kinds, Log: testr.New(t)}
	put := func(q *Server, name string) store.Revision {
		t.Helper()
		rev, err := q.Store().Commit(t.Context(), store.CreateOp(service(name)))
		if err != nil {
			t.Fatal(err)
		}
		return rev
	}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	last := store.Revision(0)
	for i := range 20 {
		last = put(q, fmt.Sprintf("s%d", i))
	}
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	tear(t, walDir(config.DataDir), 4000)
	if all, rev, err := ReadOffline(t.Context(), config, config.DataDir+".copy"); err != nil || len(all) != 20 || rev != last {
		t.Errorf("salvaged: %d objects at %d: %v", len(all), rev, err)
	}
	if q, err = Start(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	onlyLog(t, config.DataDir)
	put(q, "next")
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	spoil(t, walDir(config.DataDir))
	if _, err := Start(t.Context(), config); !errors.Is(err, ErrCorrupt) {
		t.Errorf("one that may have others, with a damaged log: %v", err)
	}
	config.SoleMember = true
	if q, err = Start(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	onlyLog(t, config.DataDir)
	if all, rev, err := q.Store().List(t.Context()); err != nil || len(all) != 21 || rev != last+1 {
		t.Errorf("%d objects at %d, want 21 at %d: %v", len(all), rev, last+1, err)
	}
	if err := errors.Join(q.Close(), os.Truncate(databasePath(config.DataDir), 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), config); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a database is made of a log that has lost a part: %v", err)
	}
}

// TestLostDatabase: a manager that is alone has its database anew from the log, as long as that has all of it.
func TestLostDatabase(t *testing.T) {
	start := func(config Config, want int, at store.Revision) []meta.Object {
		t.Helper()
		q, err := Start(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		all, rev, err := q.Store().List(t.Context())
		if err != nil || len(all) != want || rev != at {
			t.Errorf("%d objects at %d, want %d at %d: %v", len(all), rev, want, at, err)
		}
		return all
	}
	config := Config{DataDir: filepath.Join(t.TempDir(), "etcd"), Name: "n", Kinds: v1.Kinds, Log: testr.New(t)}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	last := store.Revision(0)
	for i := range 20 {
		if last, err = q.Store().Commit(t.Context(), store.CreateOp(service(fmt.Sprintf("s%d", i)))); err != nil {
			t.Fatal(err)
		}
	}
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	db := databasePath(config.DataDir)
	var all []meta.Object
	for what, lose := range map[string]func() error{
		"emptied":    func() error { return os.Truncate(db, 0) },
		"cut short":  func() error { return os.Truncate(db, 5000) },
		"removed":    func() error { return os.Remove(db) },
		"only zeros": func() error { return os.WriteFile(db, make([]byte, 1<<16), 0o600) },
	} {
		t.Log(what)
		if err := lose(); err != nil {
			t.Fatal(err)
		}
		config.SoleMember = false
		if _, err := Start(t.Context(), config); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s, and others may have more: %v", what, err)
		}
		config.SoleMember = true
		start(config, 20, last)
		all = start(config, 20, last)
	}
	for what, lose := range map[string]func() error{
		"its files removed": func() error {
			return errors.Join(os.RemoveAll(walDir(config.DataDir)), os.Mkdir(walDir(config.DataDir), 0o700))
		},
		"removed": func() error { return os.RemoveAll(walDir(config.DataDir)) },
	} {
		if err := lose(); err != nil {
			t.Fatal(err)
		}
		if _, err := Start(t.Context(), config); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the log %s: %v", what, err)
		}
		if found, _, err := ReadOffline(t.Context(), config, config.DataDir+".copy"); err != nil || len(found) != len(all) {
			t.Errorf("the log %s: %d objects are read of %d: %v", what, len(found), len(all), err)
		}
	}
	config.DataDir += ".planted" // its log has nothing of what it holds
	if err := Restore(t.Context(), config, all, last+1000); err != nil {
		t.Fatal(err)
	}
	start(config, 20, last+1000)
	if err := os.Truncate(databasePath(config.DataDir), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), config); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a planted store without its database: %v", err)
	}
}

// TestDatabaseOfAnother: a log and a database that do not belong together are damage, too.
func TestDatabaseOfAnother(t *testing.T) {
	config := func(name string) Config {
		return Config{DataDir: filepath.Join(t.TempDir(), name), Name: name, Kinds: v1.Kinds, Log: testr.New(t), SoleMember: true}
	}
	a, b := config("a"), config("b")
	for _, c := range []Config{a, b} {
		q, err := Start(t.Context(), c)
		if err == nil {
			err = q.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := os.ReadFile(databasePath(b.DataDir))
	if err == nil {
		err = os.WriteFile(databasePath(a.DataDir), db, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), a); !errors.Is(err, ErrCorrupt) {
		t.Errorf("it is started: %v", err)
	}
}

// onlyLog sees that no copies of a mended log lie beside it, and that what was cut off is kept.
func onlyLog(t *testing.T, dir string) {
	t.Helper()
	files, err := os.ReadDir(walDir(dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if ext := filepath.Ext(f.Name()); ext != ".wal" && ext != ".tmp" {
			t.Errorf("%s is left with the log", f.Name())
		}
	}
	kept, err := os.ReadFile(filepath.Join(dir, cutOffFile))
	if err != nil || len(kept) == 0 || len(kept) > 8192 {
		t.Errorf("%d bytes of the end are kept: %v", len(kept), err)
	}
	if err := os.Remove(filepath.Join(dir, cutOffFile)); err != nil {
		t.Error(err)
	}
}

// tear makes zeros of the last bytes of a log, from the beginning of a block on, as a disk does. The block begins within an entry: a log that
// ends between two of them is whole.
func tear(t *testing.T, dir string, size int) {
	t.Helper()
	rewrite(t, dir, func(data []byte, end int) {
		cut, begins := (end-size)&^511, map[int]bool{}
		for entry := 0; entry <= cut; { // an entry is its length, in whose first byte the padding stands, and so many bytes
			begins[entry] = true
			length := binary.LittleEndian.Uint64(data[entry:])
			entry += 8 + int(length&(1<<56-1)+length>>56&7)
		}
		for begins[cut] {
			cut -= 512
		}
		clear(data[cut:])
	})
}

// spoil damages the last object in a log.
func spoil(t *testing.T, dir string) {
	t.Helper()
	rewrite(t, dir, func(data []byte, _ int) { data[bytes.LastIndex(data, []byte("registry.example.org"))]++ })
}

func rewrite(t *testing.T, dir string, change func(data []byte, end int)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	data, err := os.ReadFile(files[len(files)-1])
	if err != nil {
		t.Fatal(err)
	}
	change(data, len(bytes.TrimRight(data, "\x00")))
	if err := os.WriteFile(files[len(files)-1], data, 0o600); err != nil {
		t.Fatal(err)
	}
}
