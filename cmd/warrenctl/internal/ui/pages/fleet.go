package pages

import (
	"net/url"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/policy/health"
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
	sites := slices.SortedStableFunc(slices.Values(list.Sites), fleet.Status.CompareUrgency)
	rows := ctl.Collect(sites, func(s fleet.Status) row { return r.fleetRow(s, now) })
	t := &table{
		Head:   []string{"Site", "Verdict", "Serving", "State", "Release", "Commit", "Last contact", "Labels", "Why", "Waits for reboot"},
		Filter: &r.filter,
	}
	for i, x := range rows {
		if r.selects(sites[i], x) {
			t.Rows = append(t.Rows, x)
		}
	}
	p.Sections = append(p.Sections, section{ID: "fleet", Title: "Through the relay", Table: t, Empty: "No sites to show."})
	if len(list.Boxes) > 0 {
		p.Sections = append(p.Sections, boxesSection(list.Boxes, now))
	}
	return rows
}

func boxesSection(boxes []fleet.BoxStatus, now time.Time) section {
	t := &table{Head: []string{"Box", "State", "Serial number", "MAC address", "From", "Since", "Site", "Message"}}
	for _, b := range boxes {
		state := health.Progressing
		switch b.State {
		case relay.BoxWaiting:
			state = health.Paused
		case relay.BoxFailed:
			state = health.Failing
		}
		t.Rows = append(t.Rows, row{Key: "box " + b.Code, Health: &state, Cells: []cell{
			{Text: b.Code},
			{Text: string(b.State)},
			{Text: b.Serial},
			{Text: strings.Join(b.MACs, "\n"), Class: "text"},
			{Text: b.From, Class: "minor"},
			{Text: ctl.When(!b.Since.IsZero(), ctl.Ago(b.Since, now)), Class: "minor"},
			{Text: b.Site},
			{Text: b.Message, Class: "text minor"},
		}})
	}
	return section{ID: "boxes", Title: "Waiting boxes", Table: t, Note: "To approve one: warrenctl site approve BOX SITE"}
}

// selects takes a filter like wave=1 for a selector, which wave=10 does not match, and any other for text in the row.
func (r Route) selects(s fleet.Status, x row) bool {
	if selector, err := meta.ParseSelector(r.filter); err == nil && strings.Contains(r.filter, "=") {
		return selector.Matches(s.Labels)
	}
	matches := func(c cell) bool { return strings.Contains(strings.ToLower(c.Text), strings.ToLower(r.filter)) }
	return slices.ContainsFunc(x.Cells, matches)
}

func (r Route) fleetRow(s fleet.Status, now time.Time) row {
	context := s.Name
	if slices.ContainsFunc(r.sites, func(x *site.Site) bool { return x.Name == s.Name }) {
		context = relaylogin.Prefix + s.Name
	}
	state := health.Healthy
	for state < health.Unknown && state.String() != s.Verdict {
		state++
	}
	if s.State == fleet.Pending { // nothing is wrong with a shop that opens next month
		state = health.Paused
	}
	return row{Key: context, Health: &state, Cells: []cell{
		{Text: s.Name, URL: "/" + url.PathEscape(context) + "/"},
		{Text: s.DescribeVerdict()},
		{Text: string(s.Serving)},
		{Text: string(s.State), Class: "minor"},
		{Text: s.Release(), Class: "text"},
		{Text: strings.Join(s.Commits, "\n"), Class: "text minor"},
		{Text: ctl.Ago(s.LastContact, now)},
		{Text: strings.Join(s.LabelList(), "\n"), Class: "text minor"},
		{Text: s.Cause, Class: "text minor"},
		{Text: s.DescribeReboots(now), Class: "text minor"},
	}}
}
