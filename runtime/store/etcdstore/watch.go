package etcdstore

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// Watch implements store.Store. Readers share one watch of etcd. One that begins in the past, or falls behind, has its own until it has
// caught up.
func (s *Store) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out := make(chan store.Batch, 16)
	send := func(b store.Batch) bool {
		return chans.Send(ctx, out, b)
	}
	go func() {
		defer close(out)
		if err := s.watchUntilStalled(ctx, after, send); ctx.Err() == nil {
			send(store.Batch{Err: err})
		}
	}()
	return out
}

// watch returns the error for the last batch.
func (s *Store) watch(ctx context.Context, after store.Revision, send func(store.Batch) bool) error {
	if err := callIfSet(s.options.CheckRunning); err != nil {
		return fmt.Errorf("watch: %w", err)
	}
	here, err := s.Local().fetch(ctx, Root, clientv3.WithCountOnly())
	if err != nil {
		return fmt.Errorf("watch: %w", err)
	}
	if here.Header.Revision < after {
		// The store is older than what the reader has seen: it was restored, or this member lags behind. The reader has to list again.
		return store.ErrCompacted
	}
	shared, leave := s.watches.join(s, here.Header.Revision)
	defer leave()
	for ctx.Err() == nil {
		all, err := shared.next(ctx, after)
		if err == nil && len(all) == 0 {
			err = s.follow(ctx, after, func(c commit) bool {
				after = c.Revision
				return send(c.Batch) && !shared.covers(after)
			})
		}
		if err != nil {
			return err
		}
		for _, c := range all {
			if after = c.Revision; !send(c.Batch) {
				break
			}
		}
	}
	return ctx.Err()
}

// follow watches all keys of Warren, and calls each for every commit after a revision, until it returns false. etcd delivers a revision in
// one response as long as nobody asks for fragments, and several revisions in one response if the watch begins in the past. follow also
// ends with ctx, since a broken member never ends the watches of its client.
func (s *Store) follow(ctx context.Context, after store.Revision, each func(commit) (more bool)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := s.client.Watch(ctx, Root, clientv3.WithPrefix(), clientv3.WithRev(after+1))
	for {
		var resp clientv3.WatchResponse
		open := false
		select {
		case resp, open = <-in:
		case <-ctx.Done():
			return ctx.Err()
		}
		switch err := resp.Err(); {
		case !open:
			return fmt.Errorf("watch: %w: it was closed", store.ErrUnavailable)
		case resp.CompactRevision != 0:
			return store.ErrCompacted
		case err != nil:
			return fmt.Errorf("watch: %w", readError(err))
		}
		for events := resp.Events; len(events) > 0; {
			var c commit
			if c, events = s.firstCommit(events); c.Revision <= after {
				return fmt.Errorf("watch: %w: revision %d after %d", store.ErrUnavailable, c.Revision, after)
			}
			if after = c.Revision; !each(c) {
				return nil
			}
		}
	}
}

// changeOverhead is what a change counts besides its value.
const changeOverhead = 100

// firstCommit returns the resources of the first revision, and the events after it. There may be no resources, as after a change of the leader.
func (s *Store) firstCommit(events []*clientv3.Event) (c commit, rest []*clientv3.Event) {
	c.Revision = events[0].Kv.ModRevision
	for ; len(events) > 0 && events[0].Kv.ModRevision == c.Revision; events = events[1:] {
		e := events[0]
		c.bytes += changeOverhead + len(e.Kv.Value)
		key, ok := keyOf(string(e.Kv.Key))
		if !ok {
			continue
		}
		if e.Type == mvccpb.Event_DELETE {
			c.Changes = append(c.Changes, store.Change{Key: key})
		} else if o, err := s.read(e.Kv); err == nil {
			c.Changes = append(c.Changes, store.Change{Key: key, Object: o})
		}
	}
	return c, events
}
