package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

const (
	// seekTimeout is how long a stale answer is held back to look for a manager with a current one.
	seekTimeout = time.Second
	// staleAttempts is how often a read that needs a majority is made while it gets stale answers. Only a node before
	// 0.2.6 gives them, and does so during an election, too.
	staleAttempts = 10
)

// stalePause is the time between those attempts. Tests shorten it.
var stalePause = 500 * time.Millisecond

// read makes a call that a node may answer from its own copy, and returns the error of the call. If the answer is stale,
// it turns to a manager that has a majority. Without one it reports the stale answer, or fails if ctx needs a majority.
func (c *Conn) read(ctx context.Context, call func(context.Context) (trailer metadata.MD, _ error)) error {
	needsMajority := store.NeedsMajority(ctx)
	if needsMajority {
		ctx = metadata.AppendToOutgoingContext(ctx, rpc.MajorityHeader, "true")
	}
	for attempt := 1; ; attempt++ {
		trailer, err := call(ctx)
		stale := trailer.Get(rpc.StaleTrailer)
		if len(stale) == 0 {
			return err
		}
		mayRepeat := attempt < staleAttempts
		switch {
		case mayRepeat && c.seekMajority(ctx):
		case !needsMajority:
			c.reportStale(ctx, stale)
			return err
		case !mayRepeat:
			return fmt.Errorf("%w: no majority of the managers confirms the answer: %s", ErrUnavailable, stale[0])
		case !delay.Sleep(ctx, stalePause):
			return context.Cause(ctx)
		}
	}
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
