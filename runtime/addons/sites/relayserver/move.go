package relayserver

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

// recordAddress adds the advertised address to those of the relay.
func (s *Server) recordAddress() error {
	if slices.Contains(s.registry.get().Addresses, s.config.Advertise) {
		return nil
	}
	first := firstAddress(s.config.Dir)
	return s.update(func(r *records) error {
		if len(r.Addresses) == 0 && first != "" && first != s.config.Advertise {
			r.Addresses = []string{first}
		}
		r.Addresses = appendNewest(r.Addresses, s.config.Advertise)
		return nil
	})
}

// addressOr takes an address that is not recorded for the first address of the relay.
func (s *Server) addressOr(recorded string) string {
	if all := s.registry.get().Addresses; recorded == "" && len(all) > 0 {
		return all[0]
	}
	return cmp.Or(recorded, s.config.Advertise)
}

// move counts only addresses that the relay has advertised. A site may well use another, such as one inside a VPN.
func (s *Server) move() relay.Move {
	stored, m := s.registry.get(), relay.Move{Address: s.config.Advertise}
	known := slices.Clone(stored.Addresses)
	for _, t := range stored.EnrollmentTokens { // a restored one may be from an address that the relay has forgotten
		known = append(known, t.Address)
	}
	note := func(list *[]string, name, recorded string) {
		if address := s.addressOr(recorded); address != m.Address && slices.Contains(known, address) {
			*list, m.Former = append(*list, name), append(m.Former, address)
		}
	}
	for _, site := range s.Sites() {
		switch {
		case site.State != relay.SitePending:
			note(&m.Sites, site.Name, site.Address)
		case !stored.hasApprovedBox(site.Name): // such a site gets the address of its box
			note(&m.PendingSites, site.Name, stored.Sites[site.Name].Token.Address)
		}
	}
	for _, name := range meta.SortedKeys(stored.EnrollmentTokens) {
		note(&m.Tokens, name, stored.EnrollmentTokens[name].Address)
	}
	for _, b := range s.Boxes() {
		if b.Address != "" {
			note(&m.Boxes, b.Code, b.Address)
		}
	}
	slices.Sort(m.Former)
	m.Former = slices.Compact(m.Former)
	return m
}

func (r *records) hasApprovedBox(site string) bool {
	for _, a := range r.Approvals {
		if a.isOpen() && a.Site == site {
			return true
		}
	}
	return false
}

func (s *Server) describeMove(c call) error {
	if c.user.Limited {
		return c.reply(relay.Move{})
	}
	return c.reply(s.move())
}

// announceMove also runs on a full disk, since the sites need the relay more than its record of addresses.
func (s *Server) announceMove() {
	if err := s.recordAddress(); err != nil {
		s.config.Log.Error(err, "cannot record the advertised address")
	}
	for _, text := range s.move().Warnings() {
		s.config.Log.Info("the relay has moved", "problem", text)
	}
}
