package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// lonely is a manager that nobody can reach, as it starts over what lies in dir. people is its store as they see it.
func lonely(t *testing.T, dir string, q *etcd.Server) (n *Node, people store.Store) {
	t.Helper()
	n = New(t.Context(), Config{DataDir: dir, Log: logr.Discard()})
	n.Member.Etcd.Store(q)
	n.Secrets.Start(t.Context())
	return n, n.ControlPlane.Admit(store.Encrypt(q.Store(), &n.Secrets.Keyring))
}

// setPassword says what becomes of a Secret with a password.
func setPassword(t *testing.T, people store.Store, password string) manifest.Action {
	t.Helper()
	docs, err := manifest.Read(strings.NewReader("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: db}\nspec: {stringData: {password: "+password+"}}\n"), "-")
	if err != nil {
		t.Fatal(err)
	}
	plan, err := manifest.Apply(t.Context(), people, manifest.Objects(docs), manifest.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return plan.Steps[0].Action
}

// dying is a store that ends after some commits: before the last of them was done, or with its answer lost.
type dying struct {
	store.Store
	left int
	lost bool
}

var errDead = errors.New("killed")

func (d *dying) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if d.left--; d.left >= 0 {
		return d.Store.Commit(ctx, ops...)
	}
	if d.left == -1 && d.lost {
		_, _ = d.Store.Commit(ctx, ops...)
	}
	return 0, errDead
}

// The first secret of a node that nobody can reach makes what it is sealed with, and the next start finds it. Sealed anew with another
// data key, however often that is cut off, it says the same in the same generation.
func TestSecretsAreSealedAnew(t *testing.T) { testSealedAnew(t, false) }

// Secrets stay the same when the commit at which the sealing is cut off was done, and only its answer is lost.
func TestSealedAnewWithLostAnswers(t *testing.T) { testSealedAnew(t, true) }

// testSealedAnew cuts the sealing off at each commit. lost says that this commit is done all the same.
func testSealedAnew(t *testing.T, lost bool) {
	dir := t.TempDir()
	q := aQuorum(t, dir)
	_, people := lonely(t, dir, q)
	if got := setPassword(t, people, "s3cr3t"); got != manifest.Created {
		t.Error(got)
	}
	if got := setPassword(t, people, strings.Repeat("x", v1.MaxData-len("password"))); got != manifest.Configured { // what is sealed is larger, and fits
		t.Error(got)
	}
	setPassword(t, people, "s3cr3t")
	number := 0
	for died, steps := true, 0; died; steps++ {
		number++
		n, people := lonely(t, dir, q)
		keys := &membership.DataKeys{Secrets: n.Secrets, Store: &dying{q.Store(), steps, lost}, Kinds: v1.Kinds}
		died = keys.Reencrypt(t.Context(), number) != nil
		if got := setPassword(t, people, "s3cr3t"); got != manifest.Unchanged {
			t.Errorf("cut off after %d steps: %s", steps, got)
		}
		n, people = lonely(t, dir, q)
		keys = &membership.DataKeys{Secrets: n.Secrets, Store: q.Store(), Kinds: v1.Kinds}
		if err := keys.Reencrypt(t.Context(), number); err != nil {
			t.Error(err)
		}
		if got := setPassword(t, people, "s3cr3t"); got != manifest.Unchanged {
			t.Errorf("sealed anew after %d steps: %s", steps, got)
		}
		raw, err := q.Store().Get(t.Context(), meta.Key{Kind: "Secret", Name: "db"})
		if err != nil || !n.Secrets.IsCurrent(raw) || raw.Meta().Generation != 3 {
			t.Errorf("after %d steps: generation %d, outdated %v, %v", steps, raw.Meta().Generation, !n.Secrets.IsCurrent(raw), err)
		}
		if steps == 0 && !died || steps > 9 {
			t.Fatalf("%d steps", steps)
		}
	}
	if o, _ := q.Store().Get(t.Context(), meta.Key{Kind: "Authority", Name: v1.AuthorityName}); o.(*v1.Authority).Spec.DataKeyNumber != number {
		t.Errorf("%+v", o)
	}
}

