// Package pages turns the state of sites into HTML. Go decides what a page says, and html/template how it looks, which keeps users' text
// text. The browser only swaps in what has changed.
package pages

import (
	"embed"
	"html/template"
	"strings"
	"sync"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/policy/health"
)

// Frame is a page at one moment. The zero value means that the page has not changed.
type Frame struct {
	Title string `json:"title,omitempty"`
	HTML  string `json:"html,omitempty"`
}

type page struct {
	Site      string // "" on the list of sites
	Home      string
	ManySites bool
	User      string
	Role      string
	MayLogOut bool
	Tabs      []tab
	// Notices say why the page may not show everything as it is.
	Notices []notice
	Stale   bool
	// Connecting is true until the first answer of the cluster.
	Connecting bool

	Parent   link
	Title    string
	Health   *health.Health
	Verdict  *verdict
	Buttons  []button
	Editors  []editor
	Shell    string // the task in which a button opens one
	Sections []section
}

type link struct{ Text, URL string }

type tab struct {
	link
	Key     string // after g
	Current bool
	Count   int // of problems
	Health  health.Health
}

type notice struct{ Title, Text string }

// verdict is the answer to whether anything is wrong.
type verdict struct{ Class, Text, Detail string }

// button opens the preview of an action.
type button struct {
	Label, Site, Action, Name string
	Number                    int
}

// section is a box on a page. One of the fields after Empty is set.
type section struct {
	ID, Title string
	More      link
	Note      string
	Half      bool   // of the width
	Empty     string // is shown in place of content

	Findings  []finding
	Tiles     []tile
	Table     *table
	Facts     [][2]string
	Rollout   *rolloutBox
	Revisions []revision
	Plots     *plots
	Nodes     []nodeCard
	Mesh      *mesh
	Reach     *reachMap
	Logs      *logs
	Manifest  string
	Addresses []address
	Copies    *copies
	Configs   *configButtons
}

// finding is an answer of why.
type finding struct {
	Health  health.Health
	Subject link
	Cause   string // without the subject
	// Effects are the objects that it has brought down, or degraded.
	Effects           []square
	MoreEffects       int
	Quotes, More, Try []string
	Remedy            *button
	// Folded and FoldedTry are shown on request.
	Folded, FoldedTry []string
}

type tile struct {
	link
	Value, Detail string
	Health        health.Health
}

type table struct {
	Head []string
	Rows []row
	// Filter is set for a table with a search field.
	Filter     *string
	Count      string
	Prev, Next string
}

type row struct {
	Key    string
	Group  link // the heading above the first row of a group
	Health *health.Health
	Cells  []cell
}

type cell struct{ Text, URL, Class string }

type logs struct {
	Site, Of string
	Tail     int
	Fold     bool // at first
}

//go:embed templates/*.html
var files embed.FS

// templates are parsed on first use, since every start of the program would pay for it otherwise.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"class": func(h health.Health) string { return strings.ToLower(h.String()) },
	}).ParseFS(files, "templates/*.html"))
})

func (p *page) frame() Frame {
	var html strings.Builder
	if err := templates().ExecuteTemplate(&html, "page", p); err != nil {
		return Frame{Title: "Warren", HTML: "<main>" + template.HTMLEscapeString(err.Error()) + "</main>"}
	}
	title := p.Title + ctl.When(p.Site != "", " · "+p.Site) + " · Warren"
	// Control characters and marks that change the direction of writing could make one text look like another.
	return Frame{Title: ctl.EscapeAll(title), HTML: ctl.EscapeAll(html.String())}
}
