package pages

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

const (
	// maxEvents limits the events on the page of an object.
	maxEvents = 15
	// maxFollowed is the number of tasks whose logs a page follows, and tailLines that of the earlier lines that it gets of all together.
	maxFollowed = 50
	tailLines   = 300
)

// object fills the page of one object.
func (v *view) object(p *page, key meta.Key) {
	p.Title = key.Unwrap().Name
	services := v.all(v1.ServiceKind)
	about := get.EventsAbout(key, services)
	events := v.eventsSection(slices.DeleteFunc(v.all(v1.EventKind), func(e meta.Object) bool {
		return !strings.HasPrefix(e.(*v1.Event).Spec.About.Name, key.Name) || !about(e) // the first is cheap, and decides for most
	}), maxEvents)
	o, exists := v.in.Snapshot.Get(key)
	if !exists {
		p.Sections = []section{{ID: "missing", Empty: fmt.Sprintf("There is no %s. If it is created, it appears here.", ctl.RefName(key.Kind, key.Name))}, events}
		if i := slices.IndexFunc(v.findings, func(f health.Finding) bool { return f.Key == key }); i >= 0 { // a refused directory
			p.Sections[0] = section{ID: "why", Findings: []finding{v.finding(v.findings[i], v.site.Why(v.in, key))}}
		}
		return
	}
	p.Health = v.health(o)
	answer := why.Answer{Cause: site.Explain(v.in, key).Cause}
	hasRestored := o.Meta().Annotations[v1.AnnotationRestoredSources] != ""
	if *p.Health != health.Healthy || hasRestored || v.wasKilledForMemory(o) { // only the leader compares Secrets, and judges memory
		answer = v.site.Why(v.in, key)
	}
	own := v.finding(health.Finding{Key: key, Health: *p.Health}, answer)
	own.Subject.URL = ""
	p.Buttons, p.Shell = v.buttons(o), v.shellTask(o)
	p.Sections = []section{{ID: "why", Findings: append([]finding{own}, v.trials(key)...)}}
	facts := v.facts(o)
	if key.Kind == v1.ServiceKind.Name {
		var first section
		first, facts = splitEssentials(facts)
		p.Sections = append(p.Sections, first)
	}
	p.Sections = append(p.Sections, v.details(o)...)
	events.Half = true
	p.Sections = append(p.Sections, section{ID: "facts", Title: "Details", Half: true, Facts: facts}, events)
}

// wasKilledForMemory reports whether a task, or one of a service, has last ended for lack of memory. It may be healthy until the next time.
func (v *view) wasKilledForMemory(o meta.Object) bool {
	return slices.ContainsFunc(v.tasksOrSelf(o), func(o meta.Object) bool {
		t, ok := o.(*v1.Task)
		return ok && t.Status.ExitReason == health.ReasonOOMKilled
	})
}

// tasksOrSelf returns the tasks of a service, and any other object itself.
func (v *view) tasksOrSelf(o meta.Object) []meta.Object {
	if svc, ok := o.(*v1.Service); ok {
		return v.where(v1.TaskKind, v1.ByService, svc.Metadata.Name)
	}
	return []meta.Object{o}
}

// details returns the sections that are particular to a kind.
func (v *view) details(o meta.Object) []section {
	name := o.Meta().Name
	switch x := o.(type) {
	case *v1.Service:
		return slices.Concat(v.serviceSections(x), v.lastLinesSection(x), []section{manifestSection(x)})
	case *v1.Task:
		return []section{v.usageSection(o.Key(), []meta.Object{o}), v.logsSection(o.Key(), 1)}
	case *v1.Node:
		tasks := slices.DeleteFunc(v.where(v1.TaskKind, v1.ByNode, name), hasEnded)
		list := v.tasksSection(tasks, v.all(v1.ServiceKind, v1.RevisionKind), "NODE")
		return slices.Concat([]section{v.plotsSection(o.Key(), []string{name}), list}, v.peersSection(x), v.nodeLogSection(x))
	case *v1.Job:
		tasks := v.where(v1.TaskKind, v1.ByService, v1.JobService(name))
		return []section{v.tasksSection(tasks, nil, "ADDRESS"), v.usageSection(o.Key(), tasks), v.logsSection(o.Key(), len(tasks))}
	case *v1.CronJob:
		jobs := slices.DeleteFunc(v.all(v1.JobKind), func(j meta.Object) bool { return j.Meta().Labels[v1.CronJobLabel] != name })
		slices.Reverse(jobs)
		return []section{{ID: "jobs", Title: "Runs", Table: v.fullTable(v1.JobKind, jobs), Empty: "No run is kept."}}
	case *v1.GitSource:
		commits := v.versionsSection("Commits", v1.GitSetPrefix+name)
		commits.Note = ctl.When(x.Status.Refused != "", "Commit "+v1.ShortCommit(x.Status.Refused)+" was refused, and is not among these.")
		return []section{commits}
	case *v1.Bundle:
		return []section{v.versionsSection("Bundles", v1.BundleSetPrefix+name)}
	case *v1.Set:
		return []section{v.versionsSection("Revisions", name)}
	case *v1.Ingress:
		return v.ingressSections(x)
	case *v1.CustomResource:
		return []section{v.conditionsSection(x.Status.Conditions), manifestOf(x)}
	case *v1.Volume:
		return []section{v.usersSection(x)}
	}
	return nil
}

