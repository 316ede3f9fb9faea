package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// callerRelease returns the release whose fields the caller knows, or "" if it names none.
func callerRelease(ctx context.Context) string {
	if names := metadata.ValueFromIncomingContext(ctx, rpc.ReleaseHeader); len(names) > 0 {
		return meta.ReleaseOf(names[0])
	}
	return ""
}

// writer is a caller that writes whole objects, and has dropped the fields that it does not know.
type writer struct {
	// release is the one whose fields it knows. If it knows even fewer, that is the last release.
	release string
	// replacements are the objects as such a caller has sent them. Nothing tells what it has left out on purpose.
	replacements map[meta.Key][]byte
}

// writerOf returns the caller of ctx, which has sent some whole objects as JSON.
func writerOf(ctx context.Context, sent map[meta.Key][]byte) writer {
	switch release := callerRelease(ctx); {
	case !policy.IsTooOld(release):
		return writer{release: release}
	case access.CallerOf(ctx).IsNode(): // it was put back to an old release, and is refused once it has reported that
		return writer{release: meta.LastRelease}
	}
	return writer{release: meta.LastRelease, replacements: sent}
}

// commit commits operations. The fields that the writer cannot know keep their values.
func (w writer) commit(ctx context.Context, to store.Store, ops []store.Op) (store.Revision, error) {
	for try := 0; ; try++ {
		complete := make([]store.Op, len(ops))
		for i, op := range ops {
			var err error
			if complete[i], err = w.complete(ctx, to, op); err != nil {
				return 0, err
			}
		}
		rev, err := to.Commit(ctx, complete...)
		hasRetried := slices.EqualFunc(ops, complete, func(a, b store.Op) bool { return a.Guard == b.Guard })
		if err == nil || hasRetried || !store.RetryConflict(ctx, ops, err, try) {
			return rev, w.explainKept(err, complete)
		}
	}
}

// complete adds the stored values of the fields that the writer does not know, and guards them by their revision.
func (w writer) complete(ctx context.Context, in store.Store, op store.Op) (store.Op, error) {
	sent, mayDrop := w.replacements[op.Key]
	if op.Verb != store.Put || op.Guard == store.Absent || !mayDrop && v1.KnowsAllFields(w.release, op.Key.Kind) {
		return op, nil
	}
	old, err := in.Get(ctx, op.Key)
	switch {
	case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrForbidden):
		return op, nil // there is nothing to keep, or the commit fails with a better error
	case err != nil:
		return op, err
	case op.Guard != store.Any && op.Guard != old.Meta().Revision:
		return op, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: old.Meta().Revision}
	}
	op.Object, op.Guard = op.Object.Clone(), old.Meta().Revision
	v1.KeepUnsupported(old, op.Object, w.release)
	if mayDrop {
		return op, checkNothingDropped(ctx, in, old, op.Object, sent)
	}
	return op, nil
}

// explainKept adds the kept fields to an error about an invalid object, since the writer does not see what its change
// contradicts.
func (w writer) explainKept(err error, ops []store.Op) error {
	for _, invalid := range rpc.InvalidErrors(err) {
		i := slices.IndexFunc(ops, func(op store.Op) bool { return op.Verb == store.Put && op.Key == invalid.Key })
		if i < 0 {
			continue
		}
		if kept := v1.UnsupportedFields(ops[i].Object, w.release); len(kept) > 0 {
			err = fmt.Errorf("%w\n%s also has %s, which a client of release %s cannot see or change; use warrenctl %s",
				err, invalid.Key, strings.Join(kept, ", "), w.release, meta.Release)
		}
	}
	return err
}
