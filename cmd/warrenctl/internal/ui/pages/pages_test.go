package pages

import (
	"fmt"
	"html"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// open returns a function that renders the pages of a site with these objects.
func open(t *testing.T, name string, objects ...meta.Object) func(address string) string {
	return openWith(t, server.Config{}, name, objects...)
}

// openWith is like open, for a server that has more than a store.
func openWith(t *testing.T, config server.Config, name string, objects ...meta.Object) func(address string) string {
	mem := memstore.New()
	config.Store = mem
	for _, o := range objects {
		if _, err := mem.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
			t.Fatal(err)
		}
	}
	s := site.New(t.Context(), &ctl.Program{Getenv: os.Getenv}, name, ctltest.ServeSite(t, config), func() {})
	s.Use()
	ctltest.AwaitSite(t, "the first list", func() bool { return s.State().Snapshot != nil })
	return func(address string) string {
		u, err := url.ParseRequestURI(address)
		if err != nil {
			t.Fatal(err)
		}
		frame := ParseRoute(u, []*site.Site{s}).Render(ctltest.Noon)
		if !strings.HasPrefix(frame.HTML, "<header>") {
			t.Fatalf("%s: %s", address, frame.HTML)
		}
		return frame.HTML
	}
}

var (
	tags  = regexp.MustCompile(`(\s|<[^>]*>)+`)
	hrefs = regexp.MustCompile(`href="(/[^"]*)"`)
)

func textOf(page string) string { return html.UnescapeString(tags.ReplaceAllString(page, " ")) }

// Each kind has an object with nothing but defaults and markup, as before its controller has seen it. All pages that links lead to render.
func TestEveryLinkHasAPage(t *testing.T) {
	const markup = "<x-markup a=\"b\">\u202e"
	var objects []meta.Object
	for _, l := range lists {
		for _, k := range l.kinds {
			o := k.New()
			o.Meta().Name, o.Meta().Labels = "x", map[string]string{"a": markup}
			if k == v1.CustomResourceKind {
				o.Meta().Name = meta.CustomKey("Camera", "x").Name
			}
			o.SetDefaults()
			objects = append(objects, o)
		}
	}
	render := open(t, "a/b?"+markup, append(objects, cameraDefinition())...)
	seen := map[string]bool{"/": true}
	for next := []string{"/"}; len(next) > 0; next = next[1:] {
		page := render(next[0])
		if strings.Contains(page, "<x-markup") || strings.Contains(page, "\u202e") || strings.Contains(page, "There is no") {
			t.Errorf("%s: %s", next[0], page)
		}
		for _, m := range hrefs.FindAllStringSubmatch(page, -1) {
			if address := html.UnescapeString(m[1]); !seen[address] {
				seen[address], next = true, append(next, address)
			}
		}
	}
	const projects = 2            // of the GitSource and the Set
	ranges := 2 * len(plotRanges) // of the service and the job
	if want := 1 + len(lists) + len(objects) + projects + ranges; len(seen) != want {
		t.Errorf("found %d pages, want %d: %v", len(seen), want, meta.SortedKeys(seen))
	}
}

