package resource

import (
	"context"
	"errors"
	"math"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// DryRunSuffix follows each result of a dry run.
const DryRunSuffix = " (dry run)"

// dryCommitTimeout limits the wait for managers that do not answer.
const dryCommitTimeout = 30 * time.Second

// DryStore is a store whose commits pass all checks of the cluster, and change nothing.
type DryStore struct {
	store.Store
	p *ctl.Program
	// ReadOnly is set if the user may not write. Then no commit is sent, since each would be logged as denied.
	ReadOnly bool
	// Role is that of the user or the credential, and decides which values the cluster hides.
	Role v1.Role
}

// NewDryStore returns the store for a dry run.
func NewDryStore(p *ctl.Program, ctx context.Context, s *client.Store) *DryStore {
	who, err := s.Membership.Whoami(ctx)
	isUser, role := err == nil && who.User, v1.Role(who.Role).Unlimited()
	return &DryStore{Store: s, p: p, ReadOnly: isUser && !role.AtLeast(v1.RoleOperator), Role: role}
}

// Commit implements store.Store. It adds a condition that never holds, which the cluster looks at last.
func (s *DryStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if s.ReadOnly {
		s.p.Note("note: the cluster has not checked whether it would accept this: that takes the role operator")
		return 0, nil
	}
	timed, cancel := context.WithTimeout(ctx, dryCommitTimeout)
	defer cancel()
	never := store.Op{Verb: store.Check, Key: ClusterKey, Guard: math.MaxInt64}
	switch _, err := s.Store.Commit(timed, append([]store.Op{never}, ops...)...); {
	case errors.Is(err, store.ErrConflict):
	case errors.Is(err, store.ErrUnknown), ctl.TimedOut(ctx, timed, err): // this commit cannot have been made
		return 0, store.Unavailablef("the managers did not answer whether they would accept this")
	default:
		return 0, err
	}
	return 0, ctx.Err()
}

// Commit makes a commit, or has the cluster check it.
func Commit(p *ctl.Program, ctx context.Context, s *client.Store, dryRun bool, ops ...store.Op) error {
	var to store.Store = s
	if dryRun {
		to = NewDryStore(p, ctx, s)
	}
	_, err := to.Commit(ctx, ops...)
	return err
}
