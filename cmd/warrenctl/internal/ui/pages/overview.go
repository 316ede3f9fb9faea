package pages

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

const (
	// maxFindings limits the answers on the overview, and shortList the rows of its tables.
	maxFindings = 20
	shortList   = 8
)

// problems splits the findings into those that need attention, grouped by their causes, and the others.
func (v *view) problems() (problems, changes []health.Problem) { return byCause(v.findings) }

func byCause(findings []health.Finding) (problems, changes []health.Problem) {
	for _, f := range findings {
		if f.Health < health.Degraded {
			changes = append(changes, health.Problem{Finding: f})
		}
	}
	return health.Problems(findings), changes
}

// verdict never calls a cluster healthy of which it sees an old state or only a part.
func (v *view) verdict() *verdict {
	problems, changes := v.problems()
	count := ctl.Plural(len(problems), "problem")
	switch {
	case v.state.Stale != "":
		return &verdict{"unknown", "Health unknown", "The last known state had " + count + "."}
	case len(problems) > 0:
		return &verdict{strings.ToLower(problems[0].Worst().String()), count, ""}
	case v.state.OnWorker():
		return &verdict{"unknown", "Health unknown", "A worker does not know the services."}
	case len(changes) > 0:
		return &verdict{"healthy", "Nothing is wrong", fmt.Sprintf("%d in progress or paused.", len(changes))}
	}
	return &verdict{"healthy", "Nothing is wrong", ""}
}

func (v *view) overview() (out []section) {
	problems, changes := v.problems()
	if len(problems) > 0 {
		out = append(out, v.findingsSection("problems", "", problems))
	}
	progress := v.findingsSection("changes", "In progress or paused", changes)
	if progress.Findings = append(v.trials(meta.Key{}), progress.Findings...); len(progress.Findings) > 0 {
		out = append(out, progress)
	}
	out = append(out, section{ID: "counts", Tiles: v.tiles()})
	empty := "None yet."
	if len(v.deployButton("")) > 0 {
		empty += " To start a service, press Deploy."
	}
	for _, l := range []list{lists[1], lists[3]} {
		objects := v.all(l.kinds[0])
		out = append(out, section{ID: l.path, Title: l.title, Half: true, More: link{fmt.Sprintf("All %d", len(objects)), v.url(l.path)},
			Table: v.briefTable(l.kinds[0], objects[:min(len(objects), shortList)]), Empty: empty})
	}
	return append(out, v.eventsSection(v.all(v1.EventKind), shortList))
}

func (v *view) findingsSection(id, title string, all []health.Problem) section {
	s := section{ID: id, Title: title}
	for i, f := range all[:min(len(all), maxFindings)] {
		var a why.Answer
		switch {
		case f.Health < health.Degraded:
			a.Cause = site.Explain(v.lastKnown(), f.Key).Cause
		case i < site.MaxQueries && !v.in.Stale:
			a = v.site.Why(v.in, f.Key)
		default:
			a = site.Explain(v.lastKnown(), f.Key)
		}
		shown := v.finding(f.Finding, a)
		for _, effect := range f.Effects[:min(len(f.Effects), maxFindings)] {
			kind, name := effect.Key.Kind, effect.Key.Name
			shown.Effects = append(shown.Effects, square{link{ctl.RefName(kind, name), v.urlOf(kind, name)}, effect.Health})
		}
		shown.MoreEffects = len(f.Effects) - len(shown.Effects)
		s.Findings = append(s.Findings, shown)
	}
	if more := len(all) - maxFindings; more > 0 {
		s.Note = fmt.Sprintf("And %d more. In each list, filter by failing or degraded to see them.", more)
	}
	return s
}

