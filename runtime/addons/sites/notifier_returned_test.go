package sites

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// returnedTo is a relay whose only site may have a returned box.
type returnedTo struct {
	*office
	boxes []relay.ReturnedBox
}

func (r returnedTo) Sites() []relay.Site { return []relay.Site{{Name: "shop", ReturnedBoxes: r.boxes}} }

func TestReturnedBoxIsPostedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, file := &office{t: t, changed: make(chan struct{})}, filepath.Join(t.TempDir(), "posted")
		runWith := func(boxes ...relay.ReturnedBox) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			n := notifier{Relay: returnedTo{o, boxes}, Send: o.send, Delay: time.Minute}
			var done sync.WaitGroup
			done.Go(func() { n.RunReturns(ctx, file) })
			done.Wait()
		}
		box := relay.ReturnedBox{Node: "n1"}
		o.down = true
		runWith(box)
		if len(o.ids) < 2 || len(slices.Compact(o.ids)) != 1 {
			t.Errorf("the IDs of the attempts = %q, want several that are the same", o.ids)
		}
		o.down = false
		runWith(box)
		runWith(box)
		runWith()
		runWith()
		if want := []string{"shop UnsavedData", "shop UnsavedData"}; !slices.Equal(o.posts, want) {
			t.Errorf("posts = %q, want the notice and its end", o.posts)
		}
	})
}
