package cachestore

import (
	"context"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// A worker may go back after the managers have confirmed an upgrade, and have sent it what is new.
func TestJournalOfALaterRelease(t *testing.T) {
	r := &rig{T: t, managers: newManagers(), dir: t.TempDir()}
	web := task("web-1-1")
	saved, err := patchOf(web)
	if err != nil {
		t.Fatal(err)
	}
	saved["laterField"] = true
	records := map[meta.Key]*record{web.Key(): {Base: saved}, {Kind: "LaterKind", Name: "a"}: {Base: saved}}
	if _, err := openFile(onDisk(r.dir), owner).write(records, store.Revision(1), time.Now()); err != nil {
		t.Fatal(err)
	}
	all, _, err := Open(r.config()).List(t.Context())
	if err != nil || len(all) != 1 || all[0].Key() != web.Key() {
		t.Errorf("objects = %v, %v; want only %s", all, err, web.Key())
	}
}

func markedIngress() *v1.Ingress {
	ing := meta.New[v1.Ingress]("shop")
	ing.Spec.Rules = []v1.IngressRule{{Service: "above:web"}}
	return ing
}

func serviceOfRule(s store.Store) string {
	o, err := s.Get(context.Background(), markedIngress().Key())
	if err != nil {
		return ""
	}
	return o.(*v1.Ingress).Spec.Rules[0].Service
}

func TestJournalIsMigrated(t *testing.T) {
	r := &rig{T: t, managers: newManagers(), dir: t.TempDir()}
	saved, err := patchOf(markedIngress())
	if err != nil {
		t.Fatal(err)
	}
	records := map[meta.Key]*record{markedIngress().Key(): {Base: saved}}
	if _, err := openFile(onDisk(r.dir), owner).write(records, store.Revision(1), time.Now()); err != nil {
		t.Fatal(err)
	}
	if got := serviceOfRule(Open(r.config())); got != "web" {
		t.Errorf("the rule leads to %q, want web", got)
	}
}

func TestObjectsOfTheLastReleaseAreMigrated(t *testing.T) {
	r := newRig(t, newManagers(markedIngress()))
	r.await("the rule leads to web", func() bool { return serviceOfRule(r.node) == "web" })
	if theirs := serviceOfRule(r.managers.Store); theirs != "above:web" || r.node.Unreported() != 0 {
		t.Errorf("the managers have %q, and %d changes are pending; want no change", theirs, r.node.Unreported())
	}
}
