package secrets

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// rig is an engine that runs step by step, with keys whose ciphertext is the number of the key.
type rig struct {
	t      *testing.T
	mem    *memstore.Store
	engine *control.Engine
	watch  <-chan store.Batch
	now    time.Time
	work   []func()

	key    int
	passes int
	after  func() error // is called at the end of a pass
}

const damaged = "damaged"

func newRig(t *testing.T, objects ...meta.Object) *rig {
	r := &rig{t: t, mem: memstore.New(), now: time.Unix(1, 0), after: func() error { return nil }}
	r.engine = &control.Engine{Store: r.mem, Kinds: v1.Kinds, Controllers: []control.Controller{DataKey{Keys: r, Kinds: v1.Kinds}},
		Now: func() time.Time { return r.now }, Go: func(do func()) { r.work = append(r.work, do) }}
	r.engine.Load(nil, 0)
	r.watch = r.mem.Watch(t.Context(), r.revision())
	for _, o := range objects {
		r.put(o)
	}
	return r
}

func (r *rig) IsCurrent(sealed string) bool { return sealed == fmt.Sprint(r.key) }

func (r *rig) Reencrypt(ctx context.Context, number int) error {
	r.key, r.passes = max(r.key, number), r.passes+1
	all, _, err := r.mem.List(ctx)
	for _, o := range all {
		if s, ok := o.(*v1.Secret); ok && !r.IsCurrent(s.Spec.Content.Sealed) && s.Spec.Content.Sealed != damaged {
			r.put(secret(s.Metadata.Name, fmt.Sprint(r.key)))
		}
	}
	return errors.Join(err, r.after())
}

func (r *rig) put(o meta.Object) {
	if _, err := r.mem.Commit(r.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) revision() store.Revision {
	_, rev, _ := r.mem.List(r.t.Context())
	return rev
}

// settle runs until nothing is due. It checks that a rotation is never complete while a secret has a former key.
func (r *rig) settle() {
	r.t.Helper()
	for range 100 {
		for r.engine.Snapshot().Revision < r.revision() {
			r.engine.Apply(<-r.watch)
		}
		r.engine.TakeRequests()
		before := r.reported()
		ran, err := r.engine.Step(r.t.Context())
		switch {
		case err != nil:
			r.t.Fatal(err)
		case r.reported() != before && r.outdated() > 0:
			r.t.Fatalf("key %d is reported with %d outdated secrets", r.reported(), r.outdated())
		case ran:
		case len(r.work) == 0:
			return
		default:
			r.work[0]()
			r.work = r.work[1:]
		}
	}
	r.t.Fatal("does not come to rest")
}

func (r *rig) reported() int {
	o, _ := r.mem.Get(r.t.Context(), cluster(0).Key())
	return o.(*v1.Cluster).Status.DataKey
}

func (r *rig) outdated() (n int) {
	all, _, _ := r.mem.List(r.t.Context())
	for _, o := range all {
		if s, ok := o.(*v1.Secret); ok && !r.IsCurrent(s.Spec.Content.Sealed) && s.Spec.Content.Sealed != damaged {
			n++
		}
	}
	return n
}

func (r *rig) check(key, reported int) {
	r.t.Helper()
	r.settle()
	if r.key != key || r.reported() != reported || r.outdated() > 0 {
		r.t.Errorf("key %d, reported %d, %d outdated; want key %d, reported %d", r.key, r.reported(), r.outdated(), key, reported)
	}
}

func cluster(key int) meta.Object {
	c := meta.New[v1.Cluster](v1.ClusterName)
	c.Spec.DataKey = key
	return c
}

func authority() meta.Object { return meta.New[v1.Authority](v1.AuthorityName) }

func secret(name, sealed string) meta.Object {
	s := meta.New[v1.Secret](name)
	s.Spec.Content.Sealed = sealed
	return s
}

func TestRotation(t *testing.T) {
	r := newRig(t, cluster(1), authority(), secret("a", "0"), secret("b", damaged))
	r.check(1, 1)
	passes := r.passes
	r.put(secret("c", "1"))
	r.now = r.now.Add(time.Hour)
	if r.check(1, 1); r.passes != passes {
		t.Errorf("%d passes without a reason", r.passes-passes)
	}
}

func TestNothingEncryptedYet(t *testing.T) {
	r := newRig(t, cluster(1))
	if r.check(0, 1); r.passes > 0 {
		t.Errorf("%d passes", r.passes)
	}
}

func TestFailureIsRetried(t *testing.T) {
	r := newRig(t, cluster(1), authority(), secret("a", "0"))
	r.after = func() error { return errors.New("locked") }
	r.check(1, 0)
	r.after, r.now = func() error { return nil }, r.now.Add(time.Minute)
	r.check(1, 1)
}

// A manager encrypts with the former key until it hears of the new one, during a rotation and after it.
func TestLateWrites(t *testing.T) {
	r := newRig(t, cluster(1), authority())
	r.after = func() error {
		if r.passes == 1 {
			r.put(secret("during", "0"))
		}
		return nil
	}
	r.check(1, 1)
	r.put(secret("after", "0"))
	r.check(1, 1)
}
