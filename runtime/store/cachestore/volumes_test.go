package cachestore

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestReportOfFormerRoleIsDropped(t *testing.T) {
	db := meta.New[v1.Volume]("db")
	db.Status.Node, db.Status.Standby.Node = "n1", "n2"
	r := newRig(t, newManagers(db, task("a")))
	r.await("the objects come", func() bool { return r.here("a") != nil })
	get := func(s store.Store) *v1.Volume {
		o, err := s.Get(t.Context(), db.Key())
		if err != nil {
			t.Fatal(err)
		}
		return o.Clone().(*v1.Volume)
	}
	change := func(s store.Store, f func(*v1.VolumeStatus)) {
		v := get(s)
		f(&v.Status)
		if _, err := s.Commit(t.Context(), store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: v.Metadata.Revision}); err != nil {
			t.Fatal(err)
		}
	}
	r.cutNow()
	change(r.node, func(s *v1.VolumeStatus) { s.Standby.Writer.Behind = 7 })
	change(r.managers.Store, func(s *v1.VolumeStatus) { s.Node, s.Standby.Node = "n2", "n1" })
	r.heal()
	r.await("the node hears of the failover", func() bool { return get(r.node).Status.Node == "n2" })
	if behind := get(r.node).Status.Standby.Writer.Behind; behind != 0 {
		t.Errorf("behind = %d, want the report of the former primary gone", behind)
	}
}