func TestLargeCluster(t *testing.T) {
	var objects []meta.Object
	for i := range 250 {
		svc := ctltest.Service(fmt.Sprintf("s%03d", i), 1, 1, 1, 1)
		svc.Metadata.Labels = map[string]string{"half": fmt.Sprint(i % 2)}
		node := meta.New[v1.Node](fmt.Sprint("n", i%20))
		node.Status.State = v1.NodeReady
		task := ctltest.Task(svc.Metadata.Name+"-1-1", svc.Metadata.Name, true)
		if task.Spec.Node = node.Metadata.Name; i >= 220 {
			task.Status.Ready, task.Status.Failures = false, 1
		}
		objects = append(objects, svc, node, task)
	}
	many := ctltest.Service("zmany", 1, 1, 130, 130)
	for i := range 130 {
		task := ctltest.Task(fmt.Sprint("zmany-", i), "zmany", true)
		task.Spec.Node = "n0"
		objects = append(objects, task)
	}
	render := open(t, "north", append(objects, many)...)
	for address, want := range map[string]string{
		"/":                               `30 problems service/s220 .* service/s239 .* And 10 more.* Services 221/251 30 affected Tasks 350/380 ready`,
		"/north/services":                 `1–100 of 251 Next Name .* s099 1/1 1 - a:1 0s $`,
		"/north/services?page=99":         `201–251 of 251 Previous Name [A-Za-z ]* s200 `,
		"/north/services?q=FAILING":       `30 of 251 Name [A-Za-z ]* s220 `,
		"/north/services?q=half%3D1+s24":  `5 of 251 Name [A-Za-z ]* s241 `,
		"/north/services?q=none":          `0 of 251 Nothing matches`,
		"/north/services/zmany":           `\+10 130/130 ready .* follows at most 50 tasks`,
		"/north/services/gone":            `There is no service/gone`,
		"/north/nodes":                    `n0 Ready .* \+83 143 tasks .* Tunnels No tunnel is known`,
		"/north/secrets/db":               `There is no page`,
		"/south/":                         `There is no site "south"`,
		"/north/volumes":                  `None yet. See: warrenctl help storage`,
		"/north/services?q=s0&page=-1000": `100 of 251 Name [A-Za-z ]* s000 `,
	} {
		if got := textOf(render(address)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s does not show %s:\n%.2000s", address, want, got)
		}
	}
}

func TestChangeOnTrialIsShown(t *testing.T) {
	trial := meta.New[v1.Trial]("t1")
	trial.Metadata.Created, trial.Spec.Within = ctltest.Noon, meta.Duration(time.Minute)
	trial.Spec.Before = []v1.TrialObject{{Kind: v1.ServiceKind.Name, Name: "web"}}
	render := open(t, "north", trial, ctltest.Service("web", 1, 1, 1, 1), ctltest.Service("db", 1, 1, 1, 1))
	for address, want := range map[string]bool{"/": true, "/north/services/web": true, "/north/services/db": false} {
		if got := textOf(render(address)); strings.Contains(got, "trial/t1 is rolled back in 1m unless it is confirmed") != want {
			t.Errorf("%s: %s", address, got)
		}
	}
}

func TestUndoIsOfferedOnlyIfItHasARevision(t *testing.T) {
	for failure, want := range map[string]bool{"": true, "it crashed": false} {
		svc := ctltest.Service("web", 1, 1, 1, 1)
		objects := []meta.Object{svc}
		for number := range int64(2) {
			r := meta.New[v1.Revision](fmt.Sprint("web-", number))
			r.Metadata.Owner = meta.OwnerOf(svc)
			r.Spec.Service, r.Spec.Number, r.Status = "web", number+1, v1.RevisionStatus{Good: true, Failure: failure}
			objects = append(objects, r)
		}
		state := site.State{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1)}
		state.User.Role = string(v1.RoleAdmin)
		v := &view{Route: Route{site: &site.Site{}}, state: state, in: state.Input(ctltest.Noon)}
		if got := v.buttons(svc); slices.ContainsFunc(got, func(b button) bool { return b.Action == "undo" }) != want {
			t.Errorf("with failure %q: %v", failure, got)
		}
	}
}

func TestRefusedCommitIsNamed(t *testing.T) {
	source := meta.New[v1.GitSource]("shops")
	source.Status.Refused = "abc123"
	if got := textOf(open(t, "north", source)("/north/" + v1.GitSourceKind.Plural + "/shops")); !strings.Contains(got, "Commit abc123 was refused") {
		t.Error(got)
	}
}

func TestSitesShowTheManifestsOfAKiosk(t *testing.T) {
	set := meta.New[v1.Set](v1.KioskSet)
	set.Status.Applied = v1.SetVersion{Number: 2, Title: "the manifests of noon"}
	v := &view{in: health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{set}, 1)}}
	if got := v.commits(); got != "the manifests of noon" {
		t.Errorf("got %q", got)
	}
}