func (v *view) finding(f health.Finding, a why.Answer) finding {
	name := ctl.RefName(f.Key.Kind, f.Key.Name)
	more := slices.DeleteFunc(slices.Clone(a.More), func(line string) bool { // those that only repeat the cause
		_, reason, _ := strings.Cut(line, ": ")
		return reason != "" && strings.HasSuffix(a.Cause, ": "+reason) && !strings.Contains(line, " ago")
	})
	details := why.FoldSplit(more)
	out := finding{Health: f.Health, Subject: link{name, v.urlOf(f.Key.Kind, f.Key.Name)}, Cause: strings.TrimPrefix(a.Cause, name+" "),
		Quotes: details.Quotes, More: details.Others, Try: a.Try, Folded: details.History}
	if !why.LeadsWithUndo(a.Try) {
		return out
	}
	out.More, out.Try, out.Folded, out.FoldedTry = nil, a.Try[:1], slices.Concat(details.Others, details.History), a.Try[1:]
	if svc := v.get(v1.ServiceKind, f.Key.Name); svc != nil && v.mayChange(svc) {
		out.Remedy = &button{"Undo", v.site.Name, "undo", f.Key.Name, 0}
	}
	return out
}

// trials returns the changes that are undone unless they are confirmed: those of one object, or all for the zero key.
func (v *view) trials(of meta.Key) (out []finding) {
	changes := func(o v1.TrialObject) bool { return o.Key() == of }
	for _, o := range v.all(v1.TrialKind) {
		if t := o.(*v1.Trial); v1.TrialPending(t) && (of == meta.Key{} || slices.ContainsFunc(t.Spec.Before, changes)) {
			left := meta.Duration(v1.TrialTimeLeft(t, v.in.Now).Round(time.Second))
			out = append(out, finding{Health: health.Progressing, Subject: link{Text: "trial/" + t.Metadata.Name},
				Cause: fmt.Sprintf("is rolled back in %s unless it is confirmed", left), Try: []string{"warrenctl confirm " + t.Metadata.Name}})
		}
	}
	return out
}

// tiles counts what the cluster has. Kinds that it does not use are left out.
func (v *view) tiles() (out []tile) {
	for _, l := range lists[1 : len(lists)-1] {
		t, good := tile{link: link{l.title, v.url(l.path)}, Detail: "no problems"}, 0
		// An Ingress is not ready without its certificates, a volume is degraded without its backups, and the Upgrade is not a node.
		if l.path == "ingresses" || l.path == "volumes" || l.path == "nodes" {
			l.kinds = l.kinds[:1]
		}
		objects := v.listed(l)
		switch l.path {
		case "tasks":
			objects = slices.DeleteFunc(objects, func(o meta.Object) bool { return hasEnded(o) || !o.Meta().Deleted.IsZero() })
			good, t.Detail = v.readyTasks(objects), "ready"
		default:
			good = len(objects)
			for _, f := range v.findings {
				if f.Health >= health.Degraded && slices.ContainsFunc(l.kinds, func(k *meta.Kind) bool { return k.Name == f.Key.Kind }) {
					good, t.Health = max(good-1, 0), max(t.Health, f.Health)
					t.Detail = fmt.Sprintf("%d affected", len(objects)-good) // one problem may affect several
				}
			}
		}
		if v.in.Stale {
			t.Health, t.Detail = health.Unknown, "last known"
		}
		if t.Value = fmt.Sprintf("%d/%d", good, len(objects)); len(objects) > 0 || l.path == "services" {
			out = append(out, t)
		}
	}
	return append(out, v.backupTile()...)
}

// hasEnded reports whether a task is kept only for its result and its logs.
func hasEnded(task meta.Object) bool {
	t := task.(*v1.Task)
	return t.Status.Phase == v1.TaskComplete || t.Spec.Job != "" && t.Status.Phase.Terminal()
}

// readyTasks does not count the tasks of a node that is down, whose status is the last that it has reported.
func (v *view) readyTasks(tasks []meta.Object) (ready int) {
	up := map[string]bool{}
	for _, o := range v.all(v1.NodeKind) {
		up[o.Meta().Name] = o.(*v1.Node).Status.State != v1.NodeDown
	}
	for _, o := range tasks {
		if t := o.(*v1.Task); t.Status.Ready && up[t.Spec.Node] {
			ready++
		}
	}
	return ready
}

