package backups

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// lostSite has a backup of the volumes a and b, whose file rows holds their name.
type lostSite struct {
	*testing.T
	SiteRecovery
}

func (s lostSite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func newLostSite(t *testing.T) lostSite {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	s := lostSite{T: t}
	s.Recovery = membership.Recovery{DataDir: t.TempDir(), RunDir: t.TempDir(), From: t.TempDir(), Passphrases: []string{"correct horse"}}
	s.LostNodes = []string{"n2"}
	key, err := repository.DeriveKey(s.Passphrases[0], "X")
	s.must(err)
	to, err := target.Open(target.Location{Kind: target.Directory, Path: s.From}, target.Options{})
	s.must(err)
	defer to.Close()
	save := func(kind repository.Kind, name string, uid int64, file repository.Stream) {
		w := repository.NewWriter(key.For(kind, name), t.TempDir())
		_, err := w.Backup(t.Context(), to, repository.About{Node: "n2", UID: uid}, repository.Streams(file))
		s.must(err)
	}
	state := backup.Backup{Header: backup.Header{Format: backup.Format, Created: time.Now(), Cluster: "X", Node: "n1", Revision: 9}}
	add := func(o meta.Object) {
		text, err := json.Marshal(meta.WithRevision(o, 7, 7))
		s.must(err)
		state.Objects = append(state.Objects, store.RawObject{JSON: text})
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "X"
	add(cluster)
	till := meta.New[v1.Service]("till")
	till.Spec.Mounts = []v1.Mount{{Path: "/data", HostPath: "/srv/till"}}
	add(till)
	for _, name := range []string{"a", "b"} {
		add(meta.New[v1.Volume](name))
		save(repository.Volume, name, 7, repository.Stream{Name: "rows", Write: func(w io.Writer) error {
			_, err := io.WriteString(w, name)
			return err
		}})
	}
	save(repository.State, restore.StateName, 0, repository.Stream{Name: restore.StateFile, Write: state.Write})
	return s
}

func (s lostSite) recover() error { return s.SiteRecovery.Run(s.Context()) }

func TestSiteRecoveryNamesLocalData(t *testing.T) {
	s := newLostSite(t)
	log, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	s.must(err)
	defer log.Close()
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = log
	s.must(s.recover())
	said, err := os.ReadFile(log.Name())
	s.must(err)
	if strings.Count(string(said), "/srv/till is in no backup") != 1 {
		t.Errorf("the recovery says %q, want one warning about /srv/till", said)
	}
}

// toggleDamage damages the data of a volume on the target, or repairs it.
func (s lostSite) toggleDamage(volume string) {
	packs, _ := filepath.Glob(s.From + "/*/*/volume." + volume + "/packs/*")
	for _, pack := range packs {
		data, err := os.ReadFile(pack)
		s.must(err)
		data[0] ^= 1
		s.must(os.WriteFile(pack, data, 0o600))
	}
}

// expectRows compares the rows in the volumes, followed by those in kept data.
func (s lostSite) expectRows(want string) {
	s.Helper()
	inUse, _ := filepath.Glob(s.DataDir + "/volumes/*/data/rows")
	kept, _ := filepath.Glob(s.DataDir + "/volumes/kept/*/data/rows")
	var all []string
	for _, file := range append(inUse, kept...) {
		data, err := os.ReadFile(file)
		s.must(err)
		all = append(all, string(data))
	}
	if got := strings.Join(all, " "); got != want {
		s.Errorf("rows = %q, want %q", got, want)
	}
}

func TestSiteRecoveryContinues(t *testing.T) {
	s := newLostSite(t)
	s.toggleDamage("b")
	if err := s.recover(); err == nil || !strings.Contains(err.Error(), "--skip volume/b") {
		t.Fatalf("with a damaged volume: %v, want a way out", err)
	}
	s.expectRows("")
	if membership.CheckNode(s.DataDir) == nil {
		t.Error("a failed transfer has made a node")
	}
	s.toggleDamage("b")
	s.toggleDamage("a") // which has arrived, and is not read again

	// A file in the place of the keys ends the recovery between the volumes and the store.
	keys := filepath.Join(s.DataDir, "keys")
	s.must(os.WriteFile(keys, nil, 0o600))
	s.Force = true
	if err := s.recover(); err == nil || membership.CheckNode(s.DataDir) != nil {
		t.Fatalf("recover = %v, want a failure that leaves a node without a store", err)
	}
	s.expectRows("a b")
	s.must(os.Remove(keys))
	s.Force = false
	s.must(s.recover())
	s.expectRows("a b")
	s.must(s.Check(t.Context()))
	if err := s.recover(); err == nil {
		t.Error("a finished recovery was repeated without --force")
	}
}

func TestSiteRecoveryKeepsDataInItsWay(t *testing.T) {
	s := newLostSite(t)
	s.must(os.MkdirAll(s.DataDir+"/volumes/a-7/data", 0o700))
	s.must(os.WriteFile(s.DataDir+"/volumes/a-7/data/rows", []byte("local"), 0o600))
	if err := s.recover(); !errors.Is(err, restore.ErrLoss) {
		t.Fatalf("recover = %v, want it to stop for the data on this machine", err)
	}
	s.expectRows("local")
	s.AcceptLoss = true
	s.must(s.recover())
	s.expectRows("a b local")
}

func TestSiteRecoveryChecksSpace(t *testing.T) {
	huge := restore.Part{Of: "volume/a", Backup: restore.Backup{ID: "1"}}
	huge.Backup.Bytes = 1 << 55
	err := staging.In(t.TempDir() + "/new").CheckSpace(&restore.Plan{Parts: []restore.Part{{Of: restore.State}, huge}})
	if !errors.Is(err, host.ErrNoSpace) || !strings.Contains(err.Error(), "--skip") {
		t.Errorf("CheckSpace = %v, want no space, and a way out", err)
	}
}
