package etcd

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcdstore"
	"warren.io/warren/runtime/store/migrations"
)

const oldAnnotation = "warren.io/completed-before"

// oldTask returns a task in the shape of an earlier release.
func oldTask(name string) *v1.Task {
	task := meta.New[v1.Task](name)
	task.Metadata.Annotate(oldAnnotation, "trial/hash")
	return task
}

// hasOldShape looks at a task as etcd has it.
func hasOldShape(t *testing.T, q *Server, name string) bool {
	t.Helper()
	resp, err := q.client.Get(t.Context(), etcdstore.Root+"v1/Task/"+name)
	if err != nil || len(resp.Kvs) != 1 {
		t.Fatalf("task %s: %v, %v", name, resp, err)
	}
	return strings.Contains(string(resp.Kvs[0].Value), oldAnnotation)
}

func leadOnce(t *testing.T, q *Server) {
	t.Helper()
	terms, cancel, ended := reigns(t, q)
	<-terms
	cancel()
	<-ended
}

func setLeaderKey(t *testing.T, q *Server, value string) {
	t.Helper()
	if _, err := q.client.Put(t.Context(), leaderKey, value); err != nil {
		t.Fatal(err)
	}
}

func TestReadsAreMigrated(t *testing.T) {
	q := start(t, Config{})
	commit(t, q.Store(), store.CreateOp(oldTask("a")))
	if o, err := q.Store().Get(t.Context(), oldTask("a").Key()); err != nil || o.(*v1.Task).Spec.Tried == nil {
		t.Errorf("before the first leader: %+v, %v", o, err)
	}
	raw, _, err := store.ListRaw(t.Context(), q.Store())
	if err != nil || strings.Contains(string(raw[0].JSON), oldAnnotation) {
		t.Errorf("the raw list before the first leader: %s, %v", raw, err)
	}

	leadOnce(t, q)
	ing := meta.New[v1.Ingress]("shop") // as a manager of the last release writes it
	ing.Spec.Rules = []v1.IngressRule{{Service: "above:web"}}
	commit(t, q.Store(), store.CreateOp(ing))
	raw, _, err = store.ListRaw(t.Context(), q.Store(), v1.IngressKind.Name)
	if err != nil || !strings.Contains(string(raw[0].JSON), `"service":"web"`) {
		t.Errorf("the raw list of a migrated store: %s, %v", raw, err)
	}
}

func TestLeaderMigratesOnce(t *testing.T) {
	q := start(t, Config{})
	untouched := commit(t, q.Store(), store.CreateOp(service("web")))
	commit(t, q.Store(), store.CreateOp(oldTask("a")))
	leadOnce(t, q)
	if version, err := q.store.Version(t.Context()); version != migrations.Version || hasOldShape(t, q, "a") {
		t.Errorf("version = %q, %v; want a migrated store", version, err)
	}
	if o, err := q.Store().Get(t.Context(), service("web").Key()); err != nil || o.Meta().Revision != untouched {
		t.Errorf("an object in today's shape was written: %+v, %v", o, err)
	}

	commit(t, q.Store(), store.CreateOp(oldTask("b")))
	if leadOnce(t, q); !hasOldShape(t, q, "b") {
		t.Error("the next leader has migrated the store again")
	}
	setLeaderKey(t, q, `{"member":"n1","nonce":"of a release without versions"}`)
	if leadOnce(t, q); hasOldShape(t, q, "b") {
		t.Error("the store is not migrated after an earlier release has led")
	}
}

// The member ends after each commit of the migration, as in a power cut.
func TestInterruptedMigration(t *testing.T) {
	names, config := []string{"a", "b"}, Config{DataDir: t.TempDir()}
	q := start(t, config)
	for _, name := range names {
		commit(t, q.Store(), store.CreateOp(oldTask(name)))
	}
	config.OnCommit = func(store.Outcome) { q.StopWith(ErrClosed) }
	for range names {
		q.Close()
		q = start(t, config)
		if version, err := q.store.Version(t.Context()); version != "" || err != nil {
			t.Fatalf("version = %q, %v before the migration has ended", version, err)
		}
		if err := q.store.Migrate(t.Context(), ""); q.Err() == nil {
			t.Fatalf("the migration was not interrupted: %v", err)
		}
	}
	q.Close()
	if q = start(t, Config{DataDir: config.DataDir}); hasOldShape(t, q, "a") || hasOldShape(t, q, "b") {
		t.Error("the attempts have not continued each other")
	}
}

func TestMigrationKeepsConcurrentWrites(t *testing.T) {
	var afterCommit func()
	q := start(t, Config{OnCommit: func(store.Outcome) {
		if do := afterCommit; do != nil {
			afterCommit = nil
			do()
		}
	}})
	commit(t, q.Store(), store.CreateOp(oldTask("a")), store.CreateOp(oldTask("b")))
	reported := oldTask("b")
	reported.Status.Restarts = 7
	afterCommit = func() {
		commit(t, q.Store(), store.Op{Verb: store.Put, Key: reported.Key(), Object: reported, Guard: store.Any})
	}
	leadOnce(t, q)
	o, err := q.Store().Get(t.Context(), reported.Key())
	if err != nil || o.(*v1.Task).Status.Restarts != 7 || hasOldShape(t, q, "b") {
		t.Errorf("task = %+v, %v; want it migrated, with the report", o, err)
	}
}

func TestMigrationRemovesObjects(t *testing.T) {
	q, source, set := start(t, Config{}), meta.New[v1.GitSource]("a"), meta.New[v1.Set]("git.a")
	source.Metadata.Annotate("warren.io/applied-revision", "second")
	set.Status.Applied = v1.SetVersion{Number: 1, Name: "first"}
	commit(t, q.Store(), store.CreateOp(source), store.CreateOp(set))
	leadOnce(t, q)
	if _, err := q.Store().Get(t.Context(), set.Key()); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("the outdated set: %v, want it gone", err)
	}
}

func TestNewerStoreIsRefused(t *testing.T) {
	config := Config{DataDir: t.TempDir(), Kinds: v1.Kinds}
	q := start(t, config)
	setLeaderKey(t, q, `{"version":"`+meta.Release+`"}`) // of the next release, which can go back to this one
	leadOnce(t, q)

	setLeaderKey(t, q, `{"version":"9.1"}`)
	if err := q.Leadership.Lead(t.Context(), nil); !errors.Is(err, migrations.ErrNewer) {
		t.Errorf("lead: %v, want ErrNewer", err)
	}
	q.Close()
	if _, err := open(t, config); !errors.Is(err, migrations.ErrNewer) {
		t.Errorf("start: %v, want ErrNewer", err)
	}
	_, _, err := ReadOffline(t.Context(), config, filepath.Join(t.TempDir(), "scratch"))
	if !errors.Is(err, migrations.ErrNewer) {
		t.Errorf("read offline: %v, want ErrNewer", err)
	}
}
