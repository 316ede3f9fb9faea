package bundles

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops"
	setcontroller "warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// site is a cluster that takes bundles called site, in memory.
type site struct {
	t       *testing.T
	applier *Applier
	mem     *memstore.Store
	key     ssh.Signer
	// before, where set, is called once before a revision is next made the wanted one.
	before func() error
	file   []byte // the last bundle
}

func newSite(t *testing.T) *site {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	x := &site{t: t}
	if x.key, err = ssh.NewSignerFromSigner(private); err != nil {
		t.Fatal(err)
	}
	b := meta.New[v1.Bundle]("site")
	b.Spec.Verify = []string{strings.TrimSpace(string(ssh.MarshalAuthorizedKey(x.key.PublicKey()))) + " anna"}
	x.mem = memstore.New(b)
	admit := func(s store.Store) store.Store { return store.Redact(store.Admit(s, v1.Kinds, time.Now), v1.Kinds) }
	revisions := sets.Store{Store: x.mem, Admit: admit, Now: time.Now, OpenSecrets: func(context.Context, meta.Object) error { return nil }}
	ctx, stop := context.WithCancel(t.Context())
	var leader sync.WaitGroup
	leader.Go(func() {
		_ = (&control.Engine{Store: x.mem, Kinds: v1.Kinds, Log: logr.Discard(), Controllers: []control.Controller{
			setcontroller.Controller{Applier: revisions, Memory: &setcontroller.Memory{}}, gitops.Bundles{}}}).Run(ctx)
	})
	t.Cleanup(func() { stop(); leader.Wait() })
	submits := revisions
	submits.Store = shaky{x.mem, x}
	x.applier = &Applier{Node: "n1", Cluster: "abc", Log: logr.Discard(), Store: x.mem, Sets: submits,
		Images: func() (host.ContentStore, error) { return nil, host.ErrNotReady }, Record: func(context.Context, control.Event) {}}
	return x
}

// shaky is a store that others use, too.
type shaky struct {
	store.Store
	of *site
}

// Commit implements store.Store.
func (s shaky) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	submits := func(op store.Op) bool { set, ok := op.Object.(*v1.Set); return ok && set.Spec.Wanted.Number > 0 }
	if do := s.of.before; do != nil && slices.ContainsFunc(ops, submits) {
		s.of.before = nil
		if err := do(); err != nil {
			if errors.Is(err, store.ErrUnknown) {
				_, _ = s.Store.Commit(ctx, ops...)
			}
			return 0, err
		}
	}
	return s.Store.Commit(ctx, ops...)
}

// bring applies a bundle of these manifests.
func (x *site) bring(number int64, change func(*bundle.Index), manifests ...string) (rpc.AppliedBundle, error) {
	x.t.Helper()
	i := bundle.Index{Name: "site", Number: number, Made: time.Now(), Prune: true}
	texts := map[string]string{}
	for n, m := range manifests {
		sum := sha256.Sum256([]byte(m))
		name := bundle.Manifests + string(rune('a'+n)) + ".yaml"
		i.Files, texts[name] = append(i.Files, bundle.File{Name: name, Size: int64(len(m)), SHA256: hex.EncodeToString(sum[:])}), m
	}
	if change != nil {
		change(&i)
	}
	var file bytes.Buffer
	if err := bundle.Write(&file, i, x.key, func(f bundle.File) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(texts[f.Name])), nil }); err != nil {
		x.t.Fatal(err)
	}
	x.file = file.Bytes()
	return x.again()
}

// again applies the last bundle.
func (x *site) again() (rpc.AppliedBundle, error) {
	return x.applier.Apply(store.WithAuthor(x.t.Context(), "bob (operator)"), bytes.NewReader(x.file))
}

func serviceText(name, image string) string {
	return "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: " + name + "}\nspec: {image: '" + image + "'}\n"
}

