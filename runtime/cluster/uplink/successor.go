package uplink

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// The successor of a manager has another address and another key in the mesh, so no sighting leads to it. But it tries
// to open a tunnel to this node, which shows where it is. See hack/design/succession.md.

// Anybody on the network can pose as a stranger, so the queue is short and the queries are paced.
const (
	maxStrangers    = 8
	strangerTimeout = 4 * time.Second
	strangerPause   = 200 * time.Millisecond
)

// NoteStranger queues an address at which a successor may be. It never blocks: a successor tries again.
func (u *Uplink) NoteStranger(ip netip.Addr) {
	select {
	case u.strangers <- ip:
	default:
	}
}

// FollowSuccessors turns to each stranger that has replaced a manager after the revision that seen returns, until ctx
// ends. It follows no manager that was merely recovered, since that may be a rehearsal.
func (u *Uplink) FollowSuccessors(ctx context.Context, seen func() store.Revision) {
	for {
		select {
		case <-ctx.Done():
			return
		case ip := <-u.strangers:
			for _, address := range u.withKnownPorts(ip) {
				switch epoch, err := u.successorEpoch(ctx, address); {
				case err != nil:
					u.log.V(1).Info("cannot query a machine that calls this node", "address", address, "cause", err.Error())
				case epoch > seen():
					u.turnTo(address)
				default:
					u.log.V(1).Info("a manager that calls this node is no new successor", "address", address)
				}
			}
			delay.Sleep(ctx, strangerPause)
		}
	}
}

// withKnownPorts returns an IP address with each port that a manager has had.
func (u *Uplink) withKnownPorts(ip netip.Addr) (all []string) {
	for _, known := range u.Managers() {
		_, port, _ := net.SplitHostPort(known)
		all = append(all, net.JoinHostPort(ip.String(), port))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// successorEpoch asks whoever is at an address. TLS fails unless that is a manager of this cluster.
func (u *Uplink) successorEpoch(ctx context.Context, address string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, strangerTimeout)
	defer cancel()
	direct := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) }
	api, err := client.Dial(address, client.Options{TLS: u.identity.TLS(), Machine: u.machine, Dial: direct})
	if err != nil {
		return 0, err
	}
	defer api.Close()
	return api.Membership.SuccessorEpoch(ctx)
}

// turnTo forgets all managers but one, also on disk: the machine that it has replaced may come back.
func (u *Uplink) turnTo(address string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	only := []string{address}
	if slices.Equal(u.managers, only) {
		return
	}
	u.log.Info("another machine has replaced a manager; following it", "address", address)
	if u.conn != nil {
		_ = u.conn.Close()
	}
	u.managers, u.next, u.conn, u.failures = only, 0, nil, 0
	u.changed.Broadcast()
	u.setManagers(only)
}
