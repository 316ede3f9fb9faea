package pages

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/projects"
)

// projectOf returns the stack of an object, or "".
func (v *view) projectOf(o meta.Object) string { return v.index().StackOf(o) }

func (v *view) index() *projects.Index {
	if v.projects == nil {
		var all []meta.Object
		for _, kind := range projects.Kinds {
			v.in.Snapshot.Each(kind, func(o meta.Object) bool { all = append(all, o); return true })
		}
		v.projects = projects.NewIndex(all)
	}
	return v.projects
}

// byProject sorts objects by project, and returns a builder of tables that have a heading above each project.
func (v *view) byProject(objects []meta.Object, build func([]meta.Object) *table) func([]meta.Object) *table {
	if !slices.ContainsFunc(objects, func(o meta.Object) bool { return v.projectOf(o) != "" }) {
		return build
	}
	slices.SortStableFunc(objects, func(a, b meta.Object) int { return cmp.Compare(v.projectOf(a), v.projectOf(b)) })
	return func(shown []meta.Object) *table {
		t := build(shown)
		for i, o := range shown {
			if i == 0 || v.projectOf(o) != v.projectOf(shown[i-1]) {
				t.Rows[i].Group = link{cmp.Or(v.projectOf(o), "No project"), v.projectURL(v.projectOf(o))}
			}
		}
		return t
	}
}

const projectsPath = "projects"

// projectKinds are the kinds that the page of a project lists.
var projectKinds = []*meta.Kind{v1.ServiceKind, v1.JobKind, v1.CronJobKind, v1.VolumeKind, v1.IngressKind}

func (v *view) projectURL(name string) string { return ctl.When(name != "", v.url(projectsPath, name)) }

// members returns the objects whose health counts for a project, by project.
func (v *view) members() map[string][]meta.Object {
	all := map[string][]meta.Object{}
	for _, o := range v.all(v1.ProjectKind) {
		all[o.Meta().Name] = nil
	}
	for _, o := range v.all(append(slices.Clone(projectKinds), v1.GitSourceKind, v1.CustomResourceKind)...) {
		if project := v.projectOf(o); project != "" {
			all[project] = append(all[project], o)
		}
	}
	return all
}

// findingsOf returns the findings about a project, the worst first.
func (v *view) findingsOf(project string) []health.Finding {
	return slices.DeleteFunc(slices.Clone(v.findings), func(f health.Finding) bool {
		o, exists := v.in.Snapshot.Get(f.Key)
		return !exists || v.projectOf(o) != project
	})
}

func (v *view) projectHealth(project string) *health.Health {
	worst := health.Healthy
	for _, f := range v.findingsOf(project) {
		worst = max(worst, f.Health)
	}
	if v.in.Stale {
		worst = health.Unknown
	}
	return &worst
}

func (v *view) projectTable(names []string, members map[string][]meta.Object) *table {
	t := &table{Head: []string{"Name", "Services", "Volumes"}}
	for _, name := range names {
		count := func(k *meta.Kind) cell { return cell{Text: strconv.Itoa(len(resource.OfKind(k, members[name])))} }
		t.Rows = append(t.Rows, row{Key: name, Health: v.projectHealth(name),
			Cells: []cell{{Text: name, URL: v.projectURL(name)}, count(v1.ServiceKind), count(v1.VolumeKind)}})
	}
	return t
}

// withProjects adds the projects to the sections of the overview, if there are any.
func (v *view) withProjects(overview []section) []section {
	members := v.members()
	names := meta.SortedKeys(members)
	if len(names) == 0 {
		return overview
	}
	at := slices.IndexFunc(overview, func(s section) bool { return s.Tiles != nil }) + 1
	return slices.Insert(overview, at, section{ID: projectsPath, Title: "Projects", More: link{fmt.Sprintf("All %d", len(names)), v.url(projectsPath)},
		Table: v.projectTable(names[:min(len(names), shortList)], members)})
}

// dockerName returns the name of a project as its Compose file has it.
func dockerName(project string, members []meta.Object) string {
	for _, o := range members {
		if name := composename.OriginOf(o).Project; name != "" {
			return name
		}
	}
	return project
}

// projectPages fills the list of projects, or the page of one.
func (v *view) projectPages(p *page) {
	members := v.members()
	p.Editors = v.deployButton(dockerName(v.name, members[v.name]))
	if v.name == "" {
		build := func(names []string) *table { return v.projectTable(names, members) }
		matches := func(name string, words []string) bool {
			return containsAll([]string{name, v.projectHealth(name).String()}, words)
		}
		p.Sections = []section{{ID: projectsPath, Table: pageOf(v, build, meta.SortedKeys(members), matches, true),
			Empty: "None. A project exists as soon as something is deployed to it."}}
		return
	}
	p.Parent, p.Title = link{p.Title, v.url(projectsPath)}, v.name
	own := members[v.name]
	if len(own) == 0 {
		p.Sections = []section{{ID: "missing", Empty: "Nothing runs in this project. What is deployed to it appears here."}}
	} else {
		p.Health = v.projectHealth(v.name)
	}
	if findings := v.findingsOf(v.name); len(findings) > 0 {
		problems, changes := byCause(findings)
		p.Sections = append(p.Sections, v.findingsSection("problems", "", append(problems, changes...)))
	}
	p.Sections = slices.Concat(p.Sections, v.originSection(own), v.addressSection(resource.OfKind(v1.ServiceKind, own)), v.configSection(own))
	for _, k := range projectKinds {
		if objects := resource.OfKind(k, own); len(objects) > 0 {
			build := func(objects []meta.Object) *table { return v.fullTable(k, objects) }
			p.Sections = append(p.Sections, section{ID: k.Plural, Title: get.DescriptorOf(k.Name).Title, Table: v.paged(build, objects, false)})
		}
	}
	if len(p.Editors) > 0 && slices.ContainsFunc(own, v.isEditable) {
		p.Editors = append(p.Editors, editor{Label: "Edit", Of: projectsPath + "/" + v.name, Project: v.name})
	}
	team := v.name
	if len(own) > 0 {
		team = cmp.Or(v.index().Of(own[0]), team)
	}
	settings := cmp.Or(v.get(v1.ProjectKind, team), meta.Object(meta.New[v1.Project](team)))
	events := v.eventsSection(slices.DeleteFunc(v.all(v1.EventKind), func(e meta.Object) bool { return v.projectOf(e) != v.name }), maxEvents)
	events.Half = true
	p.Sections = append(p.Sections, section{ID: "ceiling", Title: "Ceiling and grants", Half: true, Facts: v.facts(settings)}, events)
}