// has is what the cluster has: the number of the bundle, how the last one went, and the services.
func (x *site) has(number int64, reason string, services ...string) {
	x.t.Helper()
	all, _, err := x.mem.List(x.t.Context())
	if err != nil {
		x.t.Fatal(err)
	}
	var got []string
	for _, o := range all {
		switch o := o.(type) {
		case *v1.Service:
			got = append(got, o.Metadata.Name+"="+o.Spec.Image)
		case *v1.Bundle:
			if is := o.Status.Conditions.Find(v1.ConditionApplied); o.Status.Number != number || is.Reason != reason {
				x.t.Errorf("the bundle is %d, %s: %s; want %d, %s", o.Status.Number, is.Reason, is.Message, number, reason)
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, services) {
		x.t.Errorf("there are %q, want %q", got, services)
	}
}

// A bundle is taken as a whole or not at all, once, and never after a newer one.
func TestBundleIsTakenOnce(t *testing.T) {
	x := newSite(t)
	refused := func(text string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("want an error about %q, got %v", text, err)
		}
	}
	web, db := serviceText("web", "a:1"), serviceText("db", "a:1")
	done, err := x.bring(5, nil, web, db)
	if err != nil || !slices.Equal(done.Steps, []string{"service/web created", "service/db created"}) {
		t.Fatalf("%+v, %v", done, err)
	}
	x.has(5, "Applied", "db=a:1", "web=a:1")
	o, err := x.mem.Get(t.Context(), meta.Key{Kind: "Service", Name: "web"})
	if err != nil || o.Meta().Labels[manifest.SetLabel] != "bundle.site" {
		t.Errorf("not in its set: %+v, %v", o, err)
	}

	for _, older := range []int64{4, 5} {
		_, err = x.bring(older, nil, serviceText("web", "evil:1"))
		refused("only newer ones are accepted", err)
	}
	_, err = x.bring(6, func(i *bundle.Index) { i.Cluster = "xyz" }, web)
	refused("is for cluster xyz, but this is abc", err)
	x.has(5, "Refused", "db=a:1", "web=a:1")
	_, err = x.bring(6, nil, serviceText("web", "a:2"), strings.Replace(db, "image", "imag", 1))
	refused("b.yaml:4: Service/db: spec.imag: unknown field", err)
	_, err = x.bring(6, nil, serviceText("web", "a:2"), strings.Replace(db, "{image", "{privileged: true, image", 1))
	refused("grants control over nodes", err)
	_, err = x.bring(6, nil, serviceText("other", "a:2"))
	refused("would remove more than half", err)
	_, err = x.bring(6, func(i *bundle.Index) { i.Name = "shop" }, web)
	refused(`accepts no bundles called "shop"`, err)
	x.has(5, "Refused", "db=a:1", "web=a:1")

	if _, err = x.bring(6, nil, serviceText("web", "a:2")); err != nil {
		t.Fatal(err)
	}
	x.has(6, "Applied", "web=a:2")
	if _, err = x.bring(7, nil, serviceText("web", "a:2")); err != nil {
		t.Fatal(err)
	}
	x.has(7, "Applied", "web=a:2") // though nothing had to change
}

// Nobody comes to change the keys of a site: bundles do that, too.
func TestBundleBringsNewKeys(t *testing.T) {
	x, y := newSite(t), newSite(t)
	keys := func(of ...*site) (text string) {
		text = "apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec:\n  verify:\n"
		for _, s := range of {
			text += "  - " + string(ssh.MarshalAuthorizedKey(s.key.PublicKey()))
		}
		return text
	}
	web := serviceText("web", "a:1")
	if _, err := x.bring(5, nil, web, keys(y)); err != nil {
		t.Fatal(err)
	}
	x.has(5, "Applied", "web=a:1")
	if _, err := x.bring(6, nil, web); err == nil || !strings.Contains(err.Error(), "is not trusted") {
		t.Errorf("by the old key: %v", err)
	}
	x.key = y.key
	if _, err := x.bring(6, nil, web); err == nil || !strings.Contains(err.Error(), "without which the cluster accepts no further bundles") {
		t.Errorf("without the keys: %v", err)
	}
	if _, err := x.bring(6, nil, web, keys(y, newSite(t))); err != nil {
		t.Error(err)
	}
	x.has(6, "Applied", "web=a:1")
}

// Whoever else writes meanwhile, and whatever becomes of the store: there is all of a bundle or nothing, and the newest wins.
func TestBundleAmongOthers(t *testing.T) {
	x := newSite(t)
	x.before = func() error { return store.ErrUnavailable }
	if _, err := x.bring(5, nil, serviceText("web", "a:1")); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("without a store: %v", err)
	}
	x.has(0, "")
	x.before = func() error { return store.ErrUnknown }
	if _, err := x.bring(5, nil, serviceText("web", "a:1")); err != nil {
		t.Errorf("the answer was lost: %v", err)
	}
	x.has(5, "Applied", "web=a:1")
	x.before = func() error { _, err := x.bring(9, nil, serviceText("web", "a:9")); return err }
	if _, err := x.bring(6, nil, serviceText("web", "a:6")); !errors.Is(err, errOutdated) {
		t.Errorf("a newer one came first: %v", err)
	}
	x.has(9, "Applied", "web=a:9")
	x.before = func() error { // somebody brings the same one, and somebody else changes what it brought
		_, err := x.again()
		o, wrong := x.mem.Get(t.Context(), meta.Key{Kind: "Service", Name: "web"})
		if err = errors.Join(err, wrong); err != nil {
			return err
		}
		now := o.Clone().(*v1.Service)
		now.Spec.Image = "a:11"
		_, err = x.mem.Commit(t.Context(), store.UpdateOp(now))
		return err
	}
	if done, err := x.bring(10, nil, serviceText("web", "a:10")); err != nil || !done.Again {
		t.Errorf("two bring the same one: %+v, %v", done, err)
	}
	x.has(10, "Applied", "web=a:11")
	if done, err := x.again(); err != nil || !done.Again || len(done.Steps) > 0 {
		t.Errorf("once more: %+v, %v", done, err)
	}
	x.before = func() error {
		o, err := x.mem.Get(t.Context(), meta.Key{Kind: "Bundle", Name: "site"})
		if err != nil {
			return err
		}
		now := o.Clone().(*v1.Bundle)
		now.Spec.Verify, now.Metadata.Generation = []string{"ssh-ed25519 AAAA bob"}, now.Metadata.Generation+1
		_, err = x.mem.Commit(t.Context(), store.UpdateOp(now))
		return err
	}
	if _, err := x.bring(11, nil, serviceText("web", "a:12")); err == nil || !strings.Contains(err.Error(), "was changed in the meantime") {
		t.Errorf("anna may not sign any more: %v", err)
	}
	x.has(10, "Refused", "web=a:11")
}

