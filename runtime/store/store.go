// Package store declares the store of a cluster: all resources at a revision, changed by atomic commits, which can be watched. memstore and
// etcdstore implement it, cachestore is the copy of a worker, and client reaches it over the network; storetest is the test suite for
// implementations. The wrappers in this package check, encrypt, hide or narrow what passes through them.
package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// Revision counts commits. Each commit increases it by at least one.
type Revision = int64

// Store holds resources. Objects are shared: nobody may change one after passing it to a store or getting it from one.
type Store interface {
	// Get returns the latest version of an object, or ErrNotFound.
	Get(ctx context.Context, key meta.Key) (meta.Object, error)
	// List returns all objects, ordered by kind and name, and their revision.
	List(ctx context.Context) ([]meta.Object, Revision, error)
	// Watch delivers every commit after a revision, complete and in order. A Batch with Err is the last one: after ErrCompacted, List
	// again; any other error means that the connection was lost. The channel is closed after that, or when ctx ends.
	Watch(ctx context.Context, after Revision) <-chan Batch
	// Commit applies all operations or none, and returns the new revision. If a guard does not hold it returns a ConflictError. ErrUnknown
	// means that the operations may have been applied or not.
	Commit(ctx context.Context, ops ...Op) (Revision, error)
}

// Batch has the changes of one commit.
type Batch struct {
	Revision Revision
	Changes  []Change
	Err      error
}

// Change is an object after a commit, nil if it was deleted.
type Change struct {
	Key    meta.Key
	Object meta.Object
}

// Verb is what an operation does.
type Verb int

// The verbs.
const (
	Put    Verb = iota // write Object
	Delete             // remove Key
	Check              // only check the guard
	Turn               // see TurnOp
)

// Guards other than a revision.
const (
	Any    Revision = -1 // no condition
	Absent Revision = 0  // the object must not exist
)

// Op is one operation of a commit. Guard is the revision of the object that the writer has seen, or Any, or Absent.
type Op struct {
	Verb   Verb
	Key    meta.Key
	Object meta.Object
	Guard  Revision
	// Final, in a Delete through Admit, is written together with the deletion, so that the finalizers see no other version.
	Final meta.Object
}

// CreateOp creates an object that must not exist yet.
func CreateOp(o meta.Object) Op { return Op{Verb: Put, Key: o.Key(), Object: o, Guard: Absent} }

// UpdateOp replaces the revision that an object carries.
func UpdateOp(o meta.Object) Op {
	return Op{Verb: Put, Key: o.Key(), Object: o, Guard: o.Meta().Revision}
}

// DeleteOp deletes the revision that an object carries.
func DeleteOp(o meta.Object) Op {
	return Op{Verb: Delete, Key: o.Key(), Guard: o.Meta().Revision}
}

// TurnOp takes the store's turn, on the condition that no commit after a revision has taken it, or with Any on none. It
// guards a decision about objects that no key can name, like "nobody else has this host". Its conflict has the zero key.
// The turn is no object, and only the stores of managers have one.
func TurnOp(since Revision) Op { return Op{Verb: Turn, Guard: since} }

// Outcome is the outcome of a commit, for metrics.
type Outcome struct {
	Ops, Bytes int // number of writes; size of the stored objects
	Took       time.Duration
	Err        error
}

// Limits of a commit.
const (
	MaxOps      = 100       // of a reconcile, and a few more for events
	MaxUserOps  = 1000      // of a person: an apply of a whole directory is one commit
	MaxExtraOps = 2         // in addition to those, about the change itself: its revision in a repository, and how to undo it
	MaxWritten  = 256 << 10 // bytes of an object without its status, as JSON, when a person writes it
	MaxObject   = 1 << 20   // bytes of an object with its status; there is always space for that
	MaxCommit   = 8 << 20   // bytes of all objects of a commit
)

// CheckCommitSize fails if a commit is too large.
func CheckCommitSize(objects, bytes int) error {
	if bytes > MaxCommit {
		return fmt.Errorf("%d objects: %w: %d bytes in total; at most %d are allowed in one commit", objects, ErrTooLarge, bytes, MaxCommit)
	}
	return nil
}

// Errors of a Store. Use errors.Is.
var (
	ErrNotFound    = errors.New("not found")
	ErrConflict    = errors.New("conflict")
	ErrCompacted   = errors.New("revision is compacted")
	ErrUnavailable = errors.New("store is unavailable")
	ErrUnknown     = errors.New("outcome of the commit is unknown")
	ErrFenced      = errors.New("no longer the leader")
	ErrTooLarge    = errors.New("too large")
	ErrNoSpace     = errors.New("store is full")
)

// Special cases of the errors above, which they wrap.
var (
	// ErrCertificateExpired means that the caller has to renew its certificate first.
	ErrCertificateExpired = fmt.Errorf("%w", ErrForbidden)
	// ErrInUse means that an object cannot be deleted while others need it. Clients of gRPC get only ErrForbidden.
	ErrInUse = fmt.Errorf("%w", ErrForbidden)
	// ErrDiskFull means that the disk is full, not the store's quota.
	ErrDiskFull = fmt.Errorf("%w", ErrNoSpace)
)

// Unavailablef returns an error with this text alone, for something other than the store that may work again later.
// It is an ErrUnavailable, so that callers retry.
func Unavailablef(format string, args ...any) error {
	return unavailableError(fmt.Sprintf(format, args...))
}

type unavailableError string

func (e unavailableError) Error() string { return string(e) }
func (unavailableError) Unwrap() error   { return ErrUnavailable }

// ConflictError names the key whose guard does not hold.
type ConflictError struct {
	Key        meta.Key
	Want, Have Revision // Have is 0 if there is not an object, -1 if unknown
}

func (e *ConflictError) Error() string {
	switch {
	case e.Want == Absent:
		return fmt.Sprintf("%s already exists", e.Key)
	case e.Have == Absent:
		return fmt.Sprintf("%s is gone", e.Key)
	}
	return fmt.Sprintf("%s was changed by someone else in the meantime", e.Key)
}

// Is makes errors.Is(err, ErrConflict) true.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

type authorKey struct{}

// WithAuthor returns a context for commits of somebody: "user root", "key admin", "manifests /etc/warren".
func WithAuthor(ctx context.Context, author string) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

// Author returns who commits with a context, or "".
func Author(ctx context.Context) string {
	name, _ := ctx.Value(authorKey{}).(string)
	return name
}
