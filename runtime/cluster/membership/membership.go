// Package membership is how machines belong to a cluster: what a node knows about itself, how it joins and is recovered, what it does when it
// becomes a manager or stops being one, and what managers do for each other and for the other nodes. The store that managers share is in
// runtime/store/etcd, keys and certificates are in runtime/pki.
package membership

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// Env is what this package uses of the running node.
type Env struct {
	*Self
	Log logr.Logger
	// Go runs a function in the background. The node waits for it before it stops.
	Go func(func())
	// Restart stops the node and replaces this process.
	Restart func(cause error)
	// SetHealth sets a line of /readyz; nil for what works.
	SetHealth func(name string, err error)
	// API is the store that people see. Until it is open, it says why it is not.
	API *store.Deferred
}

// ErrRestart ends a process that is to be replaced, since the node has another role or address.
var ErrRestart = errors.New("the role or address of this node has changed")

var (
	clusterKey   = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}
	authorityKey = meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName}
)

const (
	// retryInterval is the wait before something is tried again.
	retryInterval = time.Second
	// callTimeout is how long another manager may take to answer.
	callTimeout = 20 * time.Second
)

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

func addressOf(m etcd.Member) string { return strings.TrimPrefix(m.URL, "https://") }

// call makes one call to another manager, over a connection of its own. Even one that is too old may still be the site.
func call[T any](ctx context.Context, address string, as *pki.Node, do func(context.Context, *client.Store) (T, error)) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s, err := client.Dial(address, client.Options{TLS: as.TLS(), AnyRelease: true})
	if err != nil {
		return result, err
	}
	defer s.Close()
	return do(ctx, s)
}

// listManagers asks the manager at an address for all. If it has to be certain, a majority confirms the answer.
func listManagers(ctx context.Context, address string, as *pki.Node, certain bool) ([]rpc.MemberStatus, error) {
	return call(ctx, address, as, func(ctx context.Context, s *client.Store) ([]rpc.MemberStatus, error) {
		return s.Membership.Managers(ctx, certain)
	})
}
