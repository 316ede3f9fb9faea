package uplink

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
)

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

// checkRefusal is given the errors of calls to managers.
func (u *Uplink) checkRefusal(err error) {}