// buttons returns the actions that apply to an object now, if the user's role allows them.
func (v *view) buttons(o meta.Object) (out []button) {
	add := func(applies bool, label, action string, number int) {
		if applies && v.mayRun(action, o) {
			out = append(out, button{label, v.site.Name, action, o.Meta().Name, number})
		}
	}
	switch x := o.(type) {
	case *v1.Service:
		r := x.Status.Rollout
		active := r != nil && (r.Phase == v1.RolloutProgressing || r.Phase == v1.RolloutPaused)
		add(active && r.Step < len(x.Spec.EffectiveUpdate().Steps), "Promote", "promote", 0)
		if x.Spec.Mode != v1.Global && x.Spec.Replicas != nil {
			add(true, "Scale", "scale", *x.Spec.Replicas)
		}
		add(true, "Restart", "restart", 0)
		add(rollout.CanUndo(x, v.revisionsOf(x)), "Undo", "undo", 0)
	case *v1.Node:
		add(x.Spec.Drain == "", "Drain", "drain", 0)
		add(x.Spec.Unschedulable, "Uncordon", "uncordon", 0)
	case *v1.GitSource:
		add(!v1.IsSuspended(x), "Sync", "sync", 0)
	}
	return out
}

// shellTask returns the running task of an object in which the user may open a shell, or "". It prefers a ready one.
func (v *view) shellTask(o meta.Object) (name string) {
	if !v1.Role(v.state.User.Role).Unlimited().AtLeast(v1.RoleOperator) || v.state.Stale != "" {
		return ""
	}
	for _, o := range v.tasksOrSelf(o) {
		t, ok := o.(*v1.Task)
		runs := ok && t.Status.PID != 0 && t.Metadata.Deleted.IsZero()
		if !runs || v.in.IsLost(t) {
			continue
		}
		if t.Status.Ready {
			return t.Metadata.Name
		}
		name = t.Metadata.Name
	}
	return name
}

func (v *view) mayChange(o meta.Object) bool { return v.state.MayWrite(o) && v.isCurrent(o) }

func (v *view) mayRun(action string, o meta.Object) bool {
	if svc, ok := o.(*v1.Service); ok && action == "restart" {
		return v.state.MayRestart(svc) && v.isCurrent(o)
	}
	return v.mayChange(o)
}

// isCurrent reports whether the page shows an object as the managers have it, and that is not being deleted.
func (v *view) isCurrent(o meta.Object) bool {
	return v.state.Stale == "" && !v.state.OnWorker() && o.Meta().Deleted.IsZero()
}

// facts returns the lines of warrenctl describe.
func (v *view) facts(o meta.Object) [][2]string {
	var related []meta.Object
	var own [][2]string
	switch x := o.(type) {
	case *v1.Service:
		related = append(v.where(v1.TaskKind, v1.ByService, x.Metadata.Name), v.all(v1.VIPKind)...)
	case *v1.Task:
		related = append(v.where(v1.RevisionKind, v1.ByService, x.Spec.Service), v.all(v1.ServiceKind, v1.NodeKind)...)
	case *v1.Node:
		own = [][2]string{{"disk usage", v.disk(x, site.Interval(1))}}
	case *v1.Volume:
		related = v.all(v1.NodeKind, v1.ServiceKind, v1.JobKind, v1.CronJobKind, v1.TaskKind, v1.VolumeKind)
		own = [][2]string{{"last good backup", v.lastBackup(x)}}
	case *v1.CustomResource:
		related = v.all(health.Kinds()...)
	case *v1.GitSource:
		own = [][2]string{{"repository", x.Spec.URL}, {"ref", x.Spec.Ref}, {"path", x.Spec.Path}, {"version", x.Status.Version}, {"signed by", x.Status.Signer},
			{"objects", ctl.CountOrEmpty(int64(x.Status.Objects))}}
	}
	p := &ctl.Program{Now: func() time.Time { return v.in.Now }}
	return slices.DeleteFunc(append(own, get.Facts(p, o, related)...), func(f [2]string) bool { return f[1] == "" })
}

