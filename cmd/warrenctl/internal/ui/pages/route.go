package pages

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/projects"
)

// Route is the address of a page: /, /SITE/, /SITE/LIST or /SITE/KIND/NAME, with ?q=FILTER, ?page=N and ?range=TIME.
type Route struct {
	sites      []*site.Site
	site       *site.Site // nil for the list of sites, and for an unknown one
	unknown    string     // the name of that
	list, name string
	filter     string
	page       int
	plotRange  string
	isRoot     bool
	fleet      *site.Fleet // nil without a relay
	user       string      // who has logged in, on a published page
}

// ParseRoute parses the address of a page. One that leads nowhere has a page that says so.
func ParseRoute(u *url.URL, sites []*site.Site) Route {
	var parts [3]string
	for i, part := range strings.SplitN(strings.Trim(u.EscapedPath(), "/"), "/", len(parts)) {
		parts[i], _ = url.PathUnescape(part) // cannot fail for an escaped path
	}
	r := Route{sites: sites, isRoot: parts[0] == "", list: parts[1], name: parts[2], filter: u.Query().Get("q")}
	r.plotRange = u.Query().Get("range")
	r.page, _ = strconv.Atoi(u.Query().Get("page"))
	switch i := slices.IndexFunc(sites, func(s *site.Site) bool { return s.Name == parts[0] }); {
	case i >= 0:
		r.site = sites[i]
	case parts[0] != "":
		r.unknown = parts[0]
	case len(sites) == 1:
		r.site = sites[0]
	}
	return r
}

// As names the person who has logged in to a published page, whose sites may be shared with others.
func (r Route) As(user string) Route {
	r.user = user
	return r
}

// Shows returns the sites that have to be followed for the page.
func (r Route) Shows() []*site.Site {
	if r.site == nil {
		return r.sites
	}
	return []*site.Site{r.site}
}

// Render returns the page as it is now.
func (r Route) Render(now time.Time) Frame {
	var p *page
	if r.site == nil {
		p = r.sitesPage(now)
	} else {
		p = newView(r, r.site, now).page()
	}
	if r.user != "" {
		p.User, p.MayLogOut = r.user, true
	}
	return p.frame()
}

// list is a page in the navigation, with the kinds that it shows.
type list struct {
	path, title, key string
	kinds            []*meta.Kind
}

func newList(path, title, key string) list { return list{path, title, key, get.KindsOfTab(title)} }

var lists = []list{
	newList("", "Overview", "o"), newList("services", "Services", "s"), newList("tasks", "Tasks", "t"),
	newList("nodes", "Nodes", "n"), newList(projectsPath, "Projects", "p"), newList("volumes", "Volumes", "v"), newList("sources", "Sources", "g"),
	newList("jobs", "Jobs", "j"), newList("ingresses", "Ingresses", "i"), newList(networksPath, "Networks", "w"),
	newList(customPath, "Custom", "c"),
	newList(imagesPath, "Images", "m"), newList(secretsPath, "Secrets", "x"), newList("events", "Events", "e"),
}

// listOf returns the list and the kind for which match is true. The kind is nil if it has no pages.
func listOf(match func(*meta.Kind) bool) (list, *meta.Kind) {
	for _, l := range lists {
		if i := slices.IndexFunc(l.kinds, match); i >= 0 {
			return l, l.kinds[i]
		}
	}
	return list{}, nil
}

// view renders one page of a site from one snapshot.
type view struct {
	Route
	state    site.State
	in       health.Input
	findings []health.Finding
	projects *projects.Index // made when it is first needed
}

func newView(r Route, s *site.Site, now time.Time) *view {
	r.site = s
	v := &view{Route: r, state: s.State()}
	if v.in = v.state.Input(now); v.state.Snapshot != nil {
		v.findings = s.Findings(v.lastKnown())
	}
	return v
}

// lastKnown returns the input for what the page presents as the last known state, even while that is stale.
func (v *view) lastKnown() health.Input {
	in := v.in
	in.Stale = false
	return in
}