func aQuorum(t *testing.T, dir string) *etcd.Server {
	t.Helper()
	q, err := etcd.Start(t.Context(), etcd.Config{DataDir: filepath.Join(dir, "etcd"), Name: "a", Kinds: v1.Kinds, Log: logr.Discard()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = q.Close() })
	return q
}

// said is what /readyz says of the authority.
func said(n *Node) string {
	for _, c := range n.Parts.Health.Checks() {
		if c.Name == "authority" {
			return c.Message
		}
	}
	return ""
}

// settling has a node do what is left to do until the test ends.
func settling(t *testing.T, n *Node) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	n.Secrets.Start(ctx)
	n.Parts.Go(func() { n.Secrets.Run(ctx) })
	t.Cleanup(func() { n.Parts.Stop(ctx, cancel) })
}

// On a machine that needs longer to make what secrets are sealed with than anybody waits, it is made all the same.
func TestNobodyWaitsLongEnough(t *testing.T) {
	dir := t.TempDir()
	n, people := lonely(t, dir, aQuorum(t, dir))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := people.Commit(ctx, store.CreateOp(meta.New[v1.Secret]("db")))
	if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "try again soon") {
		t.Errorf("the first one: %v", err)
	}
	if got := said(n); got != "is being sealed" {
		t.Errorf("/readyz says %q", got)
	}
	eventually(t, "the secrets are open, though nobody has asked again", func() bool { return !n.Secrets.Keyring.Locked() && said(n) == "" })
	if got := setPassword(t, people, "s3cr3t"); got != manifest.Created {
		t.Error(got)
	}
}

// What a first try could not do is tried again until it is done, and said meanwhile.
func TestSealingIsTriedAgain(t *testing.T) {
	dir := t.TempDir()
	n, people := lonely(t, dir, aQuorum(t, dir))
	if err := os.WriteFile(n.Self.KeysDir(), nil, 0o600); err != nil { // where a directory has to be
		t.Fatal(err)
	}
	settling(t, n)
	if err := n.Secrets.Prepare(t.Context(), meta.New[v1.Secret]("db")); err == nil {
		t.Fatal("the keys were written into a file")
	}
	eventually(t, "/readyz says it", func() bool { return strings.HasPrefix(said(n), "is not sealed yet, trying again: ") })
	if err := os.Remove(n.Self.KeysDir()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it is sealed", func() bool {
		return !n.Secrets.Keyring.Locked() && said(n) == "" && pki.AuthoritySealed(n.Self.KeysDir())
	})
	if got := setPassword(t, people, "s3cr3t"); got != manifest.Created {
		t.Error(got)
	}
}

// A start does what the one before has begun, also where nobody can reach the node and there is no secret yet.
func TestHalfSealedStart(t *testing.T) {
	dir := t.TempDir()
	n, _ := lonely(t, dir, aQuorum(t, dir))
	if err := pki.CheckAuthority(n.Self.KeysDir()); err != nil { // which makes the authority, and does not seal it
		t.Fatal(err)
	}
	settling(t, n)
	eventually(t, "it is sealed", func() bool { return !n.Secrets.Keyring.Locked() && pki.AuthoritySealed(n.Self.KeysDir()) })
}

// readPassword starts a manager again, and reads the Secret of setPassword before and while it opens its keys.
func readPassword(t *testing.T, dir string, q *etcd.Server) (v1.Values, error) {
	t.Helper()
	n, _ := lonely(t, dir, q)
	secrets, key := n.Secrets.Encrypt(q.Store()), meta.Key{Kind: "Secret", Name: "db"}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := secrets.Get(ctx, key); err == nil {
		t.Error("Get has not waited for the keys")
	}
	settling(t, n)
	o, err := secrets.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	return v1.ValuesOf(o)
}

func TestReadersOfSecretsWaitDuringAStart(t *testing.T) {
	dir := t.TempDir()
	q := aQuorum(t, dir)
	_, people := lonely(t, dir, q)
	setPassword(t, people, "s3cr3t")
	if values, err := readPassword(t, dir, q); err != nil || string(values["password"]) != "s3cr3t" {
		t.Errorf("values = %q, %v, want the password", values, err)
	}
	if _, err := readPassword(t, t.TempDir(), q); err == nil || !strings.Contains(err.Error(), "locked") {
		t.Errorf("without the unlock key: %v, want that the secrets are locked", err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not in time: " + what)
		}
	}
}
