package node

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/nodeaddr"
	"warren.io/warren/runtime/store"
)

// announceTimeout is how long a stop waits for the managers. It leaves half of the stop's time to the other parts.
const announceTimeout, announceRetry = 5 * time.Second, 100 * time.Millisecond

// announceStop tells the leader that the coming silence is planned, and that the tasks keep running. The agent takes
// that back at the next start. It tries even if the node counts as disconnected, since the link may just have healed.
func (n *node) announceStop(ctx context.Context) error {
	planned := errors.Is(context.Cause(n.ctx), context.Canceled)
	if !planned || n.api.tasks.Load() {
		return nil
	}
	managers := n.store
	if n.id.IsWorker() {
		managers = n.worker.uplink.Store() // the cache would keep it until the next start
	} else if len(n.member.OtherMembers()) == 0 {
		return nil // nobody is left to judge this node
	}
	if err := recordStop(ctx, managers, n.id.Name); err != nil {
		n.Log.Info("cannot tell the managers that this stop is planned", "cause", err.Error())
	}
	return nil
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
	all, err := manifest.ListKinds(ctx, s, v1.NodeKind.Name)
	if err != nil {
		return err
	}
	var nodes []*v1.Node
	for _, o := range all {
		nodes = append(nodes, o.(*v1.Node))
	}
	if v1.ManagerLacking(nodes, v1.FeaturePlannedStop) != nil {
		return nil
	}
	o, err := s.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	if err != nil {
		return err
	}
	stopped := o.Clone().(*v1.Node)
	stopped.Status.Stopped = true
	_, err = s.Commit(ctx, store.UpdateOp(stopped))
	return err
}

// newCarrier returns the carrier of the address that findAddress has chosen.
func (n *node) newCarrier() *netif.Carrier {
	if own := nodeaddr.Fixed(n.Listen); own.IsValid() {
		return netif.NewCarrier(own, n.id.Identity().Link)
	}
	own, _ := netip.ParseAddr(nodeaddr.Host(n.Advertise)) // a name is on no link
	return netif.NewCarrier(own, "")
}

// followCarrier keeps track of the link that has this manager's address.
func (n *node) followCarrier(ctx context.Context) {
	if err := netif.WatchAddresses(ctx, false, n.carrier.Update); err != nil {
		n.Log.Error(err, "cannot watch which link has the address of this node")
	}
}

// isOffline reports whether this machine has no network at all.
func (n *node) isOffline() bool { return n.carrier.IsUnplugged() }

// isLinkLost reports whether the link of this node's address has no carrier.
func (n *node) isLinkLost() bool { return n.carrier.IsLost() }
