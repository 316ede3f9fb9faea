package pages

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/why"
)

// WithFleet adds the sites behind a relay, if there is one.
func (r Route) WithFleet(f *site.Fleet) Route {
	r.fleet = f
	if f != nil && r.isRoot {
		r.site = nil
	}
	if s := f.Site(r.unknown); s != nil {
		r.site, r.unknown = s, ""
	}
	return r
}

// addFleet adds the sites of the relay to the list of sites, the worst first. It returns all rows, whatever the filter.
func (r Route) addFleet(p *page, list site.List, now time.Time) []row {
	p.Connecting = list.Waiting
	if list.Err != nil {
		p.Stale = true
		p.Notices = append(p.Notices, notice{"Cannot list the sites of the relay; retrying.", list.Err.Error()})
	}
	rows := ctl.Collect(list.Sites, func(s client.SiteStatus) row { return r.fleetRow(s, now) })
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(*b.Health, *a.Health) })
	t := &table{Head: []string{"Site", "Verdict", "State", "Release", "Commit", "Last contact", "Why"}, Filter: &r.filter}
	matches := func(c cell) bool { return strings.Contains(strings.ToLower(c.Text), strings.ToLower(r.filter)) }
	for _, x := range rows {
		if slices.ContainsFunc(x.Cells, matches) {
			t.Rows = append(t.Rows, x)
		}
	}
	p.Sections = append(p.Sections, section{ID: "fleet", Title: "Through the relay", Table: t, Empty: "No sites to show."})
	return rows
}

func (r Route) fleetRow(s client.SiteStatus, now time.Time) row {
	context := s.Name
	if slices.ContainsFunc(r.sites, func(x *site.Site) bool { return x.Name == s.Name }) {
		context = relaylogin.Prefix + s.Name
	}
	health := why.Healthy
	for health < why.Unknown && health.String() != s.Verdict {
		health++
	}
	if s.State == client.SiteIsPending { // nothing is wrong with a shop that opens next month
		health = why.Paused
	}
	return row{Key: context, Health: &health, Cells: []cell{
		{Text: s.Name, URL: "/" + url.PathEscape(context) + "/"},
		{Text: s.Verdict},
		{Text: string(s.State), Class: "minor"},
		{Text: s.Release(), Class: "text"},
		{Text: strings.Join(s.Commits, "\n"), Class: "text minor"},
		{Text: ctl.Ago(s.LastContact, now)},
		{Text: s.Cause, Class: "text minor"},
	}}
}
