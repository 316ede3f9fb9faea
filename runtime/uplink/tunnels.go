package uplink

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
)

// Dial returns the API of one manager.
func (u *Uplink) Dial(address string) (*client.Store, error) {
	return client.Dial(address, client.Options{TLS: u.identity.TLS(), Machine: u.machine})
}

// ServeTunnels lets every manager call this node, each over a connection of its own, since people turn to any of them.
func (u *Uplink) ServeTunnels(ctx context.Context, serve func(net.Listener) error) {
	var work sync.WaitGroup
	defer work.Wait()
	tunnels := map[string]context.CancelFunc{}
	for ctx.Err() == nil {
		u.mu.Lock()
		managers, moved := u.managers, u.moved
		u.mu.Unlock()
		for address, end := range tunnels {
			if !slices.Contains(managers, address) {
				end()
				delete(tunnels, address)
			}
		}
		for _, address := range managers {
			if tunnels[address] == nil {
				var inner context.Context
				inner, tunnels[address] = context.WithCancel(ctx)
				work.Go(func() { u.keepTunnel(inner, address, serve) })
			}
		}
		select {
		case <-moved:
		case <-ctx.Done():
		}
	}
	for _, end := range tunnels {
		end()
	}
}

// tunnelInterval is the wait before a manager is tried again. Most likely it is switched off.
const tunnelInterval = 3 * time.Second

func (u *Uplink) keepTunnel(ctx context.Context, address string, serve func(net.Listener) error) {
	for ctx.Err() == nil {
		if err := u.serveTunnel(ctx, address, serve); err != nil && ctx.Err() == nil {
			u.log.V(1).Info("a manager cannot call this node", "manager", address, "cause", err.Error())
			delay.Sleep(ctx, tunnelInterval)
		}
	}
}

// serveTunnel opens a new connection each time, and closes it when its certificate was replaced.
func (u *Uplink) serveTunnel(ctx context.Context, address string, serve func(net.Listener) error) error {
	renewed := u.afterRenewal()
	s, err := u.Dial(address)
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-renewed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return s.Membership.ServeTunnel(ctx, serve)
}
