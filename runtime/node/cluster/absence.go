package cluster

import (
	"context"
	"errors"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// announceTimeout is how long a stop waits for the managers. It leaves half of the stop's time to the other parts.
const announceTimeout, announceRetry = 5 * time.Second, 100 * time.Millisecond

// AnnounceStop tells the leader that the coming silence is planned, and that the tasks keep running. The agent takes
// that back at the next start. It tries even if the node counts as disconnected, since the link may just have healed.
func (l *Link) AnnounceStop(ctx context.Context) {
	if !l.IsWorker() && len(l.Member.OtherMembers()) == 0 {
		return // nobody is left to judge this node
	}
	if err := recordStop(ctx, l.uncached(), l.Name); err != nil {
		l.Member.Log.Info("cannot tell the managers that this stop is planned", "cause", err.Error())
	}
}

// recordStop tries markStopped until announceTimeout. Calls fail at once while a connection is being opened again, or a
// leader is being elected.
func recordStop(ctx context.Context, s store.Store, name string) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for {
		err := markStopped(ctx, s, name)
		temporary := errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrUnavailable)
		if !temporary || !delay.Sleep(ctx, announceRetry) {
			return err
		}
	}
}

func markStopped(ctx context.Context, s store.Store, name string) error {
	o, err := s.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	if err != nil {
		return err
	}
	stopped := o.Clone().(*v1.Node)
	stopped.Status.Stopped = true
	_, err = s.Commit(ctx, store.UpdateOp(stopped))
	return err
}