func (v *view) page() *page {
	current, kind := listOf(func(k *meta.Kind) bool { return k.Plural == v.list })
	if i := slices.IndexFunc(lists, func(l list) bool { return l.path == v.list }); i >= 0 {
		current = lists[i]
	}
	manySites := len(v.sites) > 1 || v.fleet != nil
	p := &page{Site: v.site.Name, Home: v.url(""), ManySites: manySites, User: v.state.User.Name, Role: v.state.User.Role,
		Title: current.title, Tabs: v.tabs(current), Notices: v.notices(), Stale: v.state.Stale != "", Connecting: v.state.Snapshot == nil}
	switch {
	case current.title == "" || v.name != "" && kind == nil && current.path != projectsPath:
		p.Title, p.Sections = "Not found", []section{{ID: "missing", Empty: "There is no page at this address."}}
	case v.state.Snapshot == nil && v.state.Stale == "":
		p.Sections = []section{{ID: "loading", Empty: "Connecting to the cluster…"}}
	case v.state.Snapshot == nil:
	case current.path == projectsPath:
		v.projectPages(p)
	case v.name != "":
		p.Parent = link{current.title, v.url(current.path)}
		v.object(p, meta.Key{Kind: kind.Name, Name: v.name})
		v.addWays(p, v.get(kind, v.name))
	case current.path == "":
		p.Verdict, p.Sections = v.verdict(), v.withProjects(v.overview())
		if p.Verdict.Class == "healthy" { // otherwise the page leads with what is wrong
			p.Editors = v.deployButton("")
		}
	default:
		p.Sections = v.listSections(current)
		if current.path == "services" {
			p.Editors = v.deployButton("")
		}
	}
	return p
}

func (v *view) tabs(current list) []tab {
	shown := slices.DeleteFunc(slices.Clone(lists), func(l list) bool {
		return l.path == customPath && len(v.declaredKinds()) == 0 || l.path == secretsPath && !v.maySeeSecrets()
	})
	return ctl.Collect(shown, func(l list) tab {
		t := tab{link: link{l.title, v.url(l.path)}, Key: l.key, Current: l.title == current.title}
		for _, f := range v.findings {
			if f.Health >= health.Degraded && (l.path == "" || slices.ContainsFunc(l.kinds, func(k *meta.Kind) bool { return k.Name == f.Key.Kind })) {
				t.Count, t.Health = t.Count+1, max(t.Health, f.Health)
			}
		}
		if l.path == "" {
			t.Count = len(health.Problems(v.findings))
		}
		return t
	})
}

func (v *view) notices() (out []notice) {
	switch s := v.state; {
	case s.Stale == "":
	case s.Snapshot == nil:
		out = append(out, notice{"Cannot reach the cluster; retrying.", s.Stale})
	case s.Seen.IsZero():
		out = append(out, notice{fmt.Sprintf("Stale: this is the last state received from node %s.", s.Info.Node), s.Stale})
	default:
		out = append(out, notice{fmt.Sprintf("Stale: this is the state of %s ago; retrying.", v1.Age(s.Seen, v.in.Now)), s.Stale})
	}
	if v.state.OnWorker() {
		out = append(out, notice{fmt.Sprintf("Node %s is a worker, and knows only its own tasks.", v.state.Info.Node),
			"To see the cluster, run warrenctl ui on a manager, or log in to one: warrenctl help users"})
	}
	return out
}

// url returns the address of a page of the site.
func (v *view) url(path ...string) string {
	return "/" + url.PathEscape(v.site.Name) + "/" + strings.Join(ctl.Collect(path, url.PathEscape), "/")
}

// urlOf returns the address of an object, or "" if its kind has no pages.
func (v *view) urlOf(kind, name string) string {
	if _, k := listOf(func(k *meta.Kind) bool { return k.Name == kind }); k != nil && name != "" {
		return v.url(k.Plural, name)
	}
	return ""
}

func (v *view) get(kind *meta.Kind, name string) meta.Object {
	o, _ := v.in.Snapshot.Get(meta.Key{Kind: kind.Name, Name: name})
	return o
}

// all returns the objects of some kinds, each sorted by name.
func (v *view) all(kinds ...*meta.Kind) (out []meta.Object) {
	for _, k := range kinds {
		v.in.Snapshot.Each(k.Name, func(o meta.Object) bool { out = append(out, o); return true })
	}
	return out
}

func (v *view) where(kind *meta.Kind, index, value string) (out []meta.Object) {
	v.in.Snapshot.Where(kind.Name, index, value, func(o meta.Object) { out = append(out, o) })
	return out
}

func (v *view) health(o meta.Object) *health.Health { return new(health.Judge(v.in, o)) }

func (v *view) ago(t time.Time) string { return ctl.Ago(t, v.in.Now) }
