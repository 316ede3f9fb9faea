package volumes

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/delay"
)

// maxLeaseIdle is how long a connection is kept for the next renewal, which saves a TLS handshake each time.
const maxLeaseIdle = 10 * time.Second

// leaseConn is an idle connection to the standby.
type leaseConn struct {
	net.Conn
	node   string
	closer *time.Timer
}

// confirmWriter returns the length of a lease that a writer of a volume may have, if that began before the call.
func (k *primaries) confirmWriter(ctx context.Context, id string, mayBeShort bool) (time.Duration, error) {
	for {
		var r standby.Request
		var terms standby.Terms
		var excused bool
		err := k.withPrimary(id, func(p *standby.Primary) {
			r = p.Request(leases.BootTime())
			terms, excused = p.Terms, p.Excused()
		})
		if !mayBeShort {
			r.Lease = 0
		}
		if err != nil || !terms.Leased() {
			return r.Duration(), err
		}
		ask := k.askForLease
		if r.Behind != 0 && !excused {
			ask = k.announceAndAsk
		}
		verdict, granted := ask(ctx, terms.Node, id, r), false
		if err := k.withPrimary(id, func(p *standby.Primary) { granted = p.Decide(r, verdict) }); err != nil || granted {
			return r.Duration(), err
		}
		if verdict == standby.Refused {
			return 0, fmt.Errorf("volume %s is going to its standby on node %s", nameOf(id), terms.Node)
		}
		if !delay.Sleep(ctx, askAgain) {
			return 0, fmt.Errorf("neither the managers nor the standby on node %s answer", terms.Node)
		}
	}
}

// announceAndAsk is askForLease for a request that the managers can grant only once the agent has reported it. It keeps
// asking them while the standby is silent, as the old node is after a failover.
func (k *primaries) announceAndAsk(ctx context.Context, node, id string, r standby.Request) standby.Verdict {
	k.notify()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	recorded := make(chan standby.Verdict, 1)
	go func() {
		verdict := k.awaitRecord(ctx, id, r)
		if recorded <- verdict; verdict != standby.Unknown {
			cancel()
		}
	}()
	verdict := k.askForLease(ctx, node, id, r)
	cancel()
	return cmp.Or(verdict, <-recorded)
}

// askForLease asks the managers, and then the standby if they do not answer or leave it to that.
func (k *primaries) askForLease(ctx context.Context, node, id string, r standby.Request) standby.Verdict {
	peers := k.peers.Load()
	var timeout time.Duration
	var wantsToDelegate bool
	err := k.withPrimary(id, func(p *standby.Primary) {
		now := leases.BootTime()
		timeout, wantsToDelegate = p.Timeout(now), p.WantsToDelegate(now)
	})
	if err != nil || peers == nil {
		return standby.Unknown
	}
	soon, cancel := context.WithTimeout(ctx, timeout)
	verdict := peers.Confirm(soon, id, r)
	cancel()
	if verdict == standby.Deferred && r.Delegation <= 0 {
		k.notify() // the revocation is not on record, and the agent may be backing off after a failed commit
	}
	switch {
	case verdict == standby.Unknown && (peers.DiskIsBroken() || k.keeper.hides(id)):
		// The standby would wait for a node that cannot serve.
	case verdict == standby.Unknown, verdict == standby.Deferred:
		return k.renewAtStandby(ctx, node, id, r, timeout)
	case verdict == standby.Granted && wantsToDelegate:
		go k.renewAtStandby(peers.ctx, node, id, r, timeout) // a dead standby must not hold up the lease
	}
	return verdict
}

// renewAtStandby asks the standby for a lease. The result may begin or revoke a delegation.
func (k *primaries) renewAtStandby(ctx context.Context, node, id string, r standby.Request, timeout time.Duration) standby.Verdict {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	verdict, _ := k.askStandby(ctx, node, id, r)
	if verdict == standby.Granted { // AdmitWriter need not ask, which would count as a renewal and delay a failover
		k.byID.get(id).upToDate.Store(true)
	}
	changed := false
	_ = k.withPrimary(id, func(p *standby.Primary) { changed = p.Answered(r, verdict, leases.BootTime()) }) // the terms have been read
	if changed {
		k.notify()
	}
	return verdict
}

func (k *primaries) askStandby(ctx context.Context, node, id string, r standby.Request) (standby.Verdict, error) {
	peers := k.peers.Load()
	if peers == nil {
		return standby.Unknown, host.ErrNotReady
	}
	p, request := k.byID.get(id), message{Verb: verbLease, Data: id, Request: r}
	if idle := p.idle.Swap(nil); idle != nil && idle.node == node && idle.closer.Stop() {
		if verdict, err := p.ask(ctx, node, idle.Conn, request); err == nil {
			return verdict, nil
		}
		// The standby may have restarted since.
	}
	conn, err := peers.Dial(ctx, node)
	if err != nil {
		return standby.Unknown, err
	}
	return p.ask(ctx, node, conn, request)
}

// ask keeps the connection only if it has got its answer, so that a late one is never taken for the next.
func (p *primary) ask(ctx context.Context, node string, conn net.Conn, request message) (standby.Verdict, error) {
	hangUp := func() { _ = conn.Close() }
	stop := context.AfterFunc(ctx, hangUp)
	reply, err := exchange(conn, request)
	if stop() && err == nil {
		p.idle.Store(&leaseConn{conn, node, time.AfterFunc(maxLeaseIdle, hangUp)})
	} else {
		hangUp()
	}
	return reply.Verdict, err
}