func TestPruneKeepsData(t *testing.T) {
	x := newSite(t)
	web, key := serviceText("web", "a:1"), meta.Key{Kind: "Volume", Name: "db"}
	if _, err := x.bring(1, nil, web, "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {retain: Delete}\n"); err != nil {
		t.Fatal(err)
	}
	o, err := x.mem.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	o = o.Clone()
	o.Meta().Finalizers = []string{"agent/volumes"}
	if _, err := x.mem.Commit(t.Context(), store.UpdateOp(o)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.bring(2, nil, web); err != nil {
		t.Fatal(err)
	}
	if o, err = x.mem.Get(t.Context(), key); err != nil || o.Meta().Deleted.IsZero() || o.(*v1.Volume).Spec.Retain != v1.RetainKeep {
		t.Errorf("the volume is %+v, %v", o, err)
	}
}

// Admission makes an empty commit before it checks a port, which must not record the bundle as applied.
func TestBundlePublishesPort(t *testing.T) {
	x := newSite(t)
	web := strings.Replace(serviceText("web", "a:1"), "spec: {", "spec: {ports: [{port: 80, publish: Cluster}], ", 1)
	if done, err := x.bring(1, nil, web); err != nil || done.Again {
		t.Errorf("%+v, %v", done, err)
	}
	x.has(1, "Applied", "web=a:1")
}

// A bundle that fails is rolled back, but not the keys that it has brought. It is only tried again on request.
func TestBundleIsRolledBack(t *testing.T) {
	x := newSite(t)
	own := x.withShortTimeout()
	if _, err := x.bring(1, nil, own, "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: a}\n"); err != nil {
		t.Fatal(err)
	}
	x.await(v1.SourceApplied)
	if _, err := x.bring(2, nil, own+"  - "+string(ssh.MarshalAuthorizedKey(newSite(t).key.PublicKey())), serviceText("web", "a:1")); err != nil {
		t.Fatal(err)
	}
	if b := x.await(v1.SourceUnhealthy); len(b.Spec.Verify) != 2 {
		t.Errorf("the keys are %q", b.Spec.Verify)
	}
	x.has(2, v1.SourceUnhealthy)
	if _, err := (&operation{Applier: x.applier}).run(t.Context(), bytes.NewReader(x.file)); err == nil || !strings.Contains(err.Error(), "to try it again") {
		t.Errorf("from a stick: %v", err)
	}
	if done, err := x.again(); err != nil || done.Again || !slices.Contains(done.Steps, "service/web created") {
		t.Errorf("on request: %+v, %v", done, err)
	}
}

// No task runs here, so the service fails whenever it is tried.
func TestBundleLeavesOutKnownFailure(t *testing.T) {
	for _, retry := range []string{"on request", "with new content under its tag"} {
		t.Run(retry, func(t *testing.T) {
			t.Parallel()
			x := newSite(t)
			own := x.withShortTimeout()
			db, config := serviceText("db", "db:2"), "apiVersion: warren.io/v1\nkind: Config\nmetadata:\n  name: "
			own += "---\n" + config + "first"
			settle := func(number int64, reason string, manifests ...string) rpc.AppliedBundle {
				t.Helper()
				done, err := x.bring(number, nil, manifests...)
				if err != nil {
					t.Fatal(err)
				}
				x.await(reason)
				return done
			}
			settle(1, v1.SourceApplied, own)
			x.imports("db:2", "a")
			settle(2, v1.SourceUnhealthy, own, db)
			done := settle(3, v1.SourceUnhealthy, own, db, config+"a")
			x.has(3, v1.SourceUnhealthy)
			if notes := strings.Join(done.Notes, "\n"); !strings.Contains(notes, "without its changes to service/db") || len(done.Steps) > 0 {
				t.Errorf("result = %+v, want a note about service/db and no steps", done)
			}
			_, err := x.mem.Get(t.Context(), meta.Key{Kind: "Config", Name: "a"})
			if err != nil {
				t.Fatal(err)
			}
			if retry == "on request" {
				done, err = x.again()
			} else {
				x.imports("db:2", "b")
				done, err = x.bring(4, nil, own, db, config+"b")
			}
			if err != nil || !slices.Contains(done.Steps, "service/db created") {
				t.Errorf("result = %+v, %v; want service/db to be tried again", done, err)
			}
		})
	}
}

// imports records that a tag has the content whose digest repeats a digit.
func (x *site) imports(tag, digit string) {
	x.t.Helper()
	name := v1.FullImageName(tag)
	c := meta.New[v1.ImageCopy](v1.ImageCopyKey(name).Name)
	c.Spec = v1.ImageCopySpec{Name: name, Digest: "sha256:" + strings.Repeat(digit, 64), Imported: true}
	if _, err := x.mem.Commit(x.t.Context(), store.Op{Verb: store.Put, Key: c.Key(), Object: c, Guard: store.Any}); err != nil {
		x.t.Fatal(err)
	}
}

// await waits until the Bundle is healthy, and its condition Applied has a reason.
func (x *site) await(reason string) *v1.Bundle {
	x.t.Helper()
	var b *v1.Bundle
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	if err := sets.Until(ctx, x.mem, meta.Key{Kind: "Bundle", Name: "site"}, func(o meta.Object) bool {
		b = o.(*v1.Bundle)
		return b.Status.Conditions.Find(v1.ConditionApplied).Reason == reason && b.Status.Conditions.Find(v1.ConditionHealthy).Status == meta.True
	}); err != nil {
		x.t.Fatalf("%v: %+v", err, b.Status)
	}
	return b
}

// withShortTimeout returns the manifest of the site's Bundle, with a healthTimeout of a second.
func (x *site) withShortTimeout() string {
	return "apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec:\n  healthTimeout: 1s\n  verify:\n  - " +
		string(ssh.MarshalAuthorizedKey(x.key.PublicKey()))
}

func TestNoRollbackToBundleWithOnlyKeys(t *testing.T) {
	x := newSite(t)
	if _, err := x.bring(1, nil, x.withShortTimeout()); err != nil {
		t.Fatal(err)
	}
	x.await(v1.SourceApplied)
	if _, err := x.bring(2, nil, x.withShortTimeout(), serviceText("web", "a:1")); err != nil {
		t.Fatal(err)
	}
	var applied meta.Condition
	err := sets.Until(t.Context(), x.mem, meta.Key{Kind: "Bundle", Name: "site"}, func(o meta.Object) bool {
		applied = o.(*v1.Bundle).Status.Conditions.Find(v1.ConditionApplied)
		return applied.Reason == v1.SourceUnhealthy
	})
	if err != nil || !strings.Contains(applied.Message, "cannot roll back") {
		t.Errorf("message = %q, %v; want it to say that there is no rollback", applied.Message, err)
	}
}
