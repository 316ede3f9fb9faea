package secrets

import (
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// A version is kept while a service, a task or a revision has it, and never with the ciphertext of its Secret.
func TestRevisionsAreKeptWhileUsed(t *testing.T) {
	version := func(generation int64) *v1.Secret {
		s := meta.New[v1.Secret]("db")
		s.Metadata.Generation, s.Spec.Content = generation, meta.Secret{Plain: []byte("value"), Sealed: "bound to the Secret"}
		return s
	}
	uses := func(version int64) []v1.Source { return []v1.Source{{Kind: "Secret", Name: "db", Version: version}} }
	web, task, revision := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1-1"), meta.New[v1.Revision]("web-1")
	web.Spec.Mounts, task.Spec.Sources, revision.Spec.Sources = []v1.Mount{{Secret: "db"}}, uses(1), uses(2)
	all := []meta.Object{web, task, revision, version(4), meta.New[v1.Config]("unused")}
	for generation := range int64(3) {
		all = append(all, v1.NewContentRevision(version(generation+1)))
	}
	contract := Revisions{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, time.Now())
	if _, err := (Revisions{}).Reconcile(t.Context(), tx, ""); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	names := []string{v1.ContentRevisionName(uses(3)[0]), v1.ContentRevisionName(uses(4)[0])}
	if err != nil || !slices.EqualFunc(ops, names, func(op store.Op, name string) bool { return op.Key.Name == name }) || ops[0].Verb != store.Delete {
		t.Fatalf("%+v, %v", ops, err)
	}
	if c := meta.SecretsOf(ops[1].Object)["spec.secret.content"]; c.Sealed != "" || string(c.Plain) != "value" {
		t.Errorf("the copy has %q", c.Sealed)
	}
}