// sitesPage has a row for each site.
func (r Route) sitesPage(now time.Time) *page {
	t := &table{Head: []string{"Site", "Health", "Reachable", "Commit", "Nodes", "Services", "Role", "Why"}}
	for _, s := range r.sites {
		t.Rows = append(t.Rows, newView(r, s, now).siteRow())
	}
	p := &page{Title: "Sites", Home: "/", ManySites: true}
	if len(t.Rows) > 0 {
		p.Sections = []section{{ID: "sites", Table: t}}
	}
	rows := t.Rows
	if r.fleet != nil {
		rows = slices.Concat(rows, r.addFleet(p, r.fleet.List(), now))
	}
	troubled, connecting := 0, 0
	for _, x := range rows {
		if x.Health == nil {
			connecting++
		} else if *x.Health >= health.Degraded {
			troubled++
		}
	}
	p.Verdict = &verdict{"healthy", "Nothing is wrong", ctl.Plural(len(rows), "site") + "."}
	switch {
	case p.Stale || p.Connecting:
		p.Verdict = &verdict{"unknown", "Health unknown", "Waiting for the relay."}
	case troubled > 0:
		p.Verdict = &verdict{"degraded", fmt.Sprintf("Problems at %d of %s", troubled, ctl.Plural(len(rows), "site")), ""}
	case connecting > 0:
		p.Connecting, p.Verdict = true, &verdict{"unknown", "Connecting to " + ctl.Plural(connecting, "site") + "…", ""}
	}
	if r.unknown != "" {
		p.Notices = []notice{{fmt.Sprintf("There is no site %q.", r.unknown), "These are the contexts that warrenctl ui was started with."}}
	}
	return p
}

func (v *view) siteRow() row {
	x := row{Key: v.site.Name}
	summary, reachable, cause := "Unknown", "connecting…", ""
	commit, nodes, services := "", "", ""
	if v.state.Snapshot != nil {
		problems, _ := v.problems()
		x.Health, summary, reachable, commit = new(health.Healthy), "Healthy", "yes", v.commits()
		if len(problems) > 0 {
			x.Health, summary, cause = new(problems[0].Worst()), ctl.Plural(len(problems), "problem"), site.Explain(v.in, problems[0].Key).Cause
		}
		all := v.all(v1.NodeKind)
		total := len(all)
		ready := slices.DeleteFunc(all, func(o meta.Object) bool { return o.(*v1.Node).Status.State != v1.NodeReady })
		nodes, services = fmt.Sprintf("%d/%d", len(ready), total), strconv.Itoa(len(v.all(v1.ServiceKind)))
	}
	if s := v.state; s.Stale != "" || s.OnWorker() {
		x.Health, summary = new(health.Failing), "Unknown"
		cause, _, _ = strings.Cut(cmp.Or(s.Stale, "this is a worker, which knows only its own tasks"), "\n")
		if reachable = "yes"; !s.Reachable {
			reachable = "no" + ctl.When(!s.Seen.IsZero(), "; seen "+v.ago(s.Seen))
		}
	}
	x.Cells = []cell{{Text: v.site.Name, URL: v.url("")}, {Text: summary}, {Text: reachable}, {Text: commit, Class: "text"}, {Text: nodes, Class: "minor"},
		{Text: services, Class: "minor"}, {Text: v.state.User.Role, Class: "minor"}, {Text: cause, Class: "text minor"}}
	return x
}

// commits returns what the site runs of each of its repositories and bundles, and of its kiosk directory.
func (v *view) commits() string {
	var out []string
	for _, applied := range health.Applied(v.in) {
		out = append(out, strings.TrimSpace(applied.ID+" "+applied.Subject))
	}
	return strings.Join(out, "\n")
}
