package pki

import (
	"errors"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

func TestInvitationCutsNothingUnasked(t *testing.T) {
	d, db := newDevices(t), meta.New[v1.Service]("shop-db")
	db.Metadata.Annotate(v1.AnnotationProject, "shop")
	_, err := d.store.Commit(t.Context(), store.CreateOp(db), store.CreateOp(meta.New[v1.Service]("till")))
	d.check(err)
	invite := func(want error) {
		t.Helper()
		_, _, ofUser := d.CreateTokenFor(t.Context(), v1.TokenSpec{Role: v1.RoleViewer, Project: "shop", User: "anna", Uses: 1}, time.Hour)
		_, _, ofProgram := d.CreateProgramToken(t.Context(), Author{}, "ci", v1.TokenSpec{Role: v1.RoleViewer, Project: "shop"}, 0)
		if !errors.Is(ofUser, want) || !errors.Is(ofProgram, want) {
			t.Errorf("got %v and %v, want %v", ofUser, ofProgram, want)
		}
	}
	invite(store.ErrForbidden)
	db = meta.CloneOf(db)
	db.Metadata.Annotate(projects.AnnotationConfines, "shop")
	_, err = d.store.Commit(t.Context(), store.Op{Verb: store.Put, Key: db.Key(), Object: db, Guard: store.Any})
	d.check(err)
	invite(nil)
}
