package backups

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/store/memstore"
)

// replacedSite is a lostSite whose manager n1 has the data directory old.
type replacedSite struct {
	lostSite
	old      string
	progress *strings.Builder
}

func newReplacedSite(t *testing.T) replacedSite {
	s := replacedSite{lostSite{T: t}, t.TempDir(), new(strings.Builder)}
	s.Recovery = membership.Recovery{DataDir: t.TempDir(), RunDir: t.TempDir(), From: t.TempDir(), Passphrases: []string{"correct horse"},
		Force: true, Progress: s.progress}
	s.Succeed, s.Credentials = true, target.Credentials{}
	s.must(membership.Identity{Name: "n1", Cluster: "X"}.Save(s.old))
	s.must(pki.CheckAuthority(filepath.Join(s.old, "keys")))
	return s
}

// backUp saves a state with the keys of the old machine. With fenced, the epoch is that of a successor.
func (s replacedSite) backUp(epoch int64, fenced bool, objects ...meta.Object) {
	state := backup.Backup{Header: backup.Header{Format: backup.Format, Created: time.Now(), Cluster: "X", Node: "n1", Revision: 9}}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "X"
	for _, o := range append(objects, cluster) {
		text, err := json.Marshal(meta.WithRevision(o, 7, 7))
		s.must(err)
		state.Objects = append(state.Objects, store.RawObject{JSON: text})
	}
	for _, name := range []string{"ca.crt", "ca.key", "ca.sealed"} {
		if data, err := os.ReadFile(filepath.Join(s.old, "keys", name)); err == nil {
			state.Files = append(state.Files, backup.File{Name: name, Data: data})
		}
	}
	key, err := repository.DeriveKey(s.Passphrases[0], "X")
	s.must(err)
	key = key.For(repository.State, restore.StateName)
	to, err := target.Open(target.Location{Kind: target.Directory, Path: s.From}, target.Options{})
	s.must(err)
	defer to.Close()
	_, err = repository.NewWriter(key, s.TempDir()).Backup(s.Context(), to, repository.About{Epoch: strconv.FormatInt(epoch, 10)},
		repository.Streams(repository.Stream{Name: restore.StateFile, Write: state.Write}))
	s.must(err)
	if fenced {
		s.must(key.Series().PutFence(s.Context(), to, epoch, []byte("{}")))
	}
}

func (s replacedSite) identity(dir string) membership.Identity {
	id, err := membership.ReadIdentity(dir)
	s.must(err)
	return id
}

// member returns the manager in a data directory, with its store open, and why it has asked for a restart.
func (s replacedSite) member(dir string) (*membership.Member, *error) {
	restart := new(error)
	m := &membership.Member{Env: membership.Env{Self: &membership.Self{DataDir: dir}, Log: logr.Discard(), Restart: func(err error) { *restart = err }}}
	s.must(m.Load(""))
	server, err := etcd.Start(s.Context(), membership.EtcdConfig(membership.Recovery{DataDir: dir}.EtcdDir(), m.Name))
	s.must(err)
	s.Cleanup(func() { _ = server.Close() })
	m.Etcd.Store(server)
	return m, restart
}

func TestSuccessorTakesOverSettings(t *testing.T) {
	s := newReplacedSite(t)
	n, task := meta.New[v1.Node]("n1"), meta.New[v1.Task]("till-1-1")
	own := nodesettings.Values(v1.NodeSettings{HostPaths: []string{"/srv"}, HTTPProxy: "http://proxy.test"}, nodesettings.Machine)
	n.Status.Address, n.Status.Settings.Values = "127.0.0.1:7071", slices.Concat(own,
		nodesettings.Values(v1.NodeSettings{HTTPSProxy: "http://***@proxy.test", RegistryCAs: []string{"/ca.pem"}}, nodesettings.Machine),
		nodesettings.Values(v1.NodeSettings{PullParallel: 2}, "cluster"))
	task.Spec.Service, task.Spec.Slot, task.Spec.Node, task.Spec.Image = "till", 1, "n1", "till"
	task.Spec.Mounts = []v1.Mount{{Path: "/data", HostPath: "/srv/till"}}
	s.backUp(0, false, n, task, meta.New[v1.Set](kioskSet))
	if membership.IsRecovered(s.DataDir) {
		t.Error("a blank machine is recovered")
	}
	s.must(s.recover())
	if got, err := membership.ReadInherited(s.DataDir); err != nil || !slices.Equal(got.Values, own) || !membership.IsRecovered(s.DataDir) {
		t.Errorf("inherited settings = %v, %v, want %v", got, err, own)
	}
	for _, want := range []string{"setting https-proxy=", "setting registry-ca=", "kiosk directory", "is recovered"} {
		if !strings.Contains(s.progress.String(), want) {
			t.Errorf("the progress lacks %q:\n%s", want, s.progress)
		}
	}
	if got := s.identity(s.DataDir).Listen + " " + listenLike("192.0.2.7:7070") + listenLike(""); got != "127.0.0.1:7071 :7070" {
		t.Errorf("listen = %q", got)
	}
	m, _ := s.member(s.DataDir)
	o, err := m.Etcd.Load().Store().Get(t.Context(), task.Key())
	s.must(err)
	if got := o.(*v1.Task).Spec.HostData; !slices.Equal(got, []string{"/srv/till"}) {
		t.Errorf("the task expects data at %q", got)
	}
}

