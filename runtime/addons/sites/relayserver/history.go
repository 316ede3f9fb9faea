package relayserver

import (
	"slices"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

// maxHistory limits the installations, and the removals. Each change of the registry writes them all.
const maxHistory = 5000

// appendNewest drops the oldest entry of a full list. It returns a copy, since earlier records share the list.
func appendNewest[T any](list []T, entry T) []T {
	return slices.Concat(list[max(len(list)+1-maxHistory, 0):], []T{entry})
}

// recordInstallation can be repeated. The keys of a box, and so its code, serve for only one installation.
func (r *records) recordInstallation(code string, a approval, at time.Time) {
	if slices.ContainsFunc(r.Installations, func(i relay.Installation) bool { return i.Code == code && i.Site == a.Site }) {
		return
	}
	_, isValid := r.EnrollmentTokens[a.Token]
	r.Installations = appendNewest(r.Installations, relay.Installation{
		Code: code, Serial: a.Identity.Serial, MACs: a.Identity.MACs, Site: a.Site, Action: a.Action, Time: at.UTC(),
		Token: a.Token, TokenRevoked: a.Token != "" && !isValid,
	})
}

// recordRedemption notes the box that has claimed a site with a secret. Its last report may never come.
func (r *records) recordRedemption(secret string) {
	for code, a := range r.Approvals {
		if a.isOpen() && a.claimsSite() && a.SiteToken == relay.Hash(secret) {
			r.recordInstallation(code, a, time.Now())
		}
	}
}

func (r *records) recordRemoval(kind relay.RemovalKind, name, key string) {
	r.Removals = appendNewest(r.Removals, relay.Removal{Kind: kind, Name: name, Key: key, Time: time.Now().UTC()})
}

// setSite keeps the authority that a site gives up, so that a machine which still has it is not taken for a lost site.
func (r *records) setSite(name string, site siteRecord) {
	if former := r.Sites[name].Authority; former != "" && former != site.Authority {
		r.recordRemoval(relay.RemovedAuthority, name, former.hash())
	}
	r.Sites[name] = site
}

func (r *records) hasRemoved(key string) bool {
	return slices.ContainsFunc(r.Removals, func(x relay.Removal) bool { return x.Key == key })
}

// revokeEnrollmentToken marks the token's installations, since a later token may get the same name.
func (r *records) revokeEnrollmentToken(name string) {
	r.recordRemoval(relay.RemovedToken, name, r.EnrollmentTokens[name].Hash)
	delete(r.EnrollmentTokens, name)
	r.Installations = slices.Clone(r.Installations)
	for i := range r.Installations {
		if r.Installations[i].Token == name {
			r.Installations[i].TokenRevoked = true
		}
	}
}

func (s *Server) listInstallations(c call) error {
	if c.user.Limited {
		return c.reply(relay.InstallationList{})
	}
	stored := s.registry.get()
	list := relay.InstallationList{Installations: stored.Installations}
	hasFirstBox := map[string]bool{}
	for _, i := range stored.Installations {
		hasFirstBox[i.Site] = hasFirstBox[i.Site] || i.Action == relay.FoundSite
	}
	for _, r := range stored.Removals {
		wasEnrolled := r.Kind == relay.RemovedSite && r.Key != ""
		if wasEnrolled && !hasFirstBox[r.Name] && stored.Sites[r.Name].Authority == "" {
			list.Unrecorded = append(list.Unrecorded, r)
		}
	}
	return c.reply(list)
}
