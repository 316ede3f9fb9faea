package relayserver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/chans"
)

const (
	// maxWaiting limits the boxes without an approval.
	maxWaiting = 2000
	// absentLifetime is how long a box stays in the list after it has lost its connection.
	absentLifetime = time.Hour
	// These are below the timeout of a client's request.
	recallTimeout = 10 * time.Second
	awaitTimeout  = 20 * time.Second
)

// box is a box that has connected since the relay started.
type box struct {
	key, siteToken string
	identity       relay.BoxIdentity
	token          string // the hash of its enrollment token
	from, address  string
	source         netip.Addr
	since, left    time.Time
	report         relay.BoxReport
	conn           *boxConn // nil while it is absent
}

// boxes are kept only in memory, and under a lock of their own: anybody who has a copy of the image can add to them,
// and must cost the relay no write, and its sites no wait.
type boxes struct {
	mu      sync.Mutex
	byCode  map[string]*box
	stopped bool
	changed chans.Signal
}

func noBox(code string) error { return relay.Errorf(relay.NotFound, "the relay has no box %s", code) }

// add lists a box, in place of its earlier connection.
func (all *boxes) add(code string, b *box, stored *records) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expireLocked()
	old := all.byCode[code]
	switch {
	case all.stopped:
		return relay.Errorf(relay.Silent, "the relay is stopping")
	case old != nil:
		b.since = old.since
		all.removeLocked(code)
	case !stored.Approvals[code].isOpen() && !all.makeRoomLocked(b.source, stored):
		return relay.Errorf(relay.Forbidden, "%d boxes are waiting at the relay, which is the limit", maxWaiting)
	}
	all.byCode[code] = b
	all.changed.Broadcast()
	return nil
}

func (all *boxes) expireLocked() {
	maps.DeleteFunc(all.byCode, func(_ string, b *box) bool {
		return b.conn == nil && time.Since(b.left) > absentLifetime
	})
}

// makeRoomLocked drops the oldest box of the busiest source if the list is full, so that a flood mostly hits itself.
// A source that is as busy as any gets only the place of an absent box.
func (all *boxes) makeRoomLocked(source netip.Addr, stored *records) bool {
	var waiting []string
	counts := map[netip.Addr]int{}
	for code, b := range all.byCode {
		if !stored.Approvals[code].isOpen() {
			waiting = append(waiting, code)
			counts[b.source]++
		}
	}
	if len(waiting) < maxWaiting {
		return true
	}
	code := slices.MinFunc(waiting, func(x, y string) int {
		a, b := all.byCode[x], all.byCode[y]
		return cmp.Or(trueFirst(a.conn == nil, b.conn == nil), counts[b.source]-counts[a.source], a.since.Compare(b.since))
	})
	victim := all.byCode[code]
	if victim.conn != nil && counts[victim.source] <= counts[source]+1 {
		return false
	}
	all.removeLocked(code)
	return true
}

func (all *boxes) removeLocked(code string) {
	if conn := all.byCode[code].conn; conn != nil {
		conn.cancel()
	}
	delete(all.byCode, code)
}

// change changes a box, unless it has another connection by now.
func (all *boxes) change(code string, conn *boxConn, change func(*box)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if b := all.byCode[code]; b != nil && b.conn == conn {
		change(b)
		all.changed.Broadcast()
	}
}

// enforce drops the boxes that may not stay, and has the others look for a change of their approval.
func (all *boxes) enforce(r *registry) {
	all.mu.Lock()
	defer all.mu.Unlock()
	stored := r.get()
	for code, b := range all.byCode {
		a := stored.Approvals[code]
		mayWait := a.ID == 0 && stored.hasEnrollmentToken(b.token)
		switch {
		case !a.isOpen() && !mayWait:
			all.removeLocked(code)
		case b.conn != nil && b.conn.offered.Load() != a.ID:
			chans.Notify(b.conn.wake)
		}
	}
	all.changed.Broadcast()
}

func (all *boxes) stop() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.stopped = true
	for code := range all.byCode {
		all.removeLocked(code)
	}
}

