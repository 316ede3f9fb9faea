package relayserver

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/pki"
)

const (
	maxClaims = 2000
	// claimLifetime is how long a claim stays after its last attempt. A refused site tries every 15 minutes at least.
	claimLifetime = time.Hour
)

// claim is a relay.Claim with what its adoption needs.
type claim struct {
	relay.Claim
	authority authority
	hello     relay.Hello
	source    netip.Addr
	since     time.Time
}

// claimOf returns nil unless the caller is a manager that has the key of a certificate from its own authority.
func claimOf(c call, hello relay.Hello) *claim {
	certs := chain(c.TLS.PeerCertificates)
	if !certs.isOfManager() {
		return nil
	}
	ca := certs.signingCertificate()
	notice, _ := json.Marshal(hello.Succession) // it has only plain values
	if ca == nil || len(notice) > pki.MaxNoticeSize || len(hello.Voucher) > relay.MaxVoucher {
		return nil
	}
	x := &claim{
		authority: authorityOf(ca), source: sourceOf(c.Context().Value(connKey{}).(net.Conn)), since: time.Now(),
		hello: relay.Hello{Site: hello.Site, Store: hello.Store, Revision: hello.Revision, Succession: hello.Succession},
	}
	x.Claim = relay.Claim{
		Site: hello.Site, Authority: v1.Fingerprint(ca.Raw), Key: x.authority.hash(), Voucher: hello.Voucher,
		From: c.from(), LastAttempt: x.since.UTC(),
	}
	x.ID = relay.Hash(x.Site + " " + x.Authority + " " + hello.Store)
	return x
}

// claims are those of refused clusters. Like waiting boxes, they are only in memory and have a lock of their own.
type claims struct {
	mu   sync.Mutex
	byID map[string]*claim
}

// add records an attempt. It returns when the cluster has made its first.
func (all *claims) add(x claim) (since time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if old := all.byID[x.ID]; old != nil { // the managers of a cluster share a claim, and some may be locked
		x.since = old.since
		x.hello.Succession = cmp.Or(x.hello.Succession, old.hello.Succession)
		if x.Voucher == nil {
			x.Voucher = old.Voucher
		}
	} else {
		all.makeRoomLocked()
	}
	all.byID[x.ID] = &x
	return x.since
}

// makeRoomLocked drops the oldest claim of the busiest source, so that a flood mostly hits itself.
func (all *claims) makeRoomLocked() {
	all.expireLocked()
	if len(all.byID) < maxClaims {
		return
	}
	counts := map[netip.Addr]int{}
	for _, x := range all.byID {
		counts[x.source]++
	}
	victim := slices.MinFunc(slices.Collect(maps.Values(all.byID)), func(a, b *claim) int {
		return cmp.Or(counts[b.source]-counts[a.source], a.LastAttempt.Compare(b.LastAttempt))
	})
	delete(all.byID, victim.ID)
}

func (all *claims) expireLocked() {
	maps.DeleteFunc(all.byID, func(_ string, x *claim) bool { return time.Since(x.LastAttempt) > claimLifetime })
}

// settle drops the claims of a cluster that the relay has accepted, also those from before a rotation.
func (all *claims) settle(l *link, certs chain) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byID, func(_ string, x *claim) bool {
		return x.Site == l.site && (x.authority == l.authority || x.hello.Store == l.store && certs.descendsFrom(x.authority))
	})
}

// refuseLink lists a refused cluster, since the relay may have been restored from a copy that lacks it.
func (s *Server) refuseLink(c call, hello relay.Hello, refusal error) error {
	x := claimOf(c, hello)
	if x == nil || relay.ReasonOf(refusal) != relay.Unauthenticated || relay.SuccessionOf(refusal) != nil {
		return refusal
	}
	since := s.claims.add(*x)
	mayBeAdopted := x.Voucher != nil && !s.registry.get().hasRemoved(x.Key) && time.Since(since) < claimLifetime
	return &relay.Error{Reason: relay.Unauthenticated, Message: refusal.Error(), RetrySoon: mayBeAdopted}
}

// isUnknownSuccessor reports whether a manager says that it has replaced the store that the relay takes for the site.
func (r siteRecord) isUnknownSuccessor(hello relay.Hello) bool {
	return hello.Succession != nil && hello.Store != r.Store && !r.isSuperseded(hello.Succession.Epoch-1)
}

