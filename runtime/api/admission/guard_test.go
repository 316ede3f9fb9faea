package admission

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func aNode(name, version string, role v1.Role) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.Version, n.Status.Role = version, role
	return n
}

// withNewField returns an object with a field that the last release lacks.
func withNewField(name string) *v1.BackupTarget {
	o := meta.New[v1.BackupTarget](name)
	o.Spec.ExcludeHostData = []string{"cache"}
	return o
}

// TestNewFieldsWaitForAllManagers: a manager of the last release would silently drop new fields as soon as it leads.
func TestNewFieldsWaitForAllManagers(t *testing.T) {
	plain, newer, there := meta.New[v1.BackupTarget]("plain"), withNewField("newer"), withNewField("there")
	mem := memstore.New(aNode("m1", meta.Release, v1.RoleManager), aNode("m2", meta.LastRelease, v1.RoleManager),
		aNode("w1", meta.LastRelease, v1.RoleWorker), there)
	s := Guard{Store: mem, Node: "m1", IsManager: func(string) bool { return false },
		OpenSecrets: func(context.Context, meta.Object) error { return nil }}
	put := func(o meta.Object) error {
		_, err := s.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
		return err
	}
	if err := put(plain); err != nil {
		t.Error(err)
	}
	want := "manager m2 runs release " + meta.LastRelease + ", which does not know spec.excludeHostData; upgrade all managers first"
	if err := put(newer); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want: %s", err, want)
	}
	there.Metadata.Annotate("note", "changed")
	if err := put(there); err != nil {
		t.Errorf("of an object that had it before: %v", err)
	}
	change(t, mem, meta.Key{Kind: "Node", Name: "m2"}, func(n *v1.Node) { n.Status.Version = meta.Release + "+f186aae" })
	if err := put(newer); err != nil {
		t.Errorf("all managers are upgraded: %v", err)
	}
}

// TestNewManagerReports: a manager that has just joined says a moment later which release it runs.
func TestNewManagerReports(t *testing.T) { synctest.Test(t, newManagerReports) }

func newManagerReports(t *testing.T) {
	o := withNewField("nas")
	mem := memstore.New(aNode("m1", meta.Release+"+1", v1.RoleManager), aNode("m2", "", v1.RoleManager))
	done := make(chan error, 1)
	go func() { done <- CheckReleases(t.Context(), mem, "m1", o) }()
	synctest.Wait()
	if len(done) > 0 {
		t.Fatalf("before it has reported: %v", <-done)
	}
	change(t, mem, meta.Key{Kind: "Node", Name: "m2"}, func(n *v1.Node) { n.Status.Version = meta.Release + "+1" })
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestSilentManager: one that never reports its release holds nobody up for long, and is named.
func TestSilentManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := withNewField("nas")
		mem := memstore.New(aNode("m1", meta.Release+"+1", v1.RoleManager), aNode("m2", "", v1.RoleManager))
		if err := CheckReleases(t.Context(), mem, "m1", o); !errors.Is(err, store.ErrForbidden) || !strings.Contains(err.Error(), "warrenctl node rm m2") {
			t.Error(err)
		}
	})
}

// change writes an object that the test changed.
func change[R any, P meta.Ptr[R]](t *testing.T, s store.Store, key meta.Key, f func(P)) {
	t.Helper()
	o, err := s.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	n := o.Clone().(P)
	f(n)
	if _, err := s.Commit(t.Context(), store.UpdateOp(n)); err != nil {
		t.Fatal(err)
	}
}

func TestImageCopyStaysForAnEarlierImport(t *testing.T) {
	record, web := meta.New[v1.ImageCopy]("web"), meta.New[v1.Service]("web")
	record.Spec = v1.ImageCopySpec{Name: "docker.io/library/web:1", Digest: "sha256:2", Imported: true}
	web.Spec.Image = "web:1"
	for runs, want := range map[string]error{"sha256:1": store.ErrForbidden, "sha256:2": nil} {
		web.Status.Image.Digest = runs
		s := Guard{Store: memstore.New(record, web), OpenSecrets: func(context.Context, meta.Object) error { return nil }}
		if _, err := s.Commit(t.Context(), store.Op{Verb: store.Delete, Key: record.Key(), Guard: store.Any}); !errors.Is(err, want) {
			t.Errorf("the service runs %s: %v, want %v", runs, err, want)
		}
	}
}
