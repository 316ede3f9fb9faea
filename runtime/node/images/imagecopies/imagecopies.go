// Package imagecopies keeps on a manager what controllers/agent/images wants, and records in the store which images people have imported or
// pinned, and which they have removed.
package imagecopies

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// retryAfter is how long an image waits that no other node can send now.
const retryAfter = time.Minute

// Copies keeps the copies of one manager.
type Copies struct {
	// Images returns the images of this machine.
	Images func() (host.Images, error)
	// Source returns from where to fetch an image, or that it needs no copy. It may be nil.
	Source func(context.Context, host.ImageCopy) (from host.ImageSource, skip bool, err error)
	// DiskFull returns which disk is full, or "".
	DiskFull func() string
	Log      logr.Logger
	OnEvent  func(host.Event)

	mu      sync.Mutex
	want    []host.ImageCopy
	done    map[host.ImageCopy]bool // also if they are no longer here: whoever has removed them had a reason
	current host.ImageCopy
	cancel  context.CancelFunc // of the current one
	changed chans.Signal       // when SetImageCopies is called
	// unpinned are images that people have pinned here, and now told another manager that they no longer need it.
	unpinned []string
	waiting  bool // for space
}

// SetImageCopies implements host.ImageCopies.
func (c *Copies) SetImageCopies(want []host.ImageCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	still := map[host.ImageCopy]bool{}
	for _, w := range want {
		still[w] = true
	}
	for old := range c.done {
		if still[old] {
			continue
		}
		delete(c.done, old)
		if old.Pinned && !slices.ContainsFunc(want, func(w host.ImageCopy) bool { return w.Image == old.Image && w.Pinned }) {
			c.unpinned = append(c.unpinned, old.Image)
		}
	}
	if c.cancel != nil && !still[c.current] {
		c.cancel()
	}
	c.want = want
	c.changed.Broadcast()
}

// next returns the first image that may be missing and has not failed.
func (c *Copies) next(ctx context.Context, failed map[host.ImageCopy]bool) (context.Context, host.ImageCopy, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.want {
		if !c.done[w] && !failed[w] {
			c.current = w
			ctx, c.cancel = context.WithCancel(ctx)
			return ctx, w, true
		}
	}
	return ctx, host.ImageCopy{}, false
}

// finish notes what became of the current image. It may have left the set meanwhile.
func (c *Copies) finish(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	c.cancel = nil
	if err != nil {
		return
	}
	if c.done == nil {
		c.done = map[host.ImageCopy]bool{}
	}
	for _, w := range c.want {
		if w == c.current {
			c.done[w] = true
		}
	}
}

// Run fetches what is missing, one image at a time, until ctx ends.
func (c *Copies) Run(ctx context.Context) {
	failed, changed := map[host.ImageCopy]bool{}, c.changed.Next() // before trying, so that nothing is missed
	for ctx.Err() == nil {
		c.unpin(ctx)
		one, image, found := c.next(ctx, failed)
		if found {
			err := c.keep(one, image)
			if err != nil && one.Err() == nil {
				failed[image] = true
				c.Log.V(1).Info("cannot copy an image from other nodes yet", "image", image.Image, "cause", err.Error())
			}
			c.finish(err)
			continue
		}
		var again <-chan time.Time
		if len(failed) > 0 {
			again = time.After(retryAfter)
		}
		select {
		case <-changed: // another node may have become ready
		case <-again:
		case <-ctx.Done():
		}
		clear(failed)
		changed = c.changed.Next()
	}
}

func (c *Copies) unpin(ctx context.Context) {
	c.mu.Lock()
	names := c.unpinned
	c.unpinned = nil
	c.mu.Unlock()
	h, err := c.Images()
	for _, name := range names {
		if err == nil {
			_ = h.PinImage(ctx, name, false) // it may have been removed
		}
	}
}

func (c *Copies) keep(ctx context.Context, w host.ImageCopy) error {
	h, err := c.Images()
	if err != nil {
		return err
	}
	if full := c.DiskFull(); full != "" {
		if !c.waiting {
			c.OnEvent(host.Event{Warning: true, Reason: "ImageCopiesWait", Message: fmt.Sprintf("%s; this manager gets no copies of images until there is room", full)})
		}
		c.waiting = true
		return fmt.Errorf("copy %s: %s", w.Image, full)
	}
	c.waiting = false
	r := host.PullRequest{Image: w.Image, Digest: w.Digest, AllPlatforms: true, Exact: w.Exact, WhileNeeded: w.WhileNeeded}
	if c.Source != nil {
		var skip bool
		if r.Source, skip, err = c.Source(ctx, w); err != nil {
			return err
		}
		if skip {
			c.Log.Info("not copying an image from another site, since it came from a registry", "image", w.Image)
			return nil
		}
	}
	_, err = h.PullImage(ctx, r, func(host.Pull) error { return nil })
	return err
}
