package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// seekTimeout is how long a stale answer is held back to look for a manager with a current one.
const seekTimeout = time.Second

// read makes a call that a node may answer from its own copy, and returns the error of the call. If the answer is stale,
// it turns to a manager that has a majority. Without one it reports the stale answer, or fails if ctx needs a majority.
func (c *Conn) read(ctx context.Context, call func(context.Context) (trailer metadata.MD, _ error)) error {
	if store.NeedsMajority(ctx) { // then the node answers with an error, and never from its copy
		ctx = metadata.AppendToOutgoingContext(ctx, rpc.MajorityHeader, "true")
	}
	trailer, err := call(ctx)
	if len(trailer.Get(rpc.StaleTrailer)) > 0 && c.seekMajority(ctx) {
		trailer, err = call(ctx)
	}
	c.reportStale(ctx, trailer.Get(rpc.StaleTrailer))
	return err
}

// reportStale tells Options.Stale and the handler of store.WithStaleHandler why an answer may be outdated.
func (c *Conn) reportStale(ctx context.Context, reasons []string) {
	for _, text := range reasons {
		if c.stale != nil {
			c.stale(text)
		}
		store.ReportStale(ctx, store.Stale{Node: c.target, Reason: errors.New(text)})
	}
}

// seekMajority directs further calls to a manager whose answers are current, and reports whether there is one.
func (c *Conn) seekMajority(ctx context.Context) (found bool) {
	managers, ok := c.transport.(*failover)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, seekTimeout)
	defer cancel()
	var probes sync.WaitGroup
	var first sync.Once
	for _, i := range managers.order(nil) {
		probes.Go(func() {
			if managers.members[i].isCurrent(ctx) {
				first.Do(func() {
					managers.prefer(i)
					found = true
					cancel()
				})
			}
		})
	}
	probes.Wait()
	return found
}

// isCurrent reports whether a majority confirms the answers of a single manager. Every role may read the Cluster.
func (c *Conn) isCurrent(ctx context.Context) bool {
	var trailer metadata.MD
	key := &rpc.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}
	_, err := c.api.Get(ctx, &rpc.GetRequest{Key: key}, grpc.Trailer(&trailer))
	return err == nil && len(trailer.Get(rpc.StaleTrailer)) == 0
}
