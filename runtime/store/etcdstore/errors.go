package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// rejections are errors after which nothing was applied, with the error of a store.
var rejections = []struct {
	etcd  error
	class error
}{
	{rpctypes.ErrNoSpace, store.ErrNoSpace},
	{rpctypes.ErrRequestTooLarge, store.ErrTooLarge},
	{rpctypes.ErrTooManyOps, store.ErrTooLarge},
	{rpctypes.ErrNoLeader, store.ErrUnavailable},
	{rpctypes.ErrTooManyRequests, store.ErrUnavailable},
	{rpctypes.ErrCorrupt, store.ErrUnavailable},
}

// writeError classifies the error of a transaction. If it has writes, and etcd does not say for certain that it was refused, the outcome is
// unknown: it may be in the log, and etcd may apply it even after a restart.
func writeError(err error, wrote bool) error {
	for _, r := range rejections {
		if errors.Is(err, r.etcd) {
			return fmt.Errorf("%w: %w", r.class, err)
		}
	}
	if !wrote {
		return readError(err)
	}
	if hasMessage(err, raft.ErrProposalDropped) {
		return fmt.Errorf("%w: no leader", store.ErrUnavailable)
	}
	return fmt.Errorf("%w: %w", store.ErrUnknown, err)
}

// readError classifies the error of a read. Errors of the context are returned as they are.
func readError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, rpctypes.ErrCompacted):
		return fmt.Errorf("%w: %w", store.ErrCompacted, err)
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
}

// hasMessage recognizes an error that etcd passes on as text.
func hasMessage(err, want error) bool {
	s, ok := status.FromError(err)
	return errors.Is(err, want) || ok && s.Message() == want.Error()
}

// errUnknownKind is the error of an object of an unknown kind, as of another version.
var errUnknownKind = errors.New("unknown kind")

// UnreadableError names objects that exist but cannot be decoded.
type UnreadableError struct {
	Keys  []meta.Key
	Cause error // of the first one
}

func (e *UnreadableError) Error() string {
	names := make([]string, len(e.Keys))
	for i, k := range e.Keys {
		names[i] = k.String()
	}
	return fmt.Sprintf("decode %s: %v; delete or apply it again", strings.Join(names, ", "), e.Cause)
}

// Unwrap returns the cause.
func (e *UnreadableError) Unwrap() error { return e.Cause }

// orNil returns the error of a list.
func (e *UnreadableError) orNil() error {
	if len(e.Keys) == 0 {
		return nil
	}
	return fmt.Errorf("list: %w", e)
}

// read decodes an object, or reports why it cannot.
func (s *Store) read(kv *mvccpb.KeyValue) (meta.Object, error) {
	key, ok := keyOf(string(kv.Key))
	if !ok {
		s.report(kv, errUnknownKind)
		return nil, errUnknownKind
	}
	if o := s.decoded.get(key, kv.ModRevision); o != nil {
		return o, nil
	}
	o, err := s.decode(key, kv.Value, kv.CreateRevision, kv.ModRevision)
	if err != nil {
		s.report(kv, err)
		return nil, err
	}
	return s.decoded.add(o), nil
}

func (s *Store) report(kv *mvccpb.KeyValue, err error) {
	if s.options.OnUnreadable != nil && s.reported.first(string(kv.Key), kv.ModRevision) {
		s.options.OnUnreadable(string(kv.Key), err)
	}
}

// skip records an unreadable object, unless nobody acts on its kind.
func (s *Store) skip(bad *UnreadableError, path string, err error) {
	key, _ := keyOf(path)
	if errors.Is(err, errUnknownKind) || slices.Contains(s.options.Skippable, key.Kind) {
		return
	}
	if bad.Cause == nil {
		bad.Cause = err
	}
	bad.Keys = append(bad.Keys, key)
}
