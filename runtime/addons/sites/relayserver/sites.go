package relayserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

// siteTokenLifetime is long, since a prepared machine may wait for months before it is plugged in.
const siteTokenLifetime = 365 * 24 * time.Hour

// Sites returns all sites, by name.
func (s *Server) Sites() []relay.Site {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := meta.SortedKeys(s.registry.get().Sites)
	sites := make([]relay.Site, len(names))
	for i, name := range names {
		sites[i], _ = s.describeLocked(name)
	}
	return sites
}

// site returns a site, and the links that its field Links describes.
func (s *Server) site(name string) (relay.Site, []*link, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.registry.get().Sites[name]; !ok {
		return relay.Site{}, nil, noSite(name)
	}
	site, links := s.describeLocked(name)
	return site, links, nil
}

func noSite(name string) error { return relay.Errorf(relay.NotFound, "the relay has no site %s", name) }

func (s *Server) describeLocked(name string) (relay.Site, []*link) {
	last := s.contacts[name]
	site := relay.Site{Name: name, State: relay.SiteSilent, LastContact: last.Time, RebootTurn: s.rebootTurn(name)}
	stored := s.registry.get()
	site.Labels, site.Access = stored.Labels[name], stored.Access[name]
	site.Adopted, site.Address = stored.Sites[name].Adopted, last.Address
	site.ReturnedBoxes = stored.Sites[name].returnedBoxes()
	if stored.Sites[name].Authority == "" {
		site.State = relay.SitePending
	}
	links := byPreference(s.links[name])
	for i, l := range links {
		site.State = relay.SiteConnected
		info := relay.LinkInfo{Node: l.node, Twin: l.store != links[0].store, From: l.from, Report: *l.report}
		if info.Twin {
			info.Node += "@" + l.store
		}
		site.Links = append(site.Links, info)
		if heard := l.conn.lastRead(); i == 0 || heard.After(site.LastContact) {
			site.LastContact = heard
		}
		if i == 0 || site.Address == s.config.Advertise { // any manager with another address matters
			site.Address = l.address
		}
		if site.Summary == nil && !info.Twin {
			site.Summary = info.Summary
		}
	}
	if site.Summary == nil {
		site.Summary = last.Summary
	}
	return site, links
}

// byPreference returns the links that have reported. Quorum comes first. Then an original comes before its restored
// copies, so that a rehearsal does not get the commands for the real site.
func byPreference(all []*link) []*link {
	links := slices.DeleteFunc(slices.Clone(all), func(l *link) bool { return l.report == nil })
	revisions := map[string]int64{}
	for _, l := range links {
		revisions[l.store] = max(revisions[l.store], l.revision)
	}
	slices.SortFunc(links, func(a, b *link) int {
		return cmp.Or(
			trueFirst(a.report.Quorum, b.report.Quorum),
			cmp.Compare(revisions[a.store], revisions[b.store]),
			trueFirst(!a.report.Spare, !b.report.Spare),
			cmp.Compare(a.node, b.node),
		)
	})
	return links
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// listSites sends a relay.SiteList site by site, since it may have megabytes.
func (s *Server) listSites(c call) error {
	c.response.Header().Set("Content-Type", "application/json")
	fmt.Fprint(c.response, `{"sites":[`)
	stored := s.registry.get()
	isHidden := func(site relay.Site) bool { return !stored.mayReach(c.user, site) }
	for i, site := range slices.DeleteFunc(s.Sites(), isHidden) {
		if i > 0 {
			fmt.Fprint(c.response, ",")
		}
		_ = json.NewEncoder(c.response).Encode(stored.asSeenBy(c.user, site)) // the client has left
	}
	fmt.Fprint(c.response, "]}")
	return nil
}

func (s *Server) getSite(c call) error {
	site, _, err := s.site(c.name())
	if err != nil {
		return err
	}
	return c.reply(s.registry.get().asSeenBy(c.user, site))
}

func (s *Server) addSite(c call) error {
	var request relay.AddSiteRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	secret, token := newToken(c.user, siteTokenLifetime)
	token.Address = s.config.Advertise
	err := s.update(func(r *records) error {
		site := r.Sites[c.name()]
		if site.Authority != "" && !request.Replace {
			return relay.Errorf(relay.Exists, "site %s is enrolled already", c.name())
		}
		site.Token = token
		r.Sites[c.name()] = site
		r.grantByToken(c.name())
		return nil
	})
	if err != nil {
		return err
	}
	s.config.Log.Info("site token created", "site", c.name(), "by", c.user.Name)
	return c.reply(relay.TokenResponse{Secret: secret, Address: s.config.Advertise})
}

func (s *Server) setLabels(c call) error {
	var labels relay.Labels
	if err := c.decode(&labels); err != nil {
		return err
	}
	return s.update(func(r *records) error {
		if _, ok := r.Sites[c.name()]; !ok {
			return noSite(c.name())
		}
		r.Labels[c.name()] = labels
		return nil
	})
}

func (s *Server) removeSite(c call) error {
	open := s.openClaims()
	err := s.update(func(r *records) error {
		if _, ok := r.Sites[c.name()]; !ok {
			return r.dismiss(c.name(), open)
		}
		r.removeSite(c.name())
		return nil
	})
	if err == nil {
		s.config.Log.Info("site removed", "site", c.name(), "by", c.user.Name)
	}
	return err
}
