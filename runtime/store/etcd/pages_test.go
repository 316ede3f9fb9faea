package etcd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// restartWithSnapshot returns the member that takes the place of q, with a snapshot of all that q has committed.
func restartWithSnapshot(t *testing.T, q *Server) *Server {
	t.Helper()
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	config := q.config
	config.snapshotAtStart = true
	q, err := Start(t.Context(), config)
	if err == nil {
		err = q.awaitSnapshot(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// TestDamagedFiles damages every file of a member that is alone, in every way that a card does: it starts with all that it had, or says that
// it is damaged. Then it can be salvaged, unless its database has lost what both of its states have.
func TestDamagedFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	config := Config{DataDir: dir, Name: "n", Kinds: v1.Kinds, Log: logr.Discard(), SoleMember: true}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	const count = 60
	for i := range count {
		if i == count/2 {
			q = restartWithSnapshot(t, q)
		}
		commit(t, q.Store(), store.CreateOp(service(fmt.Sprintf("s%d", i))))
	}
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	var files []string
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		for how, damage := range damages(t, filepath.Join(dir, file)) {
			t.Run(file+" "+how, func(t *testing.T) {
				c := config
				c.DataDir = filepath.Join(t.TempDir(), "etcd")
				if err := errors.Join(os.CopyFS(c.DataDir, os.DirFS(dir)), os.WriteFile(filepath.Join(c.DataDir, file), damage, 0o600)); err != nil {
					t.Fatal(err)
				}
				found, err := reopened(t, c)
				t.Logf("%d objects, %v", found, err)
				if err != nil && !errors.Is(err, ErrCorrupt) || err == nil && found != count {
					t.Errorf("%d objects, %v", found, err)
				}
				if err != nil {
					all, _, err := ReadOffline(t.Context(), c, c.DataDir+".copy")
					if file != "member/snap/db" && (err != nil || len(all) != count) {
						t.Errorf("%d objects are salvaged, %v", len(all), err)
					}
				}
			})
		}
	}
}

// TestDamagedAnew damages a database that was just written anew, to give room back: the state before its last commit is an empty one, which
// must not take the place of what can be read.
func TestDamagedAnew(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	config := Config{DataDir: dir, Name: "n", Kinds: v1.Kinds, Log: logr.Discard(), SoleMember: true}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	const count = 200
	for i := range count {
		commit(t, q.Store(), store.CreateOp(service(fmt.Sprintf("s%d", i))))
	}
	q = restartWithSnapshot(t, q)
	defer q.Close()
	if err := q.maintenance.defragment(); err != nil {
		t.Fatal(err)
	}
	config.DataDir += ".off"
	if err := os.CopyFS(config.DataDir, os.DirFS(dir)); err != nil { // as one that was killed has left it
		t.Fatal(err)
	}
	db := databasePath(config.DataDir)
	data, err := os.ReadFile(db)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(data, []byte("registry.example.org")) &^ 4095
	clear(data[at : at+4096])
	if err := os.WriteFile(db, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if found, err := reopened(t, config); !errors.Is(err, ErrCorrupt) {
		t.Errorf("it starts with %d objects: %v", found, err)
	}
	if all, _, err := ReadOffline(t.Context(), config, config.DataDir+".copy"); err != nil || len(all) < count*3/4 {
		t.Errorf("%d objects are salvaged: %v", len(all), err)
	}
}

// TestDatabaseOfBefore: a database that is older than the log goes back, as of a disk that has lost its name for the newest, is told as
// damaged, and what it has can be salvaged.
func TestDatabaseOfBefore(t *testing.T) {
	config := Config{DataDir: filepath.Join(t.TempDir(), "etcd"), Name: "n", Kinds: v1.Kinds, Log: logr.Discard(), SoleMember: true}
	q, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	commit(t, q.Store(), store.CreateOp(service("before")))
	if err := q.Close(); err != nil {
		t.Fatal(err)
	}
	old, err := os.ReadFile(databasePath(config.DataDir))
	if err != nil {
		t.Fatal(err)
	}
	if q, err = Start(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	commit(t, q.Store(), store.CreateOp(service("after")))
	if err := errors.Join(restartWithSnapshot(t, q).Close(), os.WriteFile(databasePath(config.DataDir), old, 0o600)); err != nil {
		t.Fatal(err)
	}
	if found, err := reopened(t, config); !errors.Is(err, ErrCorrupt) {
		t.Errorf("it starts with %d objects: %v", found, err)
	}
	if all, _, err := ReadOffline(t.Context(), config, config.DataDir+".copy"); err != nil || len(all) != 1 {
		t.Errorf("%d objects are salvaged: %v", len(all), err)
	}
}

func reopened(t *testing.T, c Config) (int, error) {
	q, err := Start(t.Context(), c)
	if err != nil {
		return 0, err
	}
	defer q.Close()
	all, _, err := q.Store().List(t.Context())
	if err == nil {
		commit(t, q.Store(), store.CreateOp(service("new")))
	}
	return len(all), err
}

// damages are what a card makes of a file.
func damages(t *testing.T, path string) map[string][]byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]byte{"emptied": nil, "cut off": data[:len(data)/2]}
	used := len(data)
	for used > 0 && data[used-1] == 0 {
		used--
	}
	for _, part := range []int{0, 1, 2, 3} {
		at := part * used / 4 &^ 4095
		if end := min(at+4096, len(data)); at < end {
			damaged := append([]byte(nil), data...)
			clear(damaged[at:end])
			out[fmt.Sprintf("page %d zeroed", at/4096)] = damaged
		}
	}
	return out
}
