package proxy

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
)

// listenCheck finds out whether anything listens at the port of a backend. Only a refusal counts, which comes from the
// task's own kernel. A timeout may be the network's fault.
type listenCheck struct {
	changed      chan struct{} // is notified when the result of closedPorts may have changed
	hasAccepted  atomic.Bool
	wasProbed    atomic.Bool  // by checkPorts
	refusedSince atomic.Int64 // by uptime; 0 unless the last answer was a refusal
	polling      atomic.Bool
	reported     atomic.Value // the v1.ClosedPort of the last notification
}

// checkPorts waits a moment for the present state of the routes that have no backend which is known to listen.
// Otherwise a new route would be ready too early, and a task that has just begun to listen would count as closed.
func (s *server) checkPorts() {
	ctx, cancel := context.WithTimeout(context.Background(), s.limits.settle)
	defer cancel()
	doubtful := map[*backend]bool{}
	for _, r := range s.table.Load().targets() {
		if slices.ContainsFunc(r.backends, (*backend).listens) {
			continue
		}
		for _, b := range r.backends {
			if isNew := !b.listening.wasProbed.Swap(true); isNew || b.listening.isRefusing() {
				doubtful[b] = true
			}
		}
	}
	var probes sync.WaitGroup
	for b := range doubtful {
		probes.Go(func() { b.probe(ctx) })
	}
	probes.Wait()
}

// connect dials the backend, and learns from the outcome.
func (b *backend) connect(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := dialer.DialContext(ctx, network, address)
	c := &b.listening
	switch {
	case err == nil:
		isFirst, hasRefused := !c.hasAccepted.Swap(true), c.refusedSince.Swap(0) != 0
		if isFirst || hasRefused {
			c.reported.Store(v1.ClosedPort(""))
			chans.Notify(c.changed)
		}
		return conn, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		c.refusedSince.CompareAndSwap(0, uptime())
		if state := c.closed(); c.reported.Swap(state) != state {
			chans.Notify(c.changed)
		}
		b.pollWhileRefusing()
	}
	return nil, dialError{err}
}

// probe connects to the backend without sending anything.
func (b *backend) probe(ctx context.Context) {
	if conn, err := b.connect(ctx, "tcp", b.address); err == nil {
		_ = conn.Close()
	}
}

// pollWhileRefusing probes the backend until it accepts a connection, since nothing announces that. The pause is a
// tenth of the time that the backend has refused.
func (b *backend) pollWhileRefusing() {
	c := &b.listening
	if !c.isRefusing() || b.removed.Load() || c.polling.Swap(true) {
		return
	}
	time.AfterFunc(min(max(c.refusedFor()/10, minListenPause), maxListenPause), func() {
		if c.isRefusing() && !b.removed.Load() {
			b.probe(context.Background())
		}
		c.polling.Store(false)
		b.pollWhileRefusing()
	})
}

func (c *listenCheck) isRefusing() bool { return c.refusedSince.Load() != 0 }

func (c *listenCheck) refusedFor() time.Duration {
	since := c.refusedSince.Load()
	if since == 0 {
		return 0
	}
	return time.Duration(uptime() - since)
}

// closed returns "" if the backend listens, or if that is not known.
func (c *listenCheck) closed() v1.ClosedPort {
	switch refused := c.refusedFor(); {
	case !c.isRefusing(), c.hasAccepted.Load() && refused < listenGap:
		return ""
	case refused < listenGrace:
		return v1.ClosedRecently
	}
	return v1.ClosedLong
}

func (b *backend) listens() bool { return b.listening.hasAccepted.Load() && b.listening.closed() == "" }

// closedPorts returns host.IngressState.ClosedPorts. One backend that listens is enough, since requests go on to it.
// One that may be starting keeps a port from counting as closed for long.
func (s *server) closedPorts() (all map[string]v1.ClosedPort) {
	open := map[string]bool{}
	for _, r := range s.table.Load().targets() {
		for _, b := range r.backends {
			open[r.backendURL] = open[r.backendURL] || b.listens()
			if state := b.listening.closed(); state != "" && all[r.backendURL] != v1.ClosedRecently {
				meta.SetEntry(&all, r.backendURL, state)
			}
		}
	}
	for url, listens := range open {
		if listens {
			delete(all, url)
		}
	}
	return all
}
