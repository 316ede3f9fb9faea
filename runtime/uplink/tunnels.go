package uplink

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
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

// renewInterval is the wait after a failed renewal, for which there are 45 days. With an expired certificate nothing else works, so the wait is
// short.
const renewInterval, expiredInterval = time.Hour, 2 * time.Second

// KeepCertificate renews the certificate in time, until ctx ends.
func (u *Uplink) KeepCertificate(ctx context.Context) {
	reported := false
	for wait := u.renewIn(); u.renewalDue(ctx, wait); wait = u.renewIn() {
		pause := renewInterval
		if u.identity.Expired() || u.identity.Outdated() {
			pause = expiredInterval
		}
		if _, err := u.Renew(ctx); err != nil {
			if !reported || pause == renewInterval {
				u.log.Error(err, "cannot renew the certificate, trying again", "expires", u.identity.Expires(), "wait", pause.String())
			}
			reported = true
			delay.Sleep(ctx, pause)
			continue
		}
		reported = false
		u.mu.Lock()
		close(u.renewed)
		u.renewed = make(chan struct{})
		if u.conn != nil {
			_ = u.conn.Close() // the next one shows the new certificate: a manager sees that of a connection only once
		}
		u.mu.Unlock()
		u.OnRenewed()
		u.log.Info("certificate is renewed", "expires", u.identity.Expires())
	}
}

// renewalDue waits until the certificate is to be renewed. It returns false if ctx ends before.
func (u *Uplink) renewalDue(ctx context.Context, wait time.Duration) bool {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-u.renewNow:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// RenewOutdated renews the certificate at once if another authority signs now.
func (u *Uplink) RenewOutdated() {
	if !u.identity.Outdated() {
		return
	}
	select {
	case u.renewNow <- struct{}{}:
	default:
	}
}

// renewIn returns when the certificate is to be renewed: at once if this node was a manager.
func (u *Uplink) renewIn() time.Duration {
	if u.identity.Role() != v1.RoleWorker || u.identity.Outdated() {
		return 0
	}
	return u.identity.RenewIn()
}

// Renew renews the certificate. The managers may have made this node one of them: then the result has the role and what a manager needs.
func (u *Uplink) Renew(ctx context.Context) (client.RenewResult, error) {
	csr, err := u.identity.CSR()
	if err != nil {
		return client.RenewResult{}, err
	}
	r, err := u.Conn.Membership.Renew(ctx, csr)
	if err != nil {
		return r, err
	}
	return r, u.identity.SetCertificate(r.Certificate)
}
