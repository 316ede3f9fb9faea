package membership

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// TestWaysOut: what a manager without others is told to do about a store that is lost works, and what would not is refused.
func TestWaysOut(t *testing.T) {
	dir := t.TempDir()
	id := Identity{Name: "n", Cluster: "c"}
	r := Recovery{DataDir: dir}
	config := etcd.Config{DataDir: r.EtcdDir(), Name: id.Name, Kinds: v1.Kinds, Log: logr.Discard()}
	begin := func(objects ...meta.Object) {
		t.Helper()
		q, err := etcd.Start(t.Context(), config)
		for _, o := range objects {
			if err == nil {
				_, err = q.Store().Commit(t.Context(), store.CreateOp(o))
			}
		}
		if err == nil {
			err = q.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID, cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork = id.Cluster, "10.0.0.0/16", "10.1.0.0/16"
	cluster.SetDefaults()
	cluster.Metadata.Generation = 1
	begin(cluster)
	if err := id.Save(dir); err != nil {
		t.Fatal(err)
	}

	empty := func(files string) {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(r.EtcdDir(), "member", files))
		if err != nil || len(found) == 0 {
			t.Fatal(found, err)
		}
		for _, f := range found {
			if err := os.Truncate(f, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	empty("wal/*.wal")
	if says := recoveryHint(t.Context(), config, id); !strings.HasPrefix(says, "warren recover --alone") {
		t.Errorf("without its log: %s", says)
	}
	if err := r.recoverAlone(t.Context()); err != nil {
		t.Errorf("without its log: %v", err)
	}
	id, err := ReadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Check(t.Context()); err != nil {
		t.Errorf("recovered: %v", err)
	}

	empty("snap/db")
	if says := recoveryHint(t.Context(), config, id); !strings.HasPrefix(says, "warren recover --from BACKUP --force") || !strings.Contains(says, "warren reset") {
		t.Errorf("without its database: %s", says)
	}
	if err := r.recoverAlone(t.Context()); err == nil || !strings.Contains(err.Error(), "warren recover --from BACKUP --force") {
		t.Errorf("without its database: %v", err)
	}

	if err := os.RemoveAll(r.EtcdDir()); err != nil {
		t.Fatal(err)
	}
	begin() // as a start does that finds none
	if err := r.recoverAlone(t.Context()); err == nil || !strings.Contains(err.Error(), "belongs to no cluster; try: warren recover --from BACKUP --force") {
		t.Errorf("an empty store is taken: %v", err)
	}
}

func touch(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// A recovered store begins beyond everything that any store of the cluster can have had.
func TestEpoch(t *testing.T) {
	made, year := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC), 365*24*time.Hour
	first := NewEpoch(5000, made, made.Add(time.Hour))
	for name, e := range map[string]int64{
		"the same backup again, later":    NewEpoch(5000, made, made.Add(time.Hour+time.Minute)),
		"a directory recovered before":    NewEpoch(first, made, made.Add(time.Hour)),
		"a clock that is wrong":           NewEpoch(first+90, made, time.Unix(3600, 0)),
		"a backup of what was recovered":  NewEpoch(first+1_000_000, made.Add(year), made.Add(year)),
		"the newest with the clock of it": NewEpoch(first+100, made.Add(time.Hour), time.Unix(0, 0)),
	} {
		if e <= first || e >= 1<<53 {
			t.Errorf("%s: %d after %d", name, e, first)
		}
	}
	if e := NewEpoch(5000, made, time.Unix(3600, 0)); e < made.Unix()*maxCommitRate {
		t.Errorf("a wrong clock: %d", e)
	}
}

func TestRecoverySparesWhatIsThere(t *testing.T) {
	data, run := t.TempDir(), t.TempDir()
	r := Recovery{DataDir: data, RunDir: run, From: "x"}
	touch(t, data, LockFile)
	touch(t, data, "volumes/db-7/volume.json") // a disk that outlived its machine
	if err := r.CheckEmpty(); err != nil {
		t.Error(err)
	}
	touch(t, run, "tasks/web-1-1")
	if err := r.CheckEmpty(); err == nil || !strings.Contains(err.Error(), "tasks are running under") {
		t.Error(err)
	}
	touch(t, data, "etcd/member/x")
	if err := r.CheckEmpty(); err == nil || !strings.Contains(err.Error(), "is not empty: it has etcd") {
		t.Error(err)
	}
	r.Force = true
	if err := r.CheckEmpty(); err != nil {
		t.Error(err)
	}
	r.DataDir = filepath.Join(data, "none")
	if r.Force = false; r.CheckEmpty() == nil { // the tasks are still there
		t.Error("tasks of another directory")
	}
}

// TestNobodyWritesAfterARecovery: who wrote alone when a backup was made may not any more. What only that held back is gone.
func TestNobodyWritesAfterARecovery(t *testing.T) {
	db, going, other := meta.New[v1.Task]("db"), meta.New[v1.Task]("going"), meta.New[v1.Task]("other")
	db.Metadata.Finalizers, going.Metadata.Finalizers, other.Metadata.Finalizers = []string{"agent/tasks", v1.WriterFinalizer}, []string{v1.WriterFinalizer}, []string{"agent/tasks"}
	going.Metadata.Deleted = time.Now()
	db.Spec.Mounts = []v1.Mount{{Volume: "nas", Share: &v1.Share{Lease: meta.Duration(time.Minute)}}}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.SetDefaults()
	was := []meta.Object{cluster, db, going, other}
	all := asRecovered(was, time.Now())
	if len(all) != 3 || !slices.Equal(all[1].Meta().Finalizers, []string{"agent/tasks"}) || all[2] != meta.Object(other) || !v1.MayWrite(db) {
		t.Errorf("%v", all)
	}
	if got := longestLease(was); got != meta.Duration(time.Minute) {
		t.Errorf("leases are over after %s", time.Duration(got))
	}
	if got := longestLease(was[:1]); got != meta.Duration(v1.DefaultDownAfter) {
		t.Errorf("without such a task they are over after %s", time.Duration(got))
	}
}

// A store goes as a whole, also where an earlier removal was cut short.
func TestDiscard(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	for _, d := range []string{dir, dir + discarded} {
		if err := os.MkdirAll(filepath.Join(d, "member", "wal"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second finds nothing
		if err := discard(dir); err != nil {
			t.Fatal(err)
		}
		for _, d := range []string{dir, dir + discarded} {
			if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s is left: %v", d, err)
			}
		}
	}
}

// After a recovery, no node counts as ready until it is heard.
func TestNodesAreNotReadyAfterRecovery(t *testing.T) {
	a, b := meta.New[v1.Node]("a"), meta.New[v1.Node]("b")
	a.Status.State, b.Status.State = v1.NodeReady, v1.NodeDown
	all := asRecovered([]meta.Object{a, b}, time.Now())
	a, b = all[0].(*v1.Node), all[1].(*v1.Node)
	if reason := a.Status.Conditions.Find(v1.ConditionReady).Reason; a.Status.State != v1.NodeSuspect || reason != v1.ReasonRecovered || b.Status.State != v1.NodeDown {
		t.Errorf("%s by %s, and %s", a.Status.State, reason, b.Status.State)
	}
}

func TestRecoveryNamesWhoHasAccess(t *testing.T) {
	dora, open, used := meta.New[v1.User]("dora"), meta.New[v1.Token]("open"), meta.New[v1.Token]("used")
	dora.Spec.Role = v1.RoleAdmin
	open.Spec = v1.TokenSpec{Role: v1.RoleViewer, Uses: 1}
	used.Spec, used.Status.Used = open.Spec, 1
	if got := accessWarning([]meta.Object{dora, open, used}); !strings.Contains(got, ": user/dora (admin), token/open (viewer)\n") {
		t.Errorf("got %q, want dora and the open token", got)
	}
	if got := accessWarning([]meta.Object{used}); got != "" {
		t.Errorf("got %q, want no warning", got)
	}
}

func TestRecoveryUndoesNoLogout(t *testing.T) {
	u := meta.New[v1.User]("anna")
	u.Status = v1.UserStatus{Identity: "laptop", Sessions: &v1.UserSessions{Items: []v1.UserSession{{Key: "phone"}, {Key: "laptop"}}}}
	if got := withoutBrowsers([]meta.Object{u})[0].(*v1.User).Status.Sessions.List(); len(got) != 1 || got[0].Key != "laptop" {
		t.Errorf("sessions = %v, want only that of the laptop", got)
	}
}

func TestRecoveryNamesTheOtherNodes(t *testing.T) {
	self, other := meta.New[v1.Node]("m"), meta.New[v1.Node]("w")
	if got := nodesWarning([]meta.Object{self, other}, "m"); !strings.Contains(got, "after the backup: w\n") {
		t.Errorf("got %q, want only w", got)
	}
	if got := nodesWarning([]meta.Object{self}, "m"); got != "" {
		t.Errorf("got %q, want no warning", got)
	}
}

func TestWithoutBackupStatus(t *testing.T) {
	cluster, target := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.BackupTarget]("offsite")
	target.Status.Restorable = 1
	all := withoutBackupStatus([]meta.Object{cluster, target, meta.New[v1.BackupSeries]("offsite-db")}, 7)
	if len(all) != 2 || all[0].(*v1.Cluster).Status.Epoch != 7 || all[1].(*v1.BackupTarget).Status.Restorable != 0 {
		t.Errorf("recovered %+v, want the new epoch and no reports", all)
	}
	if epoch := withoutBackupStatus(all, 0)[0].(*v1.Cluster).Status.Epoch; epoch != 7 {
		t.Errorf("epoch after a takeover = %d, want 7", epoch)
	}
}
