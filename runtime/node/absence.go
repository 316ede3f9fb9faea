package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/nodeaddr"
	"warren.io/warren/runtime/store"
)

// announceTimeout is how long a stop waits for the managers.
const announceTimeout = 2 * time.Second

// announceStop tells the leader that the coming silence is planned, and that the tasks keep running. The agent takes
// that back at the next start.
func (n *node) announceStop(ctx context.Context) error {
	planned := errors.Is(context.Cause(n.ctx), context.Canceled)
	if !planned || n.api.tasks.Load() || n.disconnected() {
		return nil
	}
	managers := n.store
	if n.id.IsWorker() {
		managers = n.worker.uplink.Store() // the cache would keep it until the next start
	} else if len(n.member.OtherMembers()) == 0 {
		return nil // nobody is left to judge this node
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	err := markStopped(ctx, managers, n.id.Name)
	for errors.Is(err, store.ErrConflict) && ctx.Err() == nil {
		err = markStopped(ctx, managers, n.id.Name)
	}
	if err != nil {
		n.Log.Info("cannot tell the managers that this stop is planned", "cause", err.Error())
	}
	return nil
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

// isOffline reports whether this machine has links to other machines, and none of them has a carrier.
func (n *node) isOffline() bool {
	links, err := net.Interfaces()
	if err != nil {
		return false
	}
	own, _ := netip.ParseAddr(nodeaddr.Host(n.Advertise)) // a name is on no link
	hasUplink := false
	for _, l := range links {
		isUplink := netif.IsUplink(l.Name)
		hasUplink = hasUplink || isUplink && len(l.HardwareAddr) > 0
		if l.Flags&net.FlagRunning != 0 && (isUplink || reaches(l, own)) {
			return false
		}
	}
	return hasUplink
}

// reaches reports whether an address is in a network of a link. Nodes may be guests on a bridge of this machine.
func reaches(l net.Interface, address netip.Addr) bool {
	all, _ := l.Addrs() // a link that is gone reaches nothing
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Contains(address) {
			return true
		}
	}
	return false
}
