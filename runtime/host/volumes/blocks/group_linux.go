package blocks

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// captures is a running Group.Capture. Its trees take each step together, as the parts of one tree would.
type captures []*capture

// Capture returns an index of each tree as one power cut would have left them all, or fails for all. It takes options for
// each tree, and always returns a result for each. The sinks of different trees are called at the same time.
func (g Group) Capture(ctx context.Context, options []Options) ([]Result, error) {
	results := make([]Result, len(g.Trees))
	isLive := slices.ContainsFunc(options, func(o Options) bool { return o.live })
	if isLive && len(g.Trees) > 1 {
		return results, errors.New("trees cannot be copied at one moment without a pause")
	}
	var all captures
	for i, t := range g.Trees {
		t.Freeze = g.Freeze
		c, err := t.begin(options[i])
		if err != nil {
			return results, &TreeError{i, err}
		}
		defer c.closeClones()
		defer c.held.close()
		all = append(all, c)
	}
	err := all.each(ctx, func(c *capture, _ context.Context) error { return c.scrub() })
	switch {
	case err != nil:
		return results, err
	case g.Freeze == nil || isLive:
		err = all.each(ctx, (*capture).once)
	default:
		err = all.converge(ctx, &Freezer{Limit: MaxPauseOf(options), Pauses: cmp.Or(g.Pauses, &Pauses{})})
	}
	at := slices.MinFunc(all, func(a, b *capture) int { return a.at.Compare(b.at) }).at
	for i, c := range all {
		c.at = at
		c.updateHot(ctx, err)
		if results[i].Stats = c.stats; err == nil {
			results[i] = c.result()
		}
	}
	return results, err
}

// each takes a step for all trees at the same time. The first error ends it for all.
func (all captures) each(ctx context.Context, step func(*capture, context.Context) error) error {
	running, ctx := errgroup.WithContext(ctx)
	for i, c := range all {
		running.Go(func() error {
			if err := step(c, ctx); err != nil {
				return &TreeError{i, err}
			}
			return nil
		})
	}
	return running.Wait()
}

// converge makes passes while the writers run until little is left to do, and the last one while they are frozen.
func (all captures) converge(ctx context.Context, freezer *Freezer) error {
	var sent int64 // by the last pass
	for n := 0; ; n++ {
		if err := all.each(ctx, func(c *capture, ctx context.Context) error { return c.look(ctx, n > 0) }); err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(c *capture) bool { return !c.next.same }) {
			for _, c := range all { // each entry has been as it is since before these walks, so all were at one moment
				c.accept(c.next.listing)
			}
			return nil
		}
		next := Forecast{Sent: sent}
		for _, c := range all {
			next.Pause += c.pauseFor(c.next)
			next.Work += allocated(c.next.files)
		}
		if next.Fits = next.Pause < freezer.Limit*4/5; !freezer.NeedsPass(next) {
			return all.finish(ctx, freezer)
		}
		before := all.sent()
		if err := all.each(ctx, (*capture).livePass); err != nil {
			return err
		}
		sent = all.sent() - before
	}
}

func (all captures) sent() (bytes int64) {
	for _, c := range all {
		bytes += c.stats.Sent
	}
	return bytes
}

// finish freezes the writers for the last pass, if that is likely to end in time.
func (all captures) finish(ctx context.Context, freezer *Freezer) error {
	var busy int64
	for _, c := range all {
		busy += allocated(c.next.changed)
	}
	busiest := slices.MaxFunc(all, func(a, b *capture) int { return cmp.Compare(allocated(a.next.changed), allocated(b.next.changed)) })
	if err := freezer.Check(busy, busiest.reflinks); err != nil {
		return err
	}
	byDir := slices.SortedFunc(slices.Values(all), func(a, b *capture) int { return cmp.Compare(a.Dir, b.Dir) })
	err := withTrackers(ctx, byDir, func() (err error) {
		if err := all.each(ctx, func(c *capture, ctx context.Context) error { return c.preparePause(ctx, c.next.deferred) }); err != nil {
			return err
		}
		var pause time.Duration
		pause, err = freezer.Freeze(ctx, all[0].Freeze, func(ctx context.Context) error { return all.each(ctx, (*capture).lastPass) })
		for _, c := range all {
			c.stats.Pause = pause
		}
		if err != nil {
			return err
		}
		return all.each(ctx, func(c *capture, _ context.Context) error { return c.completeExtracts(c.frozen) })
	})
	if err != nil {
		return err
	}
	return all.each(ctx, (*capture).deliver)
}

// withTrackers calls work with the locks of some trackers. All callers give them in one order, so that none deadlock.
func withTrackers(ctx context.Context, all []*capture, work func() error) error {
	if len(all) == 0 {
		return work()
	}
	return all[0].Tracker.use(ctx, func() error { return withTrackers(ctx, all[1:], work) })
}
