package sites

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

const (
	maxEndorsements = 8
	// freeRewordings is how often the message of a lasting failure follows each attempt. Errors may differ every time,
	// by a port or an address, so after that a message has to come twice in a row.
	freeRewordings = 3
)

// linkStatus writes what this manager knows into the Relay, when that has changed.
type linkStatus struct {
	connector *connector
	changed   chan struct{}

	mu          sync.Mutex
	relay       *v1.Relay
	live        map[string]bool // the managers that are not Down
	synced      bool            // live is complete
	link        v1.RelayLink    // zero before the first attempt
	lastMessage string
	rewordings  int
	endorsement string // the latest that was seen
}

func newLinkStatus(c *connector, r *v1.Relay) *linkStatus {
	return &linkStatus{connector: c, relay: r, changed: make(chan struct{}, 1), live: map[string]bool{}}
}

func (s *linkStatus) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	chans.Notify(s.changed)
}

func (s *linkStatus) setRelay(r *v1.Relay) { s.update(func() { s.relay = r }) }

func (s *linkStatus) setSynced() { s.update(func() { s.synced = true }) }

func (s *linkStatus) setLive(node string, live bool) { s.update(func() { s.live[node] = live }) }

func (s *linkStatus) setAuthority(_ string, o meta.Object) {
	if a, ok := o.(*v1.Authority); ok && a.Spec.Endorsement != "" {
		s.update(func() { s.endorsement = a.Spec.Endorsement })
	}
}

// setAttempt implements relay.Link.OnAttempt.
func (s *linkStatus) setAttempt(address string, err error) {
	s.update(func() {
		link := v1.RelayLink{Node: s.connector.Node, ObservedGeneration: s.relay.Metadata.Generation}
		link.State, link.Message = describeLink(address, err)
		repeated := link.Message == s.lastMessage
		s.lastMessage = link.Message
		switch {
		case link == s.link:
			return
		case link.State != s.link.State, link.State == v1.RelayConnected:
			s.rewordings = 0
		case s.rewordings >= freeRewordings && !repeated:
			return
		default:
			s.rewordings++
		}
		s.link = link
		s.connector.Log.Info("the link to the relay has changed", "state", link.State, "problem", link.Message)
	})
}

func describeLink(address string, err error) (v1.RelayLinkState, string) {
	switch {
	case err == nil:
		return v1.RelayConnected, ""
	case address != "":
		return v1.RelayConnected, "uses the former address " + address + ": " + err.Error()
	case relay.ReasonOf(err) == relay.Unauthenticated:
		return v1.RelayRefused, err.Error()
	}
	return v1.RelayUnreachable, err.Error()
}

// addresses implements relay.Link.Addresses. The second keeps a mistyped address from locking everybody out.
func (s *linkStatus) addresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := s.relay.Spec.Address
	return slices.Compact([]string{wanted, cmp.Or(s.relay.Status.Address, wanted)})
}

func (s *linkStatus) allEndorsements() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return appendBounded(s.relay.Status.Endorsements, s.endorsement, maxEndorsements)
}

// appendBounded returns the last entries of a list, with one more unless that is empty or there already.
func appendBounded(list []string, entry string, limit int) []string {
	if entry == "" || slices.Contains(list, entry) {
		return list
	}
	return slices.Concat(list[max(len(list)+1-limit, 0):], []string{entry})
}

// next returns the Relay as it should be, or nil if it is so.
func (s *linkStatus) next() *v1.Relay {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.synced {
		return nil
	}
	r := meta.CloneOf(s.relay)
	st := &r.Status
	st.Endorsements = appendBounded(st.Endorsements, s.endorsement, maxEndorsements)
	if s.link.State == v1.RelayConnected && s.link.Message == "" {
		st.Address = r.Spec.Address
	}
	if s.link.State != "" {
		st.Links = withLink(st.Links, s.link)
	}
	st.Links = slices.DeleteFunc(st.Links, func(l v1.RelayLink) bool { return !s.live[l.Node] })
	if len(st.Links) == 0 {
		st.Links = nil
	}
	if len(meta.Diff(s.relay, r)) == 0 {
		return nil
	}
	return r
}

func withLink(links []v1.RelayLink, link v1.RelayLink) []v1.RelayLink {
	link.Since = time.Now().UTC()
	i, found := slices.BinarySearchFunc(links, link, func(a, b v1.RelayLink) int { return cmp.Compare(a.Node, b.Node) })
	if !found {
		return slices.Insert(links, i, link)
	}
	if links[i].State == link.State {
		link.Since = links[i].Since
	}
	links[i] = link
	return links
}

// run writes until ctx ends.
func (s *linkStatus) run(ctx context.Context) {
	s.mu.Lock()
	token := s.relay.Spec.TokenID
	s.mu.Unlock()
	persistStatus(ctx, func() error { return recordToken(ctx, s.connector.Store, token) })
	for chans.Wait(ctx, s.changed) {
		persistStatus(ctx, func() error { return s.write(ctx) })
	}
}

func (s *linkStatus) write(ctx context.Context) error {
	r := s.next()
	if r == nil {
		return nil
	}
	_, err := s.connector.Store.Commit(ctx, store.UpdateOp(r))
	if errors.Is(err, store.ErrConflict) { // the watch brings the newer one
		return nil
	}
	return err
}

// persistStatus repeats a write until it succeeds or ctx ends.
func persistStatus(ctx context.Context, write func() error) {
	for failures := 1; write() != nil; failures++ {
		if !delay.Sleep(ctx, delay.Backoff(failures, 100*time.Millisecond, 10*time.Second)) {
			return
		}
	}
}