// openClaims returns the claims by ID. A successor that the relay has forgotten is among them although it has a link:
// it has the site's authority, but so has the box that it replaced, and that one would get the commands.
func (s *Server) openClaims() map[string]claim {
	sites, open := s.registry.get().Sites, map[string]claim{}
	s.claims.mu.Lock()
	s.claims.expireLocked()
	for id, x := range s.claims.byID {
		if sites[x.Site].Authority != x.authority {
			open[id] = *x
		}
	}
	s.claims.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, links := range s.links {
		for _, l := range links {
			if l.claim != nil && l.report != nil && sites[name].isUnknownSuccessor(l.claim.hello) {
				x := *l.claim
				x.Voucher, x.LastAttempt = relay.VoucherIn(l.report.Summary), l.conn.lastRead()
				x.Linked = true
				open[x.ID] = x
			}
		}
	}
	return open
}

// dismiss records the removal of a site that the relay only knows from its claims.
func (r *records) dismiss(name string, open map[string]claim) error {
	for _, x := range open {
		if x.Site == name && !r.hasRemoved(x.Key) {
			r.recordRemoval(relay.RemovedSite, name, x.Key)
			return nil
		}
	}
	return noSite(name)
}

// dismissClaim shuts out one cluster, and leaves alone the site that has its name.
func (s *Server) dismissClaim(c call) error {
	x, ok := s.openClaims()[c.PathValue("id")]
	return s.update(func(r *records) error {
		switch {
		case !ok || x.Site != c.name():
			return relay.Errorf(relay.NotFound, "that cluster no longer asks to be site %s", c.name())
		case x.authority == r.Sites[x.Site].Authority:
			return relay.Errorf(relay.Invalid, "that cluster has the authority of site %s, and is its successor", x.Site)
		}
		r.recordRemoval(relay.RemovedAuthority, x.Site, x.Key)
		return nil
	})
}

func (s *Server) listClaims(c call) error {
	if c.user.Limited {
		return c.reply(relay.ClaimList{})
	}
	list := relay.ClaimList{Removals: s.registry.get().Removals}
	for _, x := range s.openClaims() {
		list.Claims = append(list.Claims, x.Claim)
	}
	slices.SortFunc(list.Claims, func(a, b relay.Claim) int { return strings.Compare(a.Site+" "+a.ID, b.Site+" "+b.ID) })
	return c.reply(list)
}

// adopt does in one write what the site's token did before the relay lost it.
func (s *Server) adopt(c call) error {
	var request relay.AdoptRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	name := c.name()
	x, ok := s.openClaims()[request.Claim]
	if !ok || x.Site != name {
		return relay.Errorf(relay.NotFound, "that cluster no longer asks to be site %s", name)
	}
	err := s.update(func(r *records) error {
		before, exists := r.Sites[name]
		if exists && !request.Force {
			return relay.Errorf(relay.Exists, "the relay has a site %s already", name)
		}
		maps.DeleteFunc(r.Approvals, func(_ string, a approval) bool { return a.isOpen() && a.claimsSite() && a.Site == name })
		if !exists {
			r.grantByToken(name)
		}
		after := before.redeemedBy(x.authority, x.hello).withNotice(x.hello)
		after.Adopted = time.Now().UTC()
		r.setSite(name, after)
		if len(r.Labels[name].Values) == 0 {
			r.Labels[name] = request.Labels
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.claims.mu.Lock()
	delete(s.claims.byID, x.ID)
	s.claims.mu.Unlock()
	s.config.Log.Info("site adopted", "site", name, "from", x.From, "force", request.Force, "by", c.user.Name)
	return nil
}

func (s *Server) restoreEnrollmentToken(c call) error {
	var request relay.RestoreTokenRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	if len(request.Hash) != len(relay.Hash("")) || relay.CheckAddress(request.Address) != nil {
		return relay.Errorf(relay.Invalid, "the relay cannot read the token")
	}
	err := s.update(func(r *records) error {
		switch old, exists := r.EnrollmentTokens[c.name()]; {
		case r.hasRemoved(request.Hash):
			return relay.Errorf(relay.Invalid, "the enrollment token %s was revoked; make a new one", c.name())
		case exists && old.Hash != request.Hash:
			return relay.Errorf(relay.Exists, "the relay has another enrollment token %s", c.name())
		case !exists:
			r.EnrollmentTokens[c.name()] = enrollmentToken{
				Hash: request.Hash, CreatedBy: c.user.Name, Created: time.Now().UTC(), Address: request.Address,
			}
		}
		return nil
	})
	if err == nil {
		s.config.Log.Info("enrollment token restored", "token", c.name(), "by", c.user.Name)
	}
	return err
}
