package volumefiles

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/unfinished"
	"warren.io/warren/runtime/volumebackup"
)

var locked = func() *encryption.Blocks {
	b, err := encryption.NewBlocks("correct horse")
	if err != nil {
		panic(err)
	}
	return b
}()

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node returns a store with a snapshot of db-17, with some MiB of random data.
func node(t *testing.T, name string) (*Store, string) {
	dir := t.TempDir()
	data := volumes.SnapshotPath(dir, "db-17", "s1")
	must(t, os.MkdirAll(data, 0o700))
	noise := make([]byte, 5<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(noise)
	must(t, os.WriteFile(filepath.Join(data, "table"), noise, 0o640))
	return &Store{Node: name, Cluster: "c1", Version: "0.2", DataDir: dir, Snapshots: &only{}}, data
}

// only has a single snapshot.
type only struct {
	host.Snapshots
	made int
}

func (o *only) Snapshot(_ context.Context, _, name string, _ func(int64)) (host.Snapshot, error) {
	o.made++
	return host.Snapshot{Name: "s1"}, nil
}

func (o *only) ListSnapshots(context.Context, string) ([]host.Snapshot, error) {
	return []host.Snapshot{{Name: "s1", Made: time.Unix(1e9, 0)}}, nil
}

func wish() host.SaveVolumeRequest {
	return host.SaveVolumeRequest{Data: "db-17", Snapshot: "s1", Head: locked.Header(), Key: locked.Key()}
}

// last calls the store and returns the file that it reports.
func last(t *testing.T, s *Store, w host.SaveVolumeRequest) (string, error) {
	file := ""
	err := s.SaveVolume(t.Context(), w, func(p host.BackupChunk) error {
		file = p.File
		return nil
	})
	return file, err
}

func verified(t *testing.T, file string) {
	t.Helper()
	f, err := os.Open(file)
	must(t, err)
	defer f.Close()
	r, err := volumebackup.OpenWithKey(f, locked.Key())
	must(t, err)
	if got, err := r.Verify(t.Context()); err != nil || got != (volumebackup.Totals{Entries: 2, Bytes: 5 << 20}) || r.About.Volume != "db" || r.About.Node != "n1" {
		t.Errorf("%+v %+v %v", got, r.About, err)
	}
}

// TestDirectories: a directory must be one that the machine's owner allows, and links in it lead nowhere else.
func TestDirectories(t *testing.T) {
	s, _ := node(t, "n1")
	allowed, other := t.TempDir(), t.TempDir()
	s.HostPaths = []string{allowed}
	must(t, os.Mkdir(filepath.Join(allowed, "in"), 0o700))
	must(t, os.Symlink(other, filepath.Join(allowed, "out")))
	w := wish()
	for dir, want := range map[string]string{
		other: "--allow-host-path " + other, allowed + "/out": "escapes", allowed + "/none": "does not exist on node n1", allowed + "/../x": "does not allow", "in": "does not allow",
	} {
		if w.Directory = dir; dir != "" {
			if _, err := last(t, s, w); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", dir, err)
			}
		}
	}
	w.Directory = allowed + "/in"
	file, err := last(t, s, w)
	must(t, err)
	if file != allowed+"/in/warren-c1-db-17-20010909T014640Z.volume" {
		t.Error(file)
	}
	verified(t, file)
	must(t, os.WriteFile(filepath.Join(allowed, "passwd"), bytes.Repeat([]byte("root"), 100), 0o600))
	for file, want := range map[string]string{allowed + "/passwd": "is not a backup of a volume", allowed + "/in/x": "available: warren-c1-db-17", "/etc/passwd": "does not allow"} {
		if err := s.ReadBackup(t.Context(), file, 0, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

var errCut = errors.New("cut off")

// cutting interrupts a transfer after some bytes.
type cutting struct {
	io.ReadCloser
	left int
}

func (c *cutting) Read(b []byte) (int, error) {
	if c.left <= 0 {
		return 0, errCut
	}
	n, err := c.ReadCloser.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// TestToAnotherNode: a backup on another node continues after each interruption, and is complete or does not exist.
func TestToAnotherNode(t *testing.T) {
	s, _ := node(t, "n1")
	there, _ := node(t, "n2")
	sent := []uint32{}
	s.Send = func(ctx context.Context, to string, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
		if to != "n2" {
			t.Errorf("sent to %s", to)
		}
		return there.PutBackup(ctx, p, func(next uint32) (io.ReadCloser, error) {
			sent = append(sent, next)
			r, err := from(next)
			return &cutting{r, 2<<20 + 1000}, err
		})
	}
	w := wish()
	w.Node = "n2"
	for range 2 {
		if _, err := last(t, s, w); !errors.Is(err, errCut) {
			t.Fatal(err)
		}
	}
	file, err := last(t, s, w)
	must(t, err)
	verified(t, file)
	if len(sent) != 3 || sent[1] <= sent[0] || sent[2] <= sent[1] {
		t.Errorf("it began with blocks %v", sent)
	}
	if !strings.HasPrefix(file, filepath.Join(there.DataDir, "volumes", "backups")) {
		t.Error(file)
	}
}

// TestRestore: data is restored despite any number of interruptions, and nobody sees a part of it.
func TestRestore(t *testing.T) {
	s, from := node(t, "n1")
	var backup bytes.Buffer
	must(t, s.SaveVolume(t.Context(), wish(), func(p host.BackupChunk) error { backup.Write(p.Data); return nil }))
	put := func(left int, damage int) (string, error) {
		data := bytes.Clone(backup.Bytes())
		if damage > 0 {
			data[damage] ^= 1
		}
		return s.PutBackup(t.Context(), host.PutBackupRequest{Data: "new-5", Head: locked.Header(), Key: locked.Key()}, func(next uint32) (io.ReadCloser, error) {
			f := bytes.NewReader(data[encryption.BlockHeaderSize:])
			return &cutting{io.NopCloser(f), left}, volumebackup.SkipBlocks(f, next)
		})
	}
	kept := filepath.Join(s.DataDir, "volumes", "kept", "new-5")
	for _, damage := range []int{0, 3 << 20, 0} {
		if _, err := put(2<<20+5000, damage); err == nil {
			t.Fatal("half a backup was restored")
		}
		if _, err := os.Stat(kept); err == nil {
			t.Fatal("half a volume is there")
		}
	}
	left := filepath.Join(s.DataDir, "volumes", ".restore-old-3")
	must(t, errors.Join(os.Mkdir(left, 0o700), os.Chtimes(left, time.Time{}, time.Now().Add(-2*resumeWithin))))
	id, err := put(100<<20, 0)
	must(t, err)
	want, err := os.ReadFile(filepath.Join(from, "table"))
	must(t, err)
	if got, err := os.ReadFile(filepath.Join(kept, "data", "table")); id != kept || err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s: %d bytes, %v", id, len(got), err)
	}
	if left, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes", ".restore*")); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// TestRetention: only the oldest scheduled backups of the volume are removed.
func TestRetention(t *testing.T) {
	s, _ := node(t, "n1")
	dir := t.TempDir()
	s.HostPaths = []string{dir}
	name := func(second int64) string {
		return volumebackup.About{Cluster: "c1", Volume: "db", UID: 17, Created: time.Unix(second, 0)}.FileName()
	}
	others := []string{"warren-c2-db-17-19700101T000001Z.volume", "warren-c1-db-18-19700101T000001Z.volume"}
	want := append([]string{name(1), "letter", markName(others[0]), markName(others[1])}, others...) // the first has no mark
	for _, file := range append([]string{markName(name(2)), markName(name(9))}, want...) {           // marks of deleted backups
		must(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
	}
	another, err := encryption.NewBlocks("another horse")
	must(t, err)
	for _, c := range []struct {
		second, named int64
		keep          int
		blocks        *encryption.Blocks
	}{{2, 2, 0, locked}, {2, 3, 2, another}, {4, 4, 2, locked}, {4, 4, 2, locked}, {4, 5, 0, another}, {6, 6, 2, locked},
		{7, 7, keepUndamaged, locked}, {8, 8, keepUndamaged, locked}} {
		src := volumebackup.Source{Dir: t.TempDir(), Blocks: c.blocks, About: volumebackup.About{Cluster: "c1", Volume: "db", UID: 17, Created: time.Unix(c.second, 0)}}
		file, err := s.Create(t.Context(), source{Source: src}, Destination{Directory: dir, Keep: c.keep}, func(int64) error { return nil })
		if err != nil || filepath.Base(file) != name(c.named) {
			t.Fatalf("got %s, %v; want %s", file, err, name(c.named))
		}
	}
	want = append(want, name(2), name(4), markName(name(4)), name(5), name(6), markName(name(6)), name(8), markName(name(8)))
	slices.Sort(want)
	left, err := fs.Glob(os.DirFS(dir), "*")
	if err != nil || !slices.Equal(left, want) {
		t.Errorf("left: %q, %v\nwant: %q", left, err, want)
	}
}

// TestUnrestorableBackup: a backup with the right checksums that the reader refuses is not kept, and the next attempt starts over.
func TestUnrestorableBackup(t *testing.T) {
	s, _ := node(t, "n1")
	src, err := s.Source(t.Context(), "db-17", "s1", locked)
	must(t, err)
	var bad bytes.Buffer
	_, err = src.WriteFrom(t.Context(), &bad, func(to volumebackup.Sink) error { return to.End(volumebackup.Entry{Size: -1}) })
	must(t, errors.Join(err, os.MkdirAll(s.ownDir(), 0o700)))
	must(t, os.WriteFile(filepath.Join(s.ownDir(), volumebackup.PartialName("c1", "db-17")), bad.Bytes(), 0o600))
	w := wish()
	w.Node = "n1"
	if _, err := last(t, s, w); err == nil || !strings.Contains(err.Error(), "could not be restored") {
		t.Fatalf("got %v", err)
	}
	if left, _ := os.ReadDir(s.ownDir()); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	file, err := last(t, s, w)
	must(t, err)
	verified(t, file)
}

// TestSecretWithNewline: a Secret that was made from a file gives the passphrase of that file.
func TestSecretWithNewline(t *testing.T) {
	p := &Scheduler{OpenSecret: func(host.Source) (map[string][]byte, error) {
		return map[string][]byte{"": []byte("some words\n")}, nil
	}}
	if got, err := p.passphrase(host.BackupJob{}); got != "some words" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestCostOfFailures: only an attempt that neither pauses tasks nor writes may be repeated every minute.
func TestCostOfFailures(t *testing.T) {
	s, _ := node(t, "n1")
	reachable := false
	s.Send = func(_ context.Context, _ string, _ host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
		if !reachable {
			return "", errors.New("no route")
		}
		r, err := from(0)
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		return "", errors.Join(err, host.ErrNoSpace)
	}
	p := &Scheduler{Store: *s, OpenSecret: func(host.Source) (map[string][]byte, error) {
		return map[string][]byte{"": []byte("some words")}, nil
	}}
	attempt := func(what string, to v1.VolumeBackup, unavailable bool) {
		t.Helper()
		got := p.ReconcileBackups(t.Context(), []host.BackupJob{{VolumeBackup: to, Data: "db-17", Due: true}})[0]
		if got.Problem == "" || got.File != "" || got.Unavailable != unavailable {
			t.Errorf("%s: state = %+v, want a problem with Unavailable = %t", what, got, unavailable)
		}
	}
	attempt("a missing directory", v1.VolumeBackup{Directory: "/missing"}, true)
	attempt("a new snapshot", v1.VolumeBackup{Node: "n2"}, false)
	attempt("the same snapshot", v1.VolumeBackup{Node: "n2"}, true)
	reachable = true
	attempt("a full disk", v1.VolumeBackup{Node: "n2"}, false)
	if made := s.Snapshots.(*only).made; made != 1 || p.Failures() != 4 {
		t.Errorf("%d snapshots and %d failures, want 1 and 4", made, p.Failures())
	}
}

// dropping has snapshots that are two days old, and records which are removed.
type dropping struct {
	host.Snapshots
	names, gone []string
	err         error
}

func (d *dropping) ListSnapshots(context.Context, string) (all []host.Snapshot, _ error) {
	for _, name := range d.names {
		all = append(all, host.Snapshot{Name: name, Made: time.Now().Add(-2 * resumeWithin)})
	}
	return all, nil
}

func (d *dropping) RemoveSnapshot(_ context.Context, _, name string) error {
	d.gone = append(d.gone, name)
	return d.err
}

// TestDropOld: only snapshots that were created for backups and have no readers are removed. One that is already gone does not fail the backup.
func TestDropOld(t *testing.T) {
	d := &dropping{names: []string{"backup-20260102-030405.678", "backup-before-upgrade", "backup-20260102", "mine", "backup-20260103-030405.678"}, err: host.ErrNotFound}
	s := &Store{DataDir: t.TempDir(), Snapshots: d}
	reads := volumes.SnapshotPath(s.DataDir, "db-17", d.names[4])
	must(t, os.MkdirAll(reads, 0o700))
	long := time.Now().Add(-2 * resumeWithin)
	end := holdSnapshot(reads)
	must(t, os.Chtimes(filepath.Dir(reads), long, long))
	must(t, s.removeStaleSnapshots(t.Context(), "db-17"))
	end()
	must(t, s.removeStaleSnapshots(t.Context(), "db-17"))
	if want := []string{d.names[0], d.names[0]}; !slices.Equal(d.gone, want) {
		t.Errorf("removed %v, want %v", d.gone, want)
	}
}

// TestTidy: after a restart the disk alone shows what may still be continued.
func TestTidy(t *testing.T) {
	d := &dropping{names: []string{"backup-20260102-030405.678", "backup-20260103-030405.678", "mine"}}
	s := &Store{DataDir: t.TempDir(), Snapshots: d}
	long := time.Now().Add(-2 * resumeWithin)
	aged := func(dir string, at time.Time) string {
		must(t, errors.Join(os.MkdirAll(dir, 0o700), os.Chtimes(dir, at, at)))
		return dir
	}
	for _, data := range []string{"db-17", "planned-18"} {
		for i, at := range []time.Time{long, time.Now(), long} {
			aged(filepath.Dir(volumes.SnapshotPath(s.DataDir, data, d.names[i])), at)
		}
	}
	old, young := aged(filepath.Join(s.DataDir, volumes.Folder, ".restore-a-1"), long), aged(filepath.Join(s.DataDir, volumes.Folder, ".restore-b-2"), time.Now())
	must(t, os.WriteFile(filepath.Join(young, unfinished.CheckpointsFile), nil, 0o600))
	must(t, s.CleanUp(t.Context(), func(data string) bool { return data == "planned-18" }))
	if !slices.Equal(d.gone, d.names[:1]) {
		t.Errorf("removed snapshots %v", d.gone)
	}
	if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a restore that nobody went on with is still there: %v", err)
	}
	if _, err := os.Stat(young); err != nil {
		t.Errorf("a restore that may go on: %v", err)
	}
}
