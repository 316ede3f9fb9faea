package cachestore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// Limits of the wait before the managers are called again.
const (
	minRetry = 50 * time.Millisecond
	maxRetry = time.Second
)

// Run keeps the copy up to date with the managers, and the disk with the copy, until ctx ends. It returns when everything is saved.
func (s *Store) Run(ctx context.Context) {
	var kept sync.WaitGroup
	kept.Go(func() { s.objects.disk.run(ctx) })
	if s.loaded {
		t := time.AfterFunc(s.config.StartTimeout, s.markReady)
		defer t.Stop()
	}
	for failures := 0; ctx.Err() == nil; {
		held, err := s.syncOnce(ctx)
		if s.logDisconnect(ctx, held, err); held {
			failures = 0
		}
		if !errors.Is(err, store.ErrCompacted) {
			failures++
			delay.Sleep(ctx, delay.Backoff(failures, minRetry, maxRetry))
		}
	}
	kept.Wait()
}

// logDisconnect records that the managers were lost.
func (s *Store) logDisconnect(ctx context.Context, held bool, err error) {
	if ctx.Err() != nil || errors.Is(err, store.ErrCompacted) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	strange := errors.Is(err, ErrWrongCluster) || errors.Is(err, errOutdated) || errors.Is(err, policy.ErrTooOld)
	if held || strange && (s.rejected == nil || s.rejected.Error() != err.Error()) {
		s.config.Log.Error(err, "lost the connection to the managers; continuing with the cached state")
	}
	if s.rejected = nil; strange {
		s.rejected = err
	}
	if held && s.disconnectedSince.IsZero() {
		s.disconnectedSince = time.Now()
	}
}

// syncOnce follows the managers' store from a list on, until there is an error. held reports whether the list was accepted.
func (s *Store) syncOnce(ctx context.Context) (held bool, err error) {
	var reporting sync.WaitGroup
	defer reporting.Wait() // or a late answer could change the copy after the next list, or after it was saved for the last time
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all, rev, err := delta.Relist(ctx, s.config.Remote, s.bases())
	if err != nil {
		return false, err
	}
	if err := s.applyList(all, rev); err != nil {
		return false, err
	}
	s.markReady()
	failed := make(chan error, 1)
	reporting.Go(func() { failed <- s.reports.run(ctx) })
	watch := s.config.Remote.Watch(ctx, rev)
	for {
		select {
		case b, ok := <-watch:
			if err := s.applyBatch(b, ok); err != nil {
				return true, err
			}
		case err := <-failed:
			return true, err
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
}

// bases returns the objects as the managers had them, without the changes of this node.
func (s *Store) bases() []meta.Object {
	s.objects.mu.Lock()
	defer s.objects.mu.Unlock()
	all := make([]meta.Object, 0, len(s.objects.entries))
	for _, e := range s.objects.entries {
		if e.base != nil {
			all = append(all, e.base)
		}
	}
	return all
}

// applyList applies a list. Objects that are not in it are gone, except those that were made here.
func (s *Store) applyList(all []meta.Object, rev store.Revision) error {
	s.objects.mu.Lock()
	defer s.objects.mu.Unlock()
	theirs := make(map[meta.Key]meta.Object, len(all))
	for _, o := range all {
		theirs[o.Key()] = o
	}
	if err := s.checkAnchor(theirs[s.config.Anchor]); err != nil {
		return err
	}
	if rev < s.objects.seen {
		return fmt.Errorf("%w: revision %d, and %d was seen", errOutdated, rev, s.objects.seen)
	}
	keys := slices.Collect(maps.Keys(theirs))
	for key, e := range s.objects.entries {
		if theirs[key] == nil && e.base != nil {
			keys = append(keys, key)
		}
	}
	clear(s.objects.deletedAt)
	s.objects.applyRemote(keys, theirs, rev)
	s.connected(rev, len(all))
	for _, e := range s.objects.entries {
		e.retryAt = time.Time{}
	}
	chans.Notify(s.objects.unsent)
	return nil
}

// connected records that the managers are there.
func (s *Store) connected(rev store.Revision, objects int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.disconnectedSince.IsZero() {
		s.config.Log.Info("connected to the managers", "revision", rev, "objects", objects)
	}
	s.disconnectedSince, s.rejected = time.Time{}, nil
}

// checkAnchor fails if the managers belong to another cluster.
func (s *Store) checkAnchor(anchor meta.Object) error {
	if anchor == nil {
		return fmt.Errorf("%w: the managers have no %s", ErrWrongCluster, s.config.Anchor)
	}
	if err := s.config.CheckAnchor(anchor); err != nil {
		return fmt.Errorf("%w: %w", ErrWrongCluster, err)
	}
	return nil
}

// applyBatch applies a commit.
func (s *Store) applyBatch(b store.Batch, ok bool) error {
	if !ok {
		return fmt.Errorf("the watch ended: %w", store.ErrUnavailable)
	}
	if b.Err != nil {
		return b.Err
	}
	s.objects.mu.Lock()
	defer s.objects.mu.Unlock()
	var keys []meta.Key
	theirs := map[meta.Key]meta.Object{}
	for _, c := range b.Changes {
		if c.Key == s.config.Anchor {
			if err := s.checkAnchor(c.Object); err != nil {
				return err
			}
		}
		if s.objects.isOutdated(c) {
			continue
		}
		keys = append(keys, c.Key)
		theirs[c.Key] = c.Object
	}
	maps.DeleteFunc(s.objects.deletedAt, func(_ meta.Key, at store.Revision) bool { return at <= b.Revision })
	s.objects.applyRemote(keys, theirs, b.Revision)
	return nil
}