func TestOnlyThePredecessorStandsDown(t *testing.T) {
	s := newReplacedSite(t)
	s.backUp(0, false)
	s.must(s.recover())
	notice := *s.identity(s.DataDir).Succession
	successor, successorRestart := s.member(s.DataDir)
	successor.StandDown(t.Context(), notice) // a replay
	old, restart := s.member(s.old)
	if now, before := successor.SuccessorEpoch(), old.SuccessorEpoch(); now != notice.Epoch || before != 0 {
		t.Errorf("workers are told the epochs %d and %d, want %d and 0", now, before, notice.Epoch)
	}
	for _, change := range []func(*pki.SuccessionNotice){
		func(n *pki.SuccessionNotice) { n.Epoch++ },
		func(n *pki.SuccessionNotice) { n.Signature = nil },
		func(n *pki.SuccessionNotice) {
			n.Node = "n2"
			n.Signature, _ = pki.SignDigest(old.KeysDir(), n.Digest())
		},
		func(n *pki.SuccessionNotice) {
			n.Cluster = "Y"
			n.Signature, _ = pki.SignDigest(old.KeysDir(), n.Digest())
		},
		func(n *pki.SuccessionNotice) { n.Signature, _ = pki.SignDigest(t.TempDir(), n.Digest()) },
	} {
		other := notice
		change(&other)
		if old.StandDown(t.Context(), other); *restart != nil || *successorRestart != nil {
			t.Fatalf("a manager stands down for %+v", other)
		}
	}
	old.StandDown(t.Context(), notice)
	if id := s.identity(s.old); !errors.Is(*restart, membership.ErrRestart) || !id.IsReplaced() {
		t.Fatalf("restart = %v, and the identity is %+v", *restart, id)
	}

	ctx, stopped := context.WithCancel(t.Context())
	var health error
	next := &membership.Member{Env: membership.Env{Self: &membership.Self{DataDir: s.old}, Log: logr.Discard(), API: store.NewDeferred(""),
		SetHealth: func(_ string, err error) { health = err }}}
	next.StopEverything = func(context.Context) error {
		stopped()
		return nil
	}
	s.must(next.Load(""))
	if _, err := next.Open(ctx); !errors.Is(err, context.Canceled) || health == nil || next.Etcd.Load() != nil {
		t.Errorf("the next start: %v, with the health %v", err, health)
	}
}

func TestSecondSuccessorFollowsTheFirst(t *testing.T) {
	const fastClock = 1 << 50
	s := newReplacedSite(t)
	s.backUp(0, false)
	s.backUp(fastClock, true)
	s.must(s.recover())
	s.Site = "X@0"
	s.DataDir = t.TempDir()
	s.must(s.recover())
	if n := s.identity(s.DataDir).Succession; !n.Supersedes(fastClock) {
		t.Errorf("the notice %+v spares the first successor", n)
	}
	s.Site = ""
	s.backUp(fastClock+1, false) // a rehearsal
	if err := s.recover(); err == nil || !strings.Contains(err.Error(), "choose one") {
		t.Errorf("recover = %v, want a choice", err)
	}
}

func TestSuccessorOfALockedSite(t *testing.T) {
	s := newReplacedSite(t)
	keys, cluster, key := filepath.Join(s.old, "keys"), memstore.New(meta.New[v1.Cluster](v1.ClusterName)), encryption.NewUnlockKey()
	s.must(pki.SyncAuthority(t.Context(), keys, cluster, new(encryption.Keyring)))
	s.must(pki.SetNextUnlockKey(keys, key))
	s.must(pki.SetLock(t.Context(), keys, cluster, pki.LockSettings{Autolock: true, UnlockKey: key}))
	s.must(pki.SyncAuthority(t.Context(), keys, cluster, new(encryption.Keyring)))
	authority, err := cluster.Get(t.Context(), meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName})
	s.must(err)
	s.backUp(0, false, authority)
	for _, s.UnlockKey = range []string{"", encryption.NewUnlockKey()} {
		if err := s.recover(); err == nil || !strings.Contains(err.Error(), "unlock key") || membership.CheckNode(s.DataDir) == nil {
			t.Errorf("recover = %v, want it to ask for the unlock key", err)
		}
	}
	s.UnlockKey = key
	s.must(s.recover())
	rebooted := filepath.Join(t.TempDir(), "keys") // this process knows no key for it
	s.must(os.Rename(s.KeysDir(), rebooted))
	if _, err := pki.OpenServerTLS(rebooted, "n1"); err != nil || pki.CheckAuthority(rebooted) == nil {
		t.Errorf("after a restart the successor has to be locked, with a certificate for its link: %v", err)
	}
}
