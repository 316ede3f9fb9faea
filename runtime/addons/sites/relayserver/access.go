package relayserver

import (
	"maps"
	"slices"

	"warren.io/warren/runtime/addons/sites/relay"
)

// siteAccess has the access to one site, by user. Copies of the records share it, so it is replaced and never changed.
type siteAccess map[string]relay.Access

func (r *records) setAccess(site, user string, access relay.Access) {
	next := siteAccess{}
	maps.Copy(next, r.Access[site])
	next[user] = access
	if access == relay.NoAccess {
		delete(next, user)
	}
	r.Access[site] = next
}

// grantByToken records the users that a new token of a site has: those with a role at all sites.
func (r *records) grantByToken(site string) {
	if r.Sites[site].Authority == "" { // the users of the replaced token will never exist
		delete(r.Access, site)
	}
	for name, user := range r.Users {
		if user.Grant != "" && r.Access[site][name] == relay.NoAccess {
			r.setAccess(site, name, relay.Granted)
		}
	}
}

// revokeGrants keeps a later user of the same name from inheriting them.
func (r *records) revokeGrants(user string) {
	for site, access := range r.Access {
		if access[user] == relay.Granted {
			r.setAccess(site, user, relay.Revoking)
		}
	}
}

func (r *records) mayReach(u relay.User, site relay.Site) bool {
	if session, ok := r.Sessions[u.Name]; ok {
		return session.reaches(site)
	}
	return !u.Limited || r.Access[site.Name][u.Name] == relay.Granted
}

// forUsersOfSite gives a limited user the same answer whether or not another site exists.
func (s *Server) forUsersOfSite(next handler) handler {
	return s.forUsers(func(c call) error {
		site, _, _ := s.site(c.name())
		if !s.registry.get().mayReach(c.user, site) {
			return relay.Errorf(relay.NotFound, "the relay has no site %s that is granted to %s", c.name(), c.user.Name)
		}
		return next(c)
	})
}

func (r *records) asSeenBy(u relay.User, site relay.Site) relay.Site {
	if u.Limited {
		site.SignedAuthority = r.Authorities[site.Name]
		site.Access = siteAccess{u.Name: relay.Granted}
	}
	return site
}

func (s *Server) setAccess(c call) error {
	var request relay.AccessRequest
	if err := c.decode(&request); err != nil {
		return err
	}
	if !slices.Contains([]relay.Access{relay.NoAccess, relay.Granted, relay.Revoking}, request.Access) {
		return relay.Errorf(relay.Invalid, "the relay does not know the access %q", request.Access)
	}
	var grantedIn map[string]string
	if request.Access == relay.Granted {
		grantedIn = s.preferredStores(request.Sites)
	}
	return s.update(func(r *records) error {
		if _, exists := r.Users[c.name()]; !exists && request.Access == relay.Granted {
			return noUser(c.name())
		}
		for _, site := range request.Sites {
			if _, exists := r.Sites[site]; exists { // it may have been removed meanwhile
				r.setAccess(site, c.name(), request.Access)
			}
		}
		r.overrideRevocations(c.name(), grantedIn)
		return nil
	})
}
