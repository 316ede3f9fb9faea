package nodes

import (
	"sync"
	"time"
)

// Heartbeats is a Liveness fed by heartbeats. Create one with NewHeartbeats when a leader's term begins, so that each node gets a full
// grace period. It only uses the leader's own clock, since the clocks of nodes may be wrong by years.
type Heartbeats struct {
	// OnReturn is called when a node is heard again after a silence that matters.
	OnReturn func(node string)
	// Machines returns the machines that claim to be a node, see Liveness. It may be nil.
	Machines func(node string) (all []Machine, sure bool)
	// Self is the leader's own node. If it is "", the leader never suspects that it is cut off.
	Self string
	// Offline reports whether the leader's machine has no network at all. It may be nil.
	Offline func() bool
	// LinkLost reports whether the link of the leader's address has no carrier. It may be nil.
	LinkLost func() bool

	mu sync.Mutex
	// lastUsed is the time of the last call. The leader's own node sends heartbeats, too: if nothing was heard for long, this process
	// was suspended.
	lastUsed time.Time
	// silence is the length of a silence that matters. Until it is set, OnReturn is called for every heartbeat.
	silence    time.Duration
	heard      map[string]time.Time
	firstAsked map[string]incarnation
	silences   map[string]silence // the latest of each node
	load       load
	// back are the nodes that have been heard since a cold start. It is nil if the term did not begin with one.
	back map[string]bool
	// isolated is set while the leader may be cut off. Until isolatedUntil no node goes Down.
	isolated      bool
	isolatedUntil time.Time
}

// incarnation is when a node with a UID was first asked about.
type incarnation struct {
	uid int64
	at  time.Time
}

// NewHeartbeats returns an empty table. The grace period of a node begins when it is first asked about.
func NewHeartbeats(now time.Time, returned func(node string)) *Heartbeats {
	return &Heartbeats{OnReturn: returned, lastUsed: now, heard: map[string]time.Time{}, firstAsked: map[string]incarnation{},
		silences: map[string]silence{}}
}

// ColdStart records that this is the first leader since its machine has booted, so that the other nodes may be booting, too.
func (b *Heartbeats) ColdStart(self string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.back = map[string]bool{self: true}
}

// MayBeBooting implements Liveness.
func (b *Heartbeats) MayBeBooting(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.back != nil && !b.back[node]
}

// Beat records a heartbeat.
func (b *Heartbeats) Beat(node string, now time.Time) {
	b.mu.Lock()
	b.checkPause(now)
	last, known := b.heard[node]
	b.heard[node] = now
	b.endIsolation(node, now)
	if b.back != nil {
		b.back[node] = true
	}
	matters := b.silence
	b.mu.Unlock()
	if b.OnReturn != nil && (!known || now.Sub(last) >= matters) {
		b.OnReturn(node)
	}
}

// LastHeard implements Liveness.
func (b *Heartbeats) LastHeard(node string, uid int64, now time.Time) (time.Time, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checkPause(now)
	m, ok := b.firstAsked[node]
	if !ok || m.uid != uid {
		m = incarnation{uid, now}
		b.firstAsked[node] = m
	}
	t, heard := b.heard[node]
	if m.at.After(t) {
		heard = heard && now.Sub(t) < b.silence // a leader that was suspended may have missed the beginning of the silence
		t = m.at                                // it registered: that counts as a heartbeat
	}
	return t, heard
}

// Claimants implements Liveness.
func (b *Heartbeats) Claimants(node string) ([]Machine, bool) {
	if b.Machines == nil {
		return nil, true
	}
	return b.Machines(node)
}

// SetGracePeriod implements Liveness.
func (b *Heartbeats) SetGracePeriod(silence time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.silence != 0 && b.silence != silence {
		b.reset()
	}
	b.silence = silence
}

// checkPause starts over if this process was suspended: nodes may have sent heartbeats all the time.
func (b *Heartbeats) checkPause(now time.Time) {
	if b.silence != 0 && now.Sub(b.lastUsed) >= b.silence {
		b.reset()
	}
	b.lastUsed = now
}

func (b *Heartbeats) reset() {
	clear(b.heard)
	clear(b.firstAsked)
}
