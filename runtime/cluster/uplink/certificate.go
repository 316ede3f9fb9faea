package uplink

import (
	"context"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
)

// renewInterval is the wait after a failed renewal, for which there are 45 days, and how often the time of day is read, which may be set.
// With an expired certificate nothing else works, so the wait is short.
const renewInterval, expiredInterval = time.Hour, 2 * time.Second

// KeepCertificate renews the certificate in time, until ctx ends.
func (u *Uplink) KeepCertificate(ctx context.Context) {
	reported := false
	for wait := time.Duration(0); ; {
		asked := u.awaitRenewal(ctx, wait)
		if ctx.Err() != nil {
			return
		}
		if wait = min(u.renewIn(), renewInterval); wait > 0 && !asked {
			continue
		}
		if _, err := u.Renew(ctx); err != nil {
			if wait = renewInterval; asked || u.identity.Expired() || u.identity.Outdated() {
				wait = expiredInterval
			}
			if !reported || wait == renewInterval {
				u.log.Error(err, "cannot renew the certificate, trying again", "expires", u.identity.Expires(), "wait", wait.String())
			}
			reported = true
			if asked {
				delay.Sleep(ctx, wait)
				chans.Notify(u.renewNow)
			}
			continue
		}
		reported, wait = false, 0
		select {
		case <-u.renewNow: // that was about the old certificate
		default:
		}
		u.mu.Lock()
		u.renewed.Broadcast()
		if u.conn != nil {
			_ = u.conn.Close() // the next one shows the new certificate: a manager sees that of a connection only once
		}
		u.mu.Unlock()
		u.OnRenewed()
		u.log.Info("certificate renewed", "expires", u.identity.Expires())
		delay.Sleep(ctx, expiredInterval) // managers whose clocks disagree may ask for one renewal after the other
	}
}

// awaitRenewal waits for so long, or until ctx ends. It returns true as soon as a renewal is asked for.
func (u *Uplink) awaitRenewal(ctx context.Context, wait time.Duration) (asked bool) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-u.renewNow:
		return true
	case <-t.C:
	case <-ctx.Done():
	}
	return false
}

// RenewOutdated renews the certificate at once if another authority signs now.
func (u *Uplink) RenewOutdated() {
	if u.identity.Outdated() {
		chans.Notify(u.renewNow)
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
func (u *Uplink) Renew(ctx context.Context) (rpc.RenewResult, error) {
	csr, err := u.identity.CSR()
	if err != nil {
		return rpc.RenewResult{}, err
	}
	r, err := u.Conn.Membership.Renew(ctx, csr)
	if err != nil {
		return r, err
	}
	return r, u.identity.SetCertificate(r.Certificate)
}

// checkRefusal renews the certificate at once if a manager says that it has expired: its clock counts, whatever that of this machine says.
func (u *Uplink) checkRefusal(err error) {
	if pki.IsRefusedAsExpired(err) {
		chans.Notify(u.renewNow)
	}
}
