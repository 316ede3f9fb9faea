package volumes

import (
	"context"
	"fmt"
	"sync"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// meetings brings the connections together on which a standby asks for the volumes of a set. Each has been checked for
// its own volume, and nothing is captured before all have come.
type meetings struct {
	mu   sync.Mutex
	open map[string]*meeting
}

type meeting struct {
	*blocks.Meeting
	parties int
}

// join returns the meeting for a request. leave fails those that still wait in it.
func (all *meetings) join(node string, request message, snapshots *Snapshots) (_ *blocks.Meeting, leave func(cause error)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	key := fmt.Sprintf("%q %d %q", node, request.Round, request.Set)
	m := all.open[key]
	if m == nil {
		m = &meeting{Meeting: blocks.NewMeeting(len(request.Set), func(ctx context.Context, o []blocks.Options) ([]blocks.Result, error) {
			return snapshots.CaptureTogether(ctx, request.Set, o)
		})}
		meta.SetEntry(&all.open, key, m)
	}
	m.parties++
	return m.Meeting, func(cause error) {
		m.Cancel(cause)
		all.mu.Lock()
		defer all.mu.Unlock()
		if m.parties--; m.parties == 0 {
			delete(all.open, key)
		}
	}
}
