package sites

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/policy/batches"
)

func TestPostsOfReboots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, sites: map[string]fleet.State{}, changed: make(chan struct{})}
		var stop batches.Stop
		set := func(s batches.Stop) {
			o.mu.Lock()
			stop = s
			o.mu.Unlock()
			o.set(fleet.Silent, "a")
		}
		n := rebootNotices{Changed: o.Changed, Send: o.send, Retry: time.Minute, File: filepath.Join(t.TempDir(), "posted")}
		n.Stop = func() batches.Stop {
			o.mu.Lock()
			defer o.mu.Unlock()
			return stop
		}
		ctx, kill := context.WithCancel(t.Context())
		go n.Run(ctx)
		o.expect()

		o.setDown(true)
		set(batches.Stop{Since: time.Now(), Sites: []string{"a"}})
		o.expect()
		o.setDown(false)
		o.expect("reboots RebootsStopped")
		kill()
		go n.Run(t.Context())
		o.expect()
		time.Sleep(remindAfter)
		o.expect("reboots RebootsOverdue")
		set(batches.Stop{})
		o.expect("reboots RebootsResumed")
	})
}