// recall asks a connected box to give up an approval, and reports whether that is too late. Without its answer, a box
// could become a site whose token the relay has just dropped. One that does not answer in time counts as absent.
func (all *boxes) recall(ctx context.Context, code string, id int64) (isTooLate bool) {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	for {
		changed := all.changed.Next()
		all.mu.Lock()
		b := *cmp.Or(all.byCode[code], &box{})
		all.mu.Unlock()
		hasGivenUp := b.report.Approval >= id && b.report.State == ""
		if b.report.Installed || b.conn == nil || hasGivenUp && b.conn.recalled.Load() == id {
			return b.report.Installed
		}
		if b.conn.recalled.Swap(id) != id {
			chans.Notify(b.conn.wake)
			continue
		}
		if !chans.Wait(ctx, changed) {
			return false
		}
	}
}

// candidate returns the part of an approval that comes from the box.
func (all *boxes) candidate(code string, stored *records) (approval, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.expireLocked()
	if b := all.byCode[code]; b != nil {
		token := cmp.Or(stored.Approvals[code].Token, stored.enrollmentTokenWith(b.token))
		return approval{Key: b.key, Identity: b.identity, SiteToken: b.siteToken, Token: token}, true
	}
	a, ok := stored.Approvals[code]
	return a, ok
}

// describeLocked joins what is known of a box in memory and in the records.
func (all *boxes) describeLocked(code string, stored *records) (relay.Box, bool) {
	a, isApproved := stored.Approvals[code]
	out := relay.Box{Code: code, Key: a.Key, BoxIdentity: a.Identity, Site: a.Site, Action: a.Action}
	b := all.byCode[code]
	if b != nil {
		out.Key, out.BoxIdentity, out.BoxReport = b.key, b.identity, b.report
		out.Connected, out.From, out.Since = b.conn != nil, b.from, b.since
		out.Address = b.address
	}
	switch {
	case !isApproved:
		out.State, out.Progress = relay.BoxWaiting, nil
	case !a.isOpen():
		out.BoxReport = relay.BoxReport{Approval: a.ID, State: relay.BoxDone, Progress: a.Result}
	case out.Approval != a.ID || out.State == "":
		out.BoxReport = relay.BoxReport{Approval: max(a.ID, out.Approval), State: relay.BoxApproved}
	}
	out.Version = relay.Hash(fmt.Sprint(out.Approval, out.State, out.Connected) + string(out.Progress))[:16]
	return out, isApproved || b != nil
}

func (all *boxes) describe(code string, stored *records) (relay.Box, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.describeLocked(code, stored)
}

// Boxes returns all boxes, by code.
func (s *Server) Boxes() []relay.Box {
	s.boxes.mu.Lock()
	defer s.boxes.mu.Unlock()
	s.boxes.expireLocked()
	stored := s.registry.get()
	codes := slices.AppendSeq(slices.Collect(maps.Keys(s.boxes.byCode)), maps.Keys(stored.Approvals))
	slices.Sort(codes)
	var list []relay.Box
	for _, code := range slices.Compact(codes) {
		b, _ := s.boxes.describeLocked(code, stored)
		list = append(list, b)
	}
	return list
}

func (s *Server) listBoxes(c call) error {
	if c.user.Limited {
		return c.reply(relay.BoxList{})
	}
	return c.reply(relay.BoxList{Boxes: s.Boxes()})
}

// awaitBox answers when a box has another version than the caller knows.
func (s *Server) awaitBox(c call) error {
	timeout := time.NewTimer(awaitTimeout)
	defer timeout.Stop()
	for {
		changed := s.boxes.changed.Next()
		b, ok := s.boxes.describe(c.name(), s.registry.get())
		if !ok {
			return noBox(c.name())
		}
		if b.Version != c.URL.Query().Get("after") {
			return c.reply(b)
		}
		select {
		case <-changed:
		case <-timeout.C:
			return c.reply(b)
		case <-c.Context().Done():
			return nil
		}
	}
}
