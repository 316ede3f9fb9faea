package store

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
)

// Sealer encrypts and decrypts small values. about is authenticated with each.
type Sealer interface {
	Seal(plain, about []byte) (string, error)
	Open(sealed string, about []byte) ([]byte, error)
}

// Encrypt returns a store that encrypts secrets in the store below it. Each is bound to its field and to the kind, name and generation of
// its object: elsewhere, or in a later spec, it does not open. A secret that does not open has no Plain value and the reason in Closed, and
// all other reads work.
func Encrypt(inner Store, by Sealer) Store { return &sealed{inner, by} }

type sealed struct {
	Store
	by Sealer
}

// additionalData returns what a secret is bound to.
func additionalData(o meta.Object, field string) []byte {
	text, _ := json.Marshal([]any{"warren secret 1", o.Key().Kind, o.Key().Name, field, o.Meta().Generation})
	return text
}

func (s *sealed) open(o meta.Object) meta.Object { return Decrypt(o, s.by) }

// Decrypt returns an object with its secrets decrypted, as far as possible.
func Decrypt(o meta.Object, by Sealer) meta.Object {
	if o == nil || len(meta.SecretsOf(o)) == 0 {
		return o
	}
	o = o.Clone()
	for field, x := range meta.SecretsOf(o) {
		x.Plain, x.DecryptError, x.Locked = nil, "", false
		if x.Sealed == "" {
			continue
		}
		var err error
		if x.Plain, err = by.Open(x.Sealed, additionalData(o, field)); err != nil {
			lock, ok := by.(interface{ Locked() bool })
			x.Plain, x.DecryptError, x.Locked = nil, err.Error(), ok && lock.Locked()
		}
	}
	return o
}

// Get implements Store.
func (s *sealed) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := s.Store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return s.open(o), nil
}

// List implements Store.
func (s *sealed) List(ctx context.Context) ([]meta.Object, Revision, error) {
	all, rev, err := s.Store.List(ctx)
	return mapObjects(all, s.open), rev, err
}

// ListRaw implements Store. Secrets in JSON stay encrypted.
func (s *sealed) ListRaw(ctx context.Context, kinds ...string) ([]RawObject, Revision, error) {
	return ListRaw(ctx, s.Store, kinds...)
}

// Watch implements Store.
func (s *sealed) Watch(ctx context.Context, after Revision) <-chan Batch {
	return mapWatch(ctx, s.Store.Watch(ctx, after), s.open)
}

// Commit implements Store.
func (s *sealed) Commit(ctx context.Context, ops ...Op) (Revision, error) {
	ops = slices.Clone(ops)
	for i, op := range ops {
		if op.Verb != Put || len(meta.SecretsOf(op.Object)) == 0 {
			continue
		}
		o := op.Object.Clone()
		for field, x := range meta.SecretsOf(o) {
			if err := s.sealSecret(o, field, x); err != nil {
				return 0, fmt.Errorf("seal %s of %s: %w", field, op.Key, err)
			}
		}
		ops[i].Object = o
	}
	return s.Store.Commit(ctx, ops...)
}

// sealSecret encrypts a secret. If it has not changed in its generation, it keeps its present ciphertext. One that could not be opened here
// is kept, too, if it is still bound to the same object.
func (s *sealed) sealSecret(o meta.Object, field string, x *meta.Secret) error {
	if x.Sealed != "" {
		was, err := s.by.Open(x.Sealed, additionalData(o, field))
		if err == nil && (x.Plain == nil || bytes.Equal(was, x.Plain)) {
			x.Plain = nil
			return nil
		}
		if x.Plain == nil {
			return err
		}
	}
	if x.Plain == nil {
		return nil
	}
	text, err := s.by.Seal(x.Plain, additionalData(o, field))
	*x = meta.Secret{Sealed: text}
	return err
}

// Redact returns a store that hides secrets, also encrypted ones, from readers. Commits pass unchanged.
func Redact(inner Store, kinds meta.Kinds) Store { return &redacted{inner, kinds} }

type redacted struct {
	Store
	kinds meta.Kinds
}

func redactObject(o meta.Object) meta.Object {
	if o == nil {
		return nil
	}
	return meta.Redact(o)
}

// Get implements Store.
func (v *redacted) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := v.Store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return redactObject(o), nil
}

// List implements Store.
func (v *redacted) List(ctx context.Context) ([]meta.Object, Revision, error) {
	all, rev, err := v.Store.List(ctx)
	return mapObjects(all, redactObject), rev, err
}

// Watch implements Store.
func (v *redacted) Watch(ctx context.Context, after Revision) <-chan Batch {
	return mapWatch(ctx, v.Store.Watch(ctx, after), redactObject)
}

// ListRaw implements RawLister.
func (v *redacted) ListRaw(ctx context.Context, kinds ...string) ([]RawObject, Revision, error) {
	all, rev, err := ListRaw(ctx, v.Store, kinds...)
	var kind string
	var hides bool
	for i, p := range all {
		if p.Key.Kind != kind { // asking a kind allocates a whole object
			kind = p.Key.Kind
			k, ok := v.kinds.ByName(kind)
			hides = ok && meta.NeedsRedaction(k.New())
		}
		if !hides {
			continue
		}
		o, err := v.kinds.Decode(p.JSON)
		if err != nil {
			return nil, 0, fmt.Errorf("read %s: %w", p.Key, err)
		}
		if all[i].JSON, err = meta.Encode(meta.Redact(o)); err != nil {
			return nil, 0, err
		}
	}
	return all, rev, err
}

func mapObjects(all []meta.Object, f func(meta.Object) meta.Object) []meta.Object {
	out := slices.Clone(all)
	for i, o := range out {
		out[i] = f(o)
	}
	return out
}

// mapWatch applies a function to all objects of a watch.
func mapWatch(ctx context.Context, in <-chan Batch, f func(meta.Object) meta.Object) <-chan Batch {
	return chans.Map(ctx, in, func(b Batch) Batch {
		b.Changes = slices.Clone(b.Changes)
		for i := range b.Changes {
			b.Changes[i].Object = f(b.Changes[i].Object)
		}
		return b
	})
}

// Preview implements Previewer.
func (v *redacted) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	return Preview(ctx, v.Store, o)
}
