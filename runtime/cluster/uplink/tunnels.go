package uplink

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// Dial returns the API of one manager.
func (u *Uplink) Dial(address string) (*client.Store, error) {
	dial := func(ctx context.Context) (net.Conn, error) { return u.dialBeside(ctx, address) }
	return client.Dial(address, client.Options{TLS: u.identity.TLS(), Machine: u.machine, Dial: dial, DialVolume: dial})
}

// tunnel is a connection by which a manager calls this node.
type tunnel struct {
	manager   string
	pingAfter time.Duration
}

// ServeTunnels lets every manager call this node, each over a connection of its own, since people turn to any of them.
func (u *Uplink) ServeTunnels(ctx context.Context, serve func(net.Listener) error) {
	var work sync.WaitGroup
	defer work.Wait()
	open := map[tunnel]context.CancelFunc{}
	for ctx.Err() == nil {
		wanted, changed := u.tunnels()
		for t, end := range open {
			if !slices.Contains(wanted, t) {
				end()
				delete(open, t)
			}
		}
		for _, t := range wanted {
			if open[t] == nil {
				var inner context.Context
				inner, open[t] = context.WithCancel(ctx)
				work.Go(func() { u.keepTunnel(inner, t, serve) })
			}
		}
		chans.Wait(ctx, changed)
	}
	for _, end := range open {
		end()
	}
}

// tunnels returns the tunnels that this node needs until changed is closed. Where heartbeats are rare, to save bytes, so are pings.
func (u *Uplink) tunnels() (all []tunnel, changed <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, address := range u.managers {
		all = append(all, tunnel{address, max(client.DefaultPingAfter, 2*u.interval)})
	}
	return all, u.changed.Next()
}

// tunnelInterval is the wait before a manager is tried again, and grows to the interval of the heartbeats. Most likely it is switched off.
const tunnelInterval = 3 * time.Second

func (u *Uplink) keepTunnel(ctx context.Context, t tunnel, serve func(net.Listener) error) {
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		if err := u.serveTunnel(ctx, t, serve); err != nil && ctx.Err() == nil {
			u.log.V(1).Info("a manager cannot call this node", "manager", t.manager, "cause", err.Error())
			if failures++; time.Since(began) > client.DefaultPingAfter { // it has worked
				failures = 1
			}
			u.mu.Lock()
			longest := max(tunnelInterval, u.interval)
			u.mu.Unlock()
			delay.Sleep(ctx, delay.Backoff(failures, tunnelInterval, longest))
		}
	}
}

// serveTunnel opens a new connection each time, and closes it when its certificate was replaced.
func (u *Uplink) serveTunnel(ctx context.Context, t tunnel, serve func(net.Listener) error) error {
	renewed := u.renewed.Next()
	dial := func(ctx context.Context) (net.Conn, error) { return u.dialBeside(ctx, t.manager) }
	s, err := client.Dial(t.manager, client.Options{TLS: u.identity.TLS(), Machine: u.machine, PingAfter: t.pingAfter, Dial: dial})
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		chans.Wait(ctx, renewed)
		cancel()
	}()
	return s.Membership.ServeTunnel(ctx, serve)
}
