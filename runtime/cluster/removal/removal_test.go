package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func node(name, key string) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.Identity = key
	return n
}

func remove(name string) store.Op {
	return store.Op{Verb: store.Delete, Key: nodeKey(name), Guard: store.Any}
}

func guard(s store.Store) Store {
	return Store{Store: s, HasRegistered: func(node string) bool { return node == "self" },
		CheckRemove: func(context.Context, []string) error { return nil }}
}

func newCluster(nodes ...meta.Object) *memstore.Store {
	return memstore.New(append(nodes, meta.New[v1.Authority](v1.AuthorityName))...)
}

func mustCommit(t *testing.T, s store.Store, ops ...store.Op) {
	t.Helper()
	if _, err := s.Commit(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
}

func mustRead(t *testing.T, s store.Store) Record {
	t.Helper()
	r, err := Read(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestNoNodeUndoesARemoval(t *testing.T) {
	for what, tc := range map[string]struct {
		node    *v1.Node
		allowed bool
	}{
		"the agent of a removed manager":    {node("a", ""), false},
		"that of one that had no key":       {node("first", ""), false},
		"that of one without a record":      {node("self", ""), false},
		"a join with the removed key":       {node("a", "key-a"), false},
		"the same under another name":       {node("b", "key-a"), false},
		"a new machine with the name":       {node("a", "new"), true},
		"a manager that was never removed":  {node("b", ""), true},
		"a new machine after a keyless one": {node("first", "new"), true},
	} {
		mem := newCluster(node("a", "key-a"), node("first", ""))
		mustCommit(t, guard(mem), remove("a"), remove("first"))
		_, err := guard(mem).Commit(t.Context(), store.CreateOp(tc.node))
		if tc.allowed && err != nil || !tc.allowed && !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// hooked is a store whose commits go through a function first.
type hooked struct {
	store.Store
	before func(ops []store.Op) error
}

func (h hooked) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if err := h.before(ops); err != nil {
		return 0, err
	}
	return h.Store.Commit(ctx, ops...)
}

func TestRemovalBetweenCheckAndCommit(t *testing.T) {
	mem, isRemoved := newCluster(node("a", "key-a")), false
	s := guard(hooked{mem, func([]store.Op) error {
		if !isRemoved {
			isRemoved = true
			mustCommit(t, guard(mem), remove("a"))
		}
		return nil
	}})
	if _, err := s.Commit(t.Context(), store.CreateOp(node("a", ""))); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestRefusedRemovalLeavesNoRecord(t *testing.T) {
	mem := newCluster(node("a", "key-a"))
	s := guard(mem)
	outdated := store.Op{Verb: store.Delete, Key: nodeKey("a"), Guard: 1 << 40}
	if _, err := s.Commit(t.Context(), outdated); !errors.Is(err, store.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
	s.CheckRemove = func(context.Context, []string) error { return store.ErrForbidden }
	if _, err := s.Commit(t.Context(), remove("a")); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("got %v, want a refusal", err)
	}
	if r := mustRead(t, mem); len(r) > 0 {
		t.Errorf("the record is %v", r)
	}
}

func TestFullStoreStillRemoves(t *testing.T) {
	mem := newCluster(node("a", "key-a"))
	mustCommit(t, guard(hooked{mem, func(ops []store.Op) error {
		if slices.ContainsFunc(ops, func(op store.Op) bool { return op.Verb == store.Put }) {
			return store.ErrNoSpace
		}
		return nil
	}}), remove("a"))
	if _, err := mem.Get(t.Context(), nodeKey("a")); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("the node is still there: %v", err)
	}
}

func TestRecordIsBounded(t *testing.T) {
	var r Record
	key := func(i int) string { return fmt.Sprintf("%064d", i) }
	for i := range maxEntries + 1 {
		r = r.with(node(fmt.Sprintf("%0*d", meta.MaxName, i), key(i)))
	}
	a := r.storedIn(meta.New[v1.Authority](v1.AuthorityName))
	if size := len(a.Metadata.Annotations[annotation]); size > 64<<10 {
		t.Errorf("the record has %d bytes", size)
	}
	if r = RecordOf(a); r.HasKey(key(0)) || !r.HasKey(key(1)) || !r.HasKey(key(maxEntries)) {
		t.Error("want only the oldest key to be forgotten")
	}
}

func TestRecoveryUnderARemovedName(t *testing.T) {
	mem := newCluster(node("a", "key-a"), node("b", "key-b"))
	mustCommit(t, guard(mem), remove("a"), remove("b"))
	mustCommit(t, guard(mem), store.CreateOp(node("b", "new")))
	objects, _, err := mem.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]Record{"a": {{"b", "key-b"}}, "b": {{"a", "key-a"}, {"b", "key-b"}}} {
		if got := mustRead(t, memstore.New(Recovered(objects, name)...)); !slices.Equal(got, want) {
			t.Errorf("recovered as %s: the record is %v, want %v", name, got, want)
		}
	}
}

func TestCheckPeer(t *testing.T) {
	manager := newCluster(node("gone", "key-gone"), node("again", "old"), node("ghost", "key-ghost"), node("first", ""))
	mustCommit(t, guard(manager), remove("gone"), remove("again"), remove("ghost"))
	mustCommit(t, manager, store.CreateOp(node("again", "new")), store.CreateOp(node("ghost", "")))
	worker := memstore.New()
	for _, name := range []string{"again", "first"} {
		o, err := manager.Get(t.Context(), nodeKey(name))
		if err != nil {
			t.Fatal(err)
		}
		mustCommit(t, worker, store.CreateOp(kinds.Shared(o)))
	}
	for peer, want := range map[entry]bool{
		{"gone", "key-gone"}: false, {"again", "old"}: false, {"again", "new"}: true, {"ghost", "key-ghost"}: false,
		{"first", "any"}: true,
	} {
		for role, s := range map[string]store.Store{"manager": manager, "worker": worker} {
			if err := CheckPeer(t.Context(), s, peer.name, peer.key); (err == nil) != want {
				t.Errorf("%v at a %s: %v", peer, role, err)
			}
		}
	}
}
