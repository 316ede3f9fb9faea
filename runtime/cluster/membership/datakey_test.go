package membership

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// parcelSpec is a kind of which only some objects have a secret.
type parcelSpec struct {
	Content *meta.Secret `json:"content,omitempty"`
}

type parcel = meta.Resource[parcelSpec, struct{}]

func (*parcelSpec) Kind() string                    { return "Parcel" }
func (*parcelSpec) Default()                        {}
func (*parcelSpec) Validate(*meta.Problems, string) {}

func (s *parcelSpec) Secrets() map[string]*meta.Secret {
	if s.Content == nil {
		return nil
	}
	return map[string]*meta.Secret{"spec.content": s.Content}
}

// contested is a store in which somebody else is faster at one object.
type contested struct {
	store.Store
	name string
}

func (c contested) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if ops[0].Key.Name == c.name {
		return 0, store.ErrConflict
	}
	return c.Store.Commit(ctx, ops...)
}

func TestReencryptEveryKind(t *testing.T) {
	ctx, mem, s := t.Context(), memstore.New(), NewSecrets(&Member{})
	newKey := func() {
		if _, err := s.Keyring.NewDataKey(encryption.NewUnlockKey()); err != nil {
			t.Fatal(err)
		}
	}
	newKey()
	sealed := store.Encrypt(mem, &s.Keyring)
	for _, name := range []string{"a", "b", "empty"} {
		p := meta.New[parcel](name)
		if p.Metadata.Generation, p.Metadata.Created = 3, time.Unix(1, 0); name != "empty" {
			p.Spec.Content = &meta.Secret{Plain: []byte(name)}
		}
		if _, err := sealed.Commit(ctx, store.CreateOp(p)); err != nil {
			t.Fatal(err)
		}
	}
	outdated := func() (names []string) {
		all, _, _ := mem.List(ctx)
		for _, o := range all {
			if !s.IsCurrent(o) {
				names = append(names, o.Key().Name)
			}
		}
		return names
	}
	newKey()
	kinds := append(slices.Clone(v1.Kinds), meta.Define[parcelSpec, struct{}](meta.Kind{}))
	d := &DataKeys{Secrets: s, Store: contested{mem, "a"}, Kinds: kinds}
	if err := d.Reencrypt(ctx, 0); !errors.Is(err, store.ErrConflict) || !slices.Equal(outdated(), []string{"a"}) {
		t.Errorf("with a conflict: %v, outdated %q", err, outdated())
	}
	d.Store = mem
	if err := d.Reencrypt(ctx, 0); err != nil || len(outdated()) > 0 {
		t.Errorf("%v, outdated %q", err, outdated())
	}
	o, err := sealed.Get(ctx, meta.Key{Kind: "Parcel", Name: "a"})
	if err != nil || string(o.(*parcel).Spec.Content.Plain) != "a" || o.Meta().Generation != 3 {
		t.Errorf("%+v, %v", o, err)
	}
}
