package sites

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
)

const maxTokens = 32

// RelayFlag applies --relay-token. The token stays in the configuration of a machine, so it is applied once for the whole
// cluster: a restart must not undo what an administrator has changed or turned off since.
type RelayFlag struct {
	Token relay.Token
	Store store.Store // with admission
	Log   logr.Logger
	// TokenOps, if not nil, returns more operations for the commit.
	TokenOps func(context.Context, relay.Token) ([]store.Op, error)
}

// Apply returns when the cluster has had the token, or ctx ends.
func (f RelayFlag) Apply(ctx context.Context) {
	ctx = store.WithAuthor(ctx, cmp.Or(store.Author(ctx), "--relay-token"))
	logged := ""
	persistStatus(ctx, func() error {
		err := f.try(ctx)
		passes := errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrConflict) || ctx.Err() != nil
		if err != nil && !passes && err.Error() != logged {
			logged = err.Error()
			f.Log.Error(err, "cannot apply --relay-token yet, trying again")
		}
		return err
	})
}

func (f RelayFlag) try(ctx context.Context) error {
	cluster, err := getCluster(ctx, f.Store)
	if err != nil || slices.Contains(cluster.Status.RelayTokens, f.Token.ID()) {
		return err
	}
	put := store.CreateOp(f.Token.Object())
	switch old, err := f.Store.Get(ctx, put.Key); {
	case errors.Is(err, store.ErrNotFound):
	case err != nil:
		return err
	case old.(*v1.Relay).Spec.TokenID == f.Token.ID():
		return nil
	case old.(*v1.Relay).Spec.Site != f.Token.Name: // the machine has come from another site
		f.Log.Info("ignoring --relay-token, which is for another site; to use it, run warrenctl site connect",
			"site", f.Token.Name)
		return nil
	default:
		put.Guard = old.Meta().Revision
	}
	var ops []store.Op
	if f.TokenOps != nil {
		if ops, err = f.TokenOps(ctx, f.Token); err != nil {
			return err
		}
	}
	isCurrent := store.Op{Verb: store.Check, Key: cluster.Key(), Guard: cluster.Metadata.Revision}
	_, err = f.Store.Commit(ctx, append(ops, put, isCurrent)...)
	return err
}

func getCluster(ctx context.Context, s store.Store) (*v1.Cluster, error) {
	o, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		return nil, err
	}
	return o.Clone().(*v1.Cluster), nil
}

// recordToken notes a token in the Cluster, which outlasts the Relay.
func recordToken(ctx context.Context, s store.Store, id string) error {
	cluster, err := getCluster(ctx, s)
	if err != nil || id == "" || slices.Contains(cluster.Status.RelayTokens, id) {
		return err
	}
	cluster.Status.RelayTokens = appendBounded(cluster.Status.RelayTokens, id, maxTokens)
	_, err = s.Commit(ctx, store.UpdateOp(cluster))
	return err
}
