package pages

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/policy/health"
)

func TestTextOfASiteStaysText(t *testing.T) {
	const text = "\"><b>\u202e"
	s := fleet.Status{Name: "shop"}
	s.Verdict, s.Cause = text, text
	s.Releases, s.Commits = []string{text}, []string{text}
	p := &page{}
	r := Route{sites: []*site.Site{{Name: "shop"}}}
	rows := r.addFleet(p, site.List{Sites: []fleet.Status{s}}, time.Now())
	html := p.frame().HTML
	if strings.Count(html, "&lt;b&gt;") != 4 || strings.Contains(html, "\u202e") {
		t.Errorf("the text is not escaped:\n%s", html)
	}
	if *rows[0].Health != health.Unknown {
		t.Errorf("health = %s, want Unknown for a verdict that this release does not know", rows[0].Health)
	}
	if !strings.Contains(html, `href="/site:shop/"`) {
		t.Errorf("the link leads to the context of the same name:\n%s", html)
	}
}

func TestSitesByLabelWithTheDeadFirst(t *testing.T) {
	shop := func(name, wave string) fleet.Status {
		s := fleet.Status{Name: name, Labels: map[string]string{"wave": wave}}
		s.Verdict, s.Serving = "Failing", "Yes"
		return s
	}
	dead := shop("dead", "1")
	dead.Serving = "No"
	sites := []fleet.Status{shop("selling", "1"), shop("silent", "1").Outdated(""), shop("other", "10"), dead}
	p := &page{}
	Route{filter: "wave=1"}.addFleet(p, site.List{Sites: sites}, time.Now())
	var names []string
	for _, x := range p.Sections[0].Table.Rows {
		names = append(names, x.Key)
	}
	if got, want := strings.Join(names, " "), "dead silent selling"; got != want {
		t.Errorf("rows = %s, want %s", got, want)
	}
}