func (v *view) logsSection(of meta.Key, tasks int) section {
	s := section{ID: "logs", Title: "Logs"}
	if tasks > maxFollowed {
		s.Empty = fmt.Sprintf("The page follows at most %d tasks. Open one of them, or run: warrenctl logs -f %s", maxFollowed, ctl.RefName(of.Kind, of.Name))
	} else {
		s.Logs = &logs{Site: v.site.Name, Of: ctl.RefName(of.Kind, of.Name), Tail: tailLines / max(tasks, 1)}
	}
	return s
}

// versionsSection lists the revisions that a set remembers: the wanted, the applied, the last good and the failed ones.
func (v *view) versionsSection(title, name string) section {
	t := &table{Head: []string{"Revision", "State", "Subject", "Author", "Created", "Why"}}
	s := section{ID: "commits", Title: title, Table: t, Empty: "Nothing has been received yet."}
	set, _ := v.get(v1.SetKind, name).(*v1.Set)
	if set == nil {
		return s
	}
	all := slices.DeleteFunc(v1.SetVersions(set), func(x v1.SetVersion) bool { return x.Number == 0 })
	slices.SortStableFunc(all, func(a, b v1.SetVersion) int { return cmp.Compare(b.Number, a.Number) })
	for _, x := range slices.CompactFunc(all, func(a, b v1.SetVersion) bool { return a.Number == b.Number }) {
		st, verdict, cause := &set.Status, health.Paused, ""
		var states []string
		if x.Number == set.Spec.Wanted.Number && x.Number != st.Applied.Number {
			states, verdict = append(states, "wanted"), health.Progressing
		}
		if x.Number == st.Applied.Number {
			states = append(states, "applied "+v.ago(st.AppliedAt))
		}
		if x.Number == st.Good.Number {
			states, verdict = append(states, "last good"), health.Healthy
		}
		if x.Number == st.Applied.Number { // having been good says nothing about the present
			verdict = v.appliedHealth(set)
		}
		if i := slices.IndexFunc(st.Failed, func(f v1.SetFailure) bool { return f.Version.Number == x.Number }); i >= 0 {
			states, verdict, cause = append(states, "failed"), health.Failing, st.Failed[i].Message
		}
		t.Rows = append(t.Rows, row{Key: fmt.Sprint(x.Number), Health: &verdict, Cells: []cell{{Text: cmp.Or(x.Title, x.Name), Class: "text"},
			{Text: cmp.Or(strings.Join(states, ", "), "replaced"), Class: "text"}, {Text: x.Subject, Class: "text"}, {Text: x.Author},
			{Text: ctl.When(!x.Made.IsZero(), v.ago(x.Made))}, {Text: cause, Class: "text"}}})
	}
	t.dropEmpty().hideMinor()
	return s
}

// appliedHealth returns the health of the revision that a set runs, whatever has become of a newer one.
func (v *view) appliedHealth(set *v1.Set) health.Health {
	if v.in.Stale || set.Status.Applied.Number == set.Spec.Wanted.Number {
		return *v.health(set)
	}
	return health.AssessMembers(v.in, set.Metadata.Name).Health
}

func (v *view) ingressSections(x *v1.Ingress) []section {
	routes := &table{Head: []string{"Route", "Service", "Ready"}}
	for _, r := range x.Spec.Rules {
		health, ready := new(health.Failing), "does not exist"
		if svc, ok := v.get(v1.ServiceKind, r.Service).(*v1.Service); ok {
			health, ready = v.health(svc), fmt.Sprintf("%d/%d", svc.Status.Ready, svc.Status.Desired)
		}
		routes.Rows = append(routes.Rows, row{Key: r.Route(), Health: health,
			Cells: []cell{{Text: r.Route(), Class: "text"}, {Text: r.Service, URL: v.urlOf(v1.ServiceKind.Name, r.Service)}, {Text: ready}}})
	}
	served := &table{Head: []string{"Hosts", "From", "Expires"}}
	for _, c := range x.Status.Certificates {
		from := ctl.RefName(c.Source.Kind, c.Source.Name)
		served.Rows = append(served.Rows, row{Key: from, Cells: []cell{{Text: cmp.Or(strings.Join(c.Hosts, ", "), "*"), Class: "text"},
			{Text: from, URL: v.urlOf(c.Source.Kind, c.Source.Name)}, {Text: v1.Until(c.NotAfter, v.in.Now)}}})
	}
	return []section{{ID: "routes", Title: "Routes", Half: true, Table: routes},
		{ID: "certificates", Title: "Certificates", Half: true, Table: served, Empty: "It serves no certificate."}}
}

// nodeLogSection follows the log of warren itself, which only administrators may read.
func (v *view) nodeLogSection(n *v1.Node) []section {
	if v1.Role(v.state.User.Role) != v1.RoleAdmin {
		return nil
	}
	return []section{v.logsSection(n.Key(), 1)}
}
