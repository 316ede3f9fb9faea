package server

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// The answer to a write never comes from a node's own copy of the store, in which a change may look unnecessary or an
// object missing. This file decides which requests are writes.

// callContext returns the context for the handler of a gRPC call. The other calls that change the store, such as
// CreateToken, use one that has no copy to fall back on.
func callContext(ctx context.Context, method string) context.Context {
	isWrite := method == rpc.Warren_Commit_FullMethodName || method == rpc.Warren_Preview_FullMethodName
	isAsked := slices.Contains(metadata.ValueFromIncomingContext(ctx, rpc.MajorityHeader), "true")
	return store.WithMajority(ctx, isWrite || isAsked)
}

// confirmWrites has a majority confirm what the handler of an HTTP request reads, unless the request only reads.
func confirmWrites(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		isWrite := !isRead && !actsOnMachine(r.URL.Path)
		isAsked := r.Header.Get(rpc.MajorityHeader) == "true"
		h.ServeHTTP(w, r.WithContext(store.WithMajority(r.Context(), isWrite || isAsked)))
	})
}

// actsOnMachine reports whether a path changes a machine and not the store: the restart and the reboot of a node,
// which are needed most when there is no majority.
func actsOnMachine(urlPath string) bool {
	matches := func(pattern string) bool {
		ok, _ := path.Match(pattern, urlPath) // the patterns are valid
		return ok
	}
	return matches("/v1/nodes/*/restart") || matches("/v1/nodes/*/reboot")
}

// checkMajority refuses to replace the data of a volume at a manager that cannot know where that data is now. A worker
// passes, since managers forward such calls to it.
func (s *Server) checkMajority(ctx context.Context) error {
	_, err := s.config.Store.Get(store.WithMajority(ctx, true), meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if errors.Is(err, store.ErrUnavailable) {
		return err
	}
	return nil
}
