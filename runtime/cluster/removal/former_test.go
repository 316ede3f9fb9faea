package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func formerNode(name string, role v1.Role) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.Role = role
	return n
}

func secret(name string, uid int64, digest string) *v1.Secret {
	s := meta.New[v1.Secret](name)
	s.Metadata.UID = uid
	s.Spec.Keys = []v1.DataKey{{Name: "password", Digest: digest}}
	return s
}

func authority() *v1.Authority { return meta.New[v1.Authority](v1.AuthorityName) }

func records(o meta.Object) []v1.FormerNode { return o.(*v1.Authority).Status.Former() }

func TestRecoveredManagerKnewEverything(t *testing.T) {
	before := []meta.Object{
		authority(), formerNode("n1", v1.RoleManager), secret("a", 1, "x"), secret("b", 2, "x"), secret("c", 3, "x"), secret("d", 4, "x"),
	}
	a := WithRecoveredNode(before, "n1", time.Now(), time.Now())[0].(*v1.Authority)
	a.Spec.DataKeyNumber++
	now := []meta.Object{a, secret("a", 1, "x"), secret("b", 2, "y"), secret("c", 5, "y"), secret("later", 6, "x")}
	var got []string
	for _, e := range Exposures(records(a)[0].Secrets, now) {
		got = append(got, fmt.Sprintf("%s %s %s", e.Object.Name, e.Key, e.State))
	}
	want := []string{
		"cluster unlock-key Unchanged", "cluster data-key Changed",
		"a password Unchanged", "b password Changed", "c password Recreated", "d password Deleted",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOldestRecordsGo(t *testing.T) {
	half := make([]v1.KnownSecret, maxSecrets/2)
	got := newest([]v1.FormerNode{{Name: "a", Secrets: half}, {Name: "b", Secrets: half}, {Name: "c"}})
	if len(got) != 2 || got[0].Name != "b" {
		t.Errorf("got %d records, want those of b and c", len(got))
	}
}

func TestForcedRemovalRemembersDeliveries(t *testing.T) {
	worker, delivery := formerNode("w", v1.RoleWorker), meta.New[v1.Delivery]("d")
	delivery.Spec = v1.DeliverySpec{Node: "w", Source: v1.Source{Kind: "Secret", Name: "db"}}
	s := memstore.New(authority(), worker, delivery, secret("db", 0, "x"), secret("other", 0, "x"))
	stored := func(o meta.Object) meta.Object {
		t.Helper()
		o, err := s.Get(t.Context(), o.Key())
		if err != nil {
			t.Fatal(err)
		}
		return o.Clone()
	}
	commit := func(op store.Op) {
		t.Helper()
		if _, err := (Recorder{Store: s, Sealed: s, Log: logr.Discard()}).Commit(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	worker = stored(worker).(*v1.Node)
	worker.Spec.Drain = v1.DrainForce
	commit(store.UpdateOp(worker))
	revision := stored(authority()).Meta().Revision
	commit(store.DeleteOp(stored(delivery)))
	commit(store.UpdateOp(stored(worker)))
	if stored(authority()).Meta().Revision != revision {
		t.Error("another update of the drained node has written the Authority")
	}

	commit(store.DeleteOp(stored(worker)))
	got := records(stored(authority()))
	if len(got) != 1 || got[0].Left.IsZero() || len(got[0].Secrets) != 1 || got[0].Secrets[0].Object.Name != "db" {
		t.Errorf("got %+v, want a node that has left with secret db", got)
	}
}

func TestBackupWithKnownPassphraseExposesNewKeys(t *testing.T) {
	target := meta.New[v1.BackupTarget]("offsite")
	target.Spec.Passphrase = v1.BackupPassphrase{Secret: "vault", Key: "password"}
	objects := []meta.Object{authority(), secret("vault", 1, "old"), target, formerNode("m", v1.RoleManager), formerNode("w", v1.RoleWorker)}
	for _, name := range []string{"m", "w"} {
		objects[0] = withRecord(objects, v1.FormerNode{Name: name})
	}
	rotate := func() { objects[0].(*v1.Authority).Spec.DataKeyNumber++ }
	backUp := func(wantWrite bool, want SecretState) {
		t.Helper()
		a := withBackup(objects, "offsite")
		if a != nil {
			objects[0] = a
		}
		got := Exposures(records(objects[0])[0].Secrets, objects)
		if (a != nil) != wantWrite || len(got) != 3 || got[1].State != want {
			t.Fatalf("written: %t, %+v; want %t, and the data key %s", a != nil, got, wantWrite, want)
		}
	}
	backUp(false, SecretUnchanged)
	for range 2 {
		rotate()
		backUp(true, SecretExposed)
		backUp(false, SecretExposed)
	}
	objects[1] = secret("vault", 1, "new")
	backUp(false, SecretExposed)
	rotate()
	backUp(false, secretChanged)
	if got := records(objects[0])[1].Secrets; len(got) != 1 {
		t.Errorf("the worker knows %+v, want only the target's secret", got)
	}
}

type readOnly struct{ store.Store }

func (readOnly) Commit(context.Context, ...store.Op) (store.Revision, error) {
	return 0, store.ErrUnavailable
}

func TestOnlyARevealingBackupNeedsItsRecord(t *testing.T) {
	target, vault := meta.New[v1.BackupTarget]("offsite"), secret("vault", 0, "old")
	target.Spec.Passphrase = v1.BackupPassphrase{Secret: "vault", Key: "password"}
	for rotations, want := range []error{nil, store.ErrUnavailable} {
		a := withRecord([]meta.Object{authority(), vault, formerNode("m", v1.RoleManager)}, v1.FormerNode{Name: "m"})
		a.Spec.DataKeyNumber += rotations
		r := Recorder{Sealed: readOnly{memstore.New(a, vault.Clone(), target.Clone())}}
		if err := r.RecordBackup(t.Context(), "offsite"); !errors.Is(err, want) {
			t.Errorf("after %d rotations: %v, want %v", rotations, err, want)
		}
	}
}