func TestPageIsNotLiveBeforeTheFirstAnswer(t *testing.T) {
	for _, path := range []string{"/", "/north/"} {
		page := ParseRoute(&url.URL{Path: path}, []*site.Site{{Name: "north"}, {Name: "south"}}).Render(ctltest.Noon)
		if got := textOf(page.HTML); strings.Contains(got, "Live") || !strings.Contains(got, "Connecting to") {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestEveryAssessedKindHasAPage(t *testing.T) {
	for _, kind := range health.Kinds() {
		if _, found := listOf(func(k *meta.Kind) bool { return k == kind }); found == nil {
			t.Errorf("the descriptor of %s in get/kinds.go names no tab", kind.Name)
		}
	}
}

func TestStalePageCallsNothingHealthy(t *testing.T) {
	node := meta.New[v1.Node]("n1")
	node.Status.State = v1.NodeReady
	state := site.State{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{node}, 1), Stale: "no quorum"}
	v := &view{Route: Route{site: &site.Site{}}, state: state, in: state.Input(time.Now())}
	if got := *v.health(node); got != health.Unknown {
		t.Errorf("health of the node = %s, want Unknown", got)
	}
	for _, tile := range v.tiles() {
		if tile.Health != health.Unknown {
			t.Errorf("health of the tile %s = %s, want Unknown", tile.Text, tile.Health)
		}
	}
}

func TestServicesAreGroupedByProject(t *testing.T) {
	var objects []meta.Object
	for name, set := range map[string]string{"a": "shop", "b": "git.all", "c": "shop", "d": "", "e": "git.all"} {
		svc := ctltest.Service(name, 1, 1, 1, 1)
		svc.Metadata.Labels = map[string]string{v1.SetLabel: set}
		if name == "e" {
			svc.Metadata.Annotate(v1.AnnotationCompose, "compose")
			svc.Spec.DNS.Searches = []string{"blog.warren"}
		}
		objects = append(objects, svc)
	}
	render := open(t, "north", objects...)
	for query, want := range map[string]string{
		"":        `No project d 1/1 .* blog e 1/1 .* git.all b 1/1 .* shop a 1/1 .* c 1/1`,
		"?q=blog": `1 of 5 .* blog e 1/1`,
	} {
		got := textOf(render("/north/services" + query))
		if !regexp.MustCompile(want).MatchString(got) || strings.Contains(got, "shop c") {
			t.Errorf("%q shows %s, want %s", query, got, want)
		}
	}
}

func TestManifestHasOnlyWhatUsersWrite(t *testing.T) {
	page := open(t, "north", ctltest.Service("web", 1, 1, 1, 1))("/north/services/web")
	got := regexp.MustCompile(`(?s)<pre>apiVersion.*?</pre>`).FindString(page)
	if !strings.Contains(got, "metadata:\n  name: web\nspec:\n") || strings.Contains(got, "status") {
		t.Errorf("manifest = %q, want only the name and the spec", got)
	}
}

func TestManifestSaysThatItWasRolledBack(t *testing.T) {
	const note = "manifest of revision 3, which was rolled back to 1"
	for name, c := range map[string]struct {
		rollout    v1.Rollout
		generation int64
		want       bool
	}{
		"rolled back":   {v1.Rollout{Revision: 3, To: 1, Phase: v1.RolledBack}, 1, true},
		"changed since": {v1.Rollout{Revision: 3, To: 1, Phase: v1.RolledBack}, 2, false},
		"complete":      {v1.Rollout{Revision: 3, To: 1, Phase: v1.RolloutComplete}, 1, false},
	} {
		svc := ctltest.Service("web", c.generation, 1, 1, 1)
		svc.Status.Rollout = &c.rollout
		if got := manifestSection(svc).Note; strings.Contains(got, note) != c.want {
			t.Errorf("%s: note = %q, want one: %t", name, got, c.want)
		}
	}
}
