package store

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"warren.io/warren/apis/meta"
)

// RawObject is an object as JSON, as meta.Encode writes it.
type RawObject struct {
	Key  meta.Key
	JSON []byte
}

// RawLister is what a store may offer beside Store: the same as List, of some kinds or, without any, of all, but as JSON and
// without decoding what is only passed on. What it gives may be unreadable; the reader finds out.
type RawLister interface {
	ListRaw(ctx context.Context, kinds ...string) ([]RawObject, Revision, error)
}

// ListRaw lists objects of some kinds, or of all, as JSON. It is cheap where the store is a RawLister.
func ListRaw(ctx context.Context, s Store, kinds ...string) ([]RawObject, Revision, error) {
	if p, ok := s.(RawLister); ok {
		return p.ListRaw(ctx, kinds...)
	}
	all, rev, err := s.List(ctx)
	if err != nil {
		return nil, 0, err
	}
	var out []RawObject
	for _, o := range all {
		key := o.Key()
		if len(kinds) > 0 && !slices.Contains(kinds, key.Kind) {
			continue
		}
		data, err := Encode(s, o)
		if err != nil {
			return nil, 0, err
		}
		out = append(out, RawObject{key, data})
	}
	return out, rev, nil
}

// Encoder is a store that hands the same objects to many readers, and keeps their JSON.
type Encoder interface {
	Encode(o meta.Object) ([]byte, error)
}

// Encode returns an object of a store as JSON, which must not be changed.
func Encode(s Store, o meta.Object) ([]byte, error) {
	if e, ok := s.(Encoder); ok {
		return e.Encode(o)
	}
	return meta.Encode(o)
}

// Barrier remembers that a read has shown the local member of a replicated store to be up to date.
type Barrier struct{ Passed atomic.Bool }

type barrierKey struct{}

// WithBarrier returns a context for the reads of one request. Once one of them has been confirmed by a majority, a store may answer the
// others locally: they still see all that was committed before the request began.
func WithBarrier(ctx context.Context) context.Context {
	return context.WithValue(ctx, barrierKey{}, &Barrier{})
}

// BarrierOf returns the barrier of a context. Without WithBarrier each call returns a new one.
func BarrierOf(ctx context.Context) *Barrier {
	if b, ok := ctx.Value(barrierKey{}).(*Barrier); ok {
		return b
	}
	return &Barrier{}
}

// Previewer is a store that can tell what an object would become if somebody wrote it, with its secrets hidden. Only the store knows
// whether a secret would change.
type Previewer interface {
	Preview(ctx context.Context, o meta.Object) (meta.Object, error)
}

// ErrNoPreview means that a store is not a Previewer.
var ErrNoPreview = errors.New("this store cannot tell what would change")

// Preview returns what an object would become.
func Preview(ctx context.Context, s Store, o meta.Object) (meta.Object, error) {
	if p, ok := s.(Previewer); ok {
		return p.Preview(ctx, o)
	}
	return nil, ErrNoPreview
}
