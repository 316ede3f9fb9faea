package fake

import (
	"cmp"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

const leaseRetry = time.Second

// lease is that of a container that is the only writer of a share: its process ends with the lease, whether warren runs or not.
type lease struct {
	length    time.Duration // 0 if it needs none
	granted   time.Duration // the length of the last one
	renewAt   time.Time
	expiresAt time.Time // zero while there is none

	leasedVolumes []string // local ones with automatic failover, by ID
}

// term returns how long a lease lasts, or 0 if none is needed.
func (l *lease) term() time.Duration {
	if len(l.leasedVolumes) == 0 {
		return l.length
	}
	return min(cmp.Or(l.length, v1.StandbyLease), v1.StandbyLease)
}

// renewInterval returns the time between two renewals.
func (l *lease) renewInterval() time.Duration {
	if len(l.leasedVolumes) == 0 {
		return l.granted / 4
	}
	return l.granted / 6
}

// extendLease reports whether everybody who has a say has confirmed a lease.
func (m *Machine) extendLease(b *container, begins bool) bool {
	if !m.ready {
		return false
	}
	length, confirmed := b.term(), true
	for _, id := range b.leasedVolumes {
		granted, ok := m.confirmWriter(id)
		length, confirmed = min(length, granted), confirmed && ok
	}
	asksManagers := b.length != 0 && m.ConfirmLease != nil
	if !confirmed || asksManagers && !m.ConfirmLease(cmp.Or(b.life.Within, b.Name), b.life.UID, begins) {
		return false
	}
	b.granted = length
	if end := m.after(length); begins || end.After(b.expiresAt) {
		b.expiresAt = end
	}
	return true
}

func (b *container) acquireLease() error {
	m := b.machine
	b.length = b.life.Task.Template.Lease()
	m.admitWriter(b)
	if b.term() == 0 {
		return b.releaseLease()
	}
	if !m.extendLease(b, true) {
		return lifecycle.Wait{Retry: leaseRetry, Phase: host.Pulling, Reason: v1.ReasonUndelivered, Message: "waits for a lease"}
	}
	b.renewAt = m.Now().Add(b.renewInterval())
	return nil
}

func (b *container) releaseLease() error {
	b.lease = lease{}
	return nil
}

func (m *Machine) renew(b *container) {
	m.extendLease(b, false)
	b.renewAt = m.Now().Add(b.renewInterval())
}

// expireLease ends the process whose lease has expired, if there is one.
func (m *Machine) expireLease(b *container) {
	b.expiresAt, b.renewAt = time.Time{}, time.Time{}
	m.kill(b, lifecycle.CodeKilled, host.ReasonLost)
}
