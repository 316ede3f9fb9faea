package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// lastUnnamedRelease is the last release whose clients do not send rpc.ReleaseHeader.
const lastUnnamedRelease = "0.2"

// callerRelease returns the release whose fields the caller knows.
func callerRelease(ctx context.Context) string {
	if names := metadata.ValueFromIncomingContext(ctx, rpc.ReleaseHeader); len(names) > 0 {
		return meta.ReleaseOf(names[0])
	}
	if p, ok := peer.FromContext(ctx); ok {
		if c, ok := p.AuthInfo.(interface{ isFirstRelease() bool }); ok && c.isFirstRelease() {
			return meta.FirstRelease
		}
	}
	return lastUnnamedRelease
}

// firstReleasePreface is how clients of 0.1 begin a connection: HTTP/2's preface, and a SETTINGS frame with a stream window of 256 KiB.
// Those of 0.2 ask for 4 MiB. Nothing else tells the two apart: a write without mounts is the same whether 0.1 has dropped them or 0.2
// removes them.
const firstReleasePreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x00\x04\x00\x00"

// preface is the beginning of what a connection has received. It is complete, and no longer written, before the first call begins.
type preface struct {
	bytes [len(firstReleasePreface)]byte
	n     int
}

func (p *preface) isFirstRelease() bool { return string(p.bytes[:p.n]) == firstReleasePreface }

// ownPreface is how Warren's Go client has begun a connection since 0.2.
const ownPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x00\x40\x00\x00"

func (p *preface) isOwnClient() bool {
	return string(p.bytes[:p.n]) == ownPreface || p.isFirstRelease()
}

// isOwnClient reports whether a call comes from package client, of any release. Its reads carry no header that says so.
// The answer grants nothing: it only decides whether a partial result is an error.
func isOwnClient(ctx context.Context) bool {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return false
	}
	c, ok := p.AuthInfo.(interface{ isOwnClient() bool })
	return ok && c.isOwnClient()
}

// prefaceConn records the preface of a connection.
type prefaceConn struct {
	net.Conn
	preface preface
}

// Read implements net.Conn.
func (c *prefaceConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if p := &c.preface; p.n < len(p.bytes) {
		p.n += copy(p.bytes[p.n:], b[:n])
	}
	return n, err
}

// commitAs commits the operations of a caller of some release. The fields that it cannot know keep their values.
func commitAs(ctx context.Context, to store.Store, release string, ops []store.Op) (store.Revision, error) {
	for try := 0; ; try++ {
		complete := make([]store.Op, len(ops))
		for i, op := range ops {
			var err error
			if complete[i], err = keepUnsupported(ctx, to, release, op); err != nil {
				return 0, err
			}
		}
		rev, err := to.Commit(ctx, complete...)
		guarded := !slices.EqualFunc(ops, complete, func(a, b store.Op) bool { return a.Guard == b.Guard }) // else the store has retried
		if err == nil || !guarded || !store.RetryConflict(ctx, ops, err, try) {
			return rev, explainKept(err, release, complete)
		}
	}
}

// keepUnsupported returns an operation with the stored values of the fields that a release does not know, guarded by their revision.
func keepUnsupported(ctx context.Context, in store.Store, release string, op store.Op) (store.Op, error) {
	if op.Verb != store.Put || op.Guard == store.Absent {
		return op, nil
	}
	if v1.KnowsAllFields(release, op.Key.Kind) && knowsAllAnnotations(release, op.Key.Kind) {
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
	if err := keepRules(old, op.Object, release); err != nil {
		return op, err
	}
	v1.KeepUnsupported(old, op.Object, release)
	keepAnnotations(old, op.Object, release)
	return op, nil
}

// explainKept adds the kept fields to an error about an invalid object, since the caller does not see what its change contradicts.
func explainKept(err error, release string, ops []store.Op) error {
	for _, invalid := range rpc.InvalidErrors(err) {
		i := slices.IndexFunc(ops, func(op store.Op) bool { return op.Verb == store.Put && op.Key == invalid.Key })
		if i < 0 {
			continue
		}
		if kept := v1.UnsupportedFields(ops[i].Object, release); len(kept) > 0 {
			err = fmt.Errorf("%w\n%s also has %s, which a client of release %s cannot see or change; use warrenctl %s",
				err, invalid.Key, strings.Join(kept, ", "), release, meta.Release)
		}
	}
	return err
}
