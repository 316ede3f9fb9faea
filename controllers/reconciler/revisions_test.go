package reconciler

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/store"
)

func TestRevisionsOfDeletedNamesakeGoFirst(t *testing.T) {
	svc := meta.New[v1.Service]("web")
	svc.SetDefaults()
	svc.Metadata.UID = 3
	orphan := own(meta.New[v1.Revision](v1.RevisionName("web", v1.TemplateHash(svc))), svc)
	svc.Metadata.UID = 9

	var c Controller
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{svc, orphan}, 10), new(c.Contract()), controltest.Start)
	result, err := c.Reconcile(t.Context(), tx, "web")
	if err != nil || result.After == 0 {
		t.Fatalf("Reconcile = %+v, %v; want another run", result, err)
	}
	ops, err := tx.Ops()
	if err != nil || len(ops) != 1 {
		t.Fatalf("operations = %+v, %v; want one", ops, err)
	}
	if op := ops[0]; op.Verb != store.Delete || op.Key != orphan.Key() {
		t.Errorf("operation = %+v, want the deletion of %s", op, orphan.Key())
	}
}
