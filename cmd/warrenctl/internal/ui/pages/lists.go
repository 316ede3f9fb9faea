package pages

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/policy/health"
)

// pageSize is the number of rows of a table that are shown at once.
const pageSize = 100

// listed returns the objects of a list. A set that has a source is shown as that.
func (v *view) listed(l list) []meta.Object {
	return slices.DeleteFunc(v.all(l.kinds...), func(o meta.Object) bool {
		set, ok := o.(*v1.Set)
		return ok && health.HasSource(set)
	})
}

var helpTopics = map[string]string{"services": "start", "tasks": "services", "volumes": "storage", "sources": "gitops", "jobs": "jobs", "ingresses": "ingress",
	customPath: "custom-resources"}

func (v *view) listSections(l list) (out []section) {
	switch l.path {
	case "nodes":
		out = slices.Concat(v.upgradeSections(), v.nodeSections())
		for _, k := range l.kinds {
			if objects := v.all(k); len(objects) > 0 && k != v1.NodeKind && k != v1.UpgradeKind {
				out = append(out, section{ID: k.Plural, Title: get.DescriptorOf(k.Name).Title, Table: v.fullTable(k, objects)})
			}
		}
		return out
	case networksPath:
		return v.networkSections()
	case imagesPath:
		return []section{v.imagesSection()}
	case secretsPath:
		return []section{v.secretsSection()}
	case "events":
		events := printer.SortedByKind(v1.EventKind, v.all(v1.EventKind))
		slices.Reverse(events)
		return []section{{ID: "events", Table: v.paged(v.eventTable, events, true), Empty: "No events."}}
	}
	listed := v.listed(l)
	if l.path == customPath {
		l.kinds = v.declaredKinds()
	}
	for _, k := range l.kinds {
		objects := resource.OfKind(k, listed)
		if len(objects) > 0 {
			build := func(objects []meta.Object) *table { return v.fullTable(k, objects) }
			if slices.Contains(projectKinds, k) {
				build = v.byProject(objects, build)
			}
			table, title := v.paged(build, objects, len(out) == 0), cmp.Or(get.DescriptorOf(k.Name).Title, k.Name)
			out = append(out, section{ID: k.Plural, Title: ctl.When(title != l.title, title), Table: table, Empty: "Nothing matches."})
		}
	}
	if len(out) == 0 {
		return []section{{ID: "none", Empty: "None yet. See: warrenctl help " + helpTopics[l.path]}}
	}
	return out
}

// paged returns the table of the objects that match the filter and are on the current page. One table of a page has the search field.
func (v *view) paged(build func([]meta.Object) *table, objects []meta.Object, search bool) *table {
	return pageOf(v, build, objects, v.matches, search)
}

func pageOf[T any](v *view, build func([]T) *table, objects []T, matches func(T, []string) bool, search bool) *table {
	total := len(objects)
	if words := strings.Fields(strings.ToLower(v.filter)); len(words) > 0 {
		objects = slices.DeleteFunc(slices.Clone(objects), func(o T) bool { return !matches(o, words) })
	}
	last := max(len(objects)-1, 0)/pageSize + 1
	number := min(max(v.Route.page, 1), last)
	from, to := (number-1)*pageSize, min(number*pageSize, len(objects))
	t := build(objects[from:to])
	if search {
		t.Filter = &v.filter
	}
	address := func(page int) string {
		return "?" + ctl.When(v.filter != "", "q="+url.QueryEscape(v.filter)+"&") + "page=" + strconv.Itoa(page)
	}
	t.Prev, t.Next = ctl.When(number > 1, address(number-1)), ctl.When(number < last, address(number+1))
	if last > 1 {
		t.Count = fmt.Sprintf("%d–%d of %d", from+1, to, len(objects))
	} else if len(objects) < total {
		t.Count = fmt.Sprintf("%d of %d", len(objects), total)
	}
	return t
}

// matches reports whether each word occurs in the columns, the labels, the project or the health of an object.
func (v *view) matches(o meta.Object, words []string) bool {
	cells := append(printer.TableRow(v.kindOf(o), o, "", false, v.in.Now), health.Judge(v.in, o).String(), v.projectOf(o))
	for key, value := range o.Meta().Labels {
		cells = append(cells, key+"="+value)
	}
	return containsAll(cells, words)
}

func containsAll(cells, words []string) bool {
	text := strings.ToLower(strings.Join(cells, " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// phoneColumns is the number of columns that a narrow screen shows.
const phoneColumns = 3

// kindTable has the columns of warrenctl get for which keep is true.
func (v *view) kindTable(k *meta.Kind, objects []meta.Object, keep func(column string) bool) *table {
	t := &table{Head: []string{"Name"}}
	k = printer.KindFor(k, objects)
	columns := slices.DeleteFunc(slices.Clone(k.Columns), func(c meta.Column) bool { return c.Wide || !keep(c.Name) })
	for _, c := range columns {
		t.Head = append(t.Head, heading(c.Name))
	}
	for _, o := range objects {
		x := row{Key: o.Meta().Name, Health: v.health(o), Cells: []cell{{Text: o.Key().Unwrap().Name, URL: v.urlOf(o.Key().Kind, o.Meta().Name)}}}
		for _, c := range columns {
			value := cell{Text: c.Value(o, v.in.Now)}
			if c.Name == "NODE" && v.get(v1.NodeKind, value.Text) != nil {
				value.URL = v.urlOf(v1.NodeKind.Name, value.Text)
			}
			x.Cells = append(x.Cells, value)
		}
		t.Rows = append(t.Rows, x)
	}
	return t
}

func heading(column string) string {
	if slices.Contains([]string{"CPU", "TLS", "URL", "RTT", "MTU"}, column) {
		return column
	}
	return column[:1] + strings.ToLower(column[1:])
}

// addColumn adds a column at an index, or at the end for -1, unless it is empty. objects are those of the rows.
func (t *table) addColumn(at int, head, class string, objects []meta.Object, value func(meta.Object) string) {
	values := ctl.Collect(objects, value)
	if strings.Join(values, "") == "" {
		return
	}
	if at < 0 {
		at = len(t.Head)
	}
	t.Head = slices.Insert(t.Head, at, head)
	for i, text := range values {
		t.Rows[i].Cells = slices.Insert(t.Rows[i].Cells, at, cell{Text: text, Class: class})
	}
}

// dropEmpty removes the columns that have no values.
func (t *table) dropEmpty() *table {
	for i := len(t.Head) - 1; i > 0; i-- {
		if !slices.ContainsFunc(t.Rows, func(x row) bool { return x.Cells[i].Text != "" }) {
			t.Head = slices.Delete(t.Head, i, i+1)
			for j := range t.Rows {
				t.Rows[j].Cells = slices.Delete(t.Rows[j].Cells, i, i+1)
			}
		}
	}
	return t
}

// hideMinor marks the columns that a narrow screen leaves out.
func (t *table) hideMinor() *table {
	for _, x := range t.Rows {
		for i := phoneColumns; i < len(x.Cells); i++ {
			x.Cells[i].Class = strings.TrimSpace(x.Cells[i].Class + " minor")
		}
	}
	return t
}

// HeadClass returns the class of a column's heading.
func (t *table) HeadClass(column int) string {
	return ctl.When(len(t.Rows) > 0 && strings.Contains(t.Rows[0].Cells[column].Class, "minor"), "minor")
}

func (v *view) briefTable(k *meta.Kind, objects []meta.Object) *table {
	return v.kindTable(k, objects, func(column string) bool {
		return slices.Contains([]string{"READY", "IMAGE", "STATE", "ROLE", "VERSION"}, column)
	}).hideMinor()
}

// fullTable has the columns of warrenctl get, what else matters for the kind, and the cause of each problem.
func (v *view) fullTable(k *meta.Kind, objects []meta.Object) *table {
	t := v.kindTable(k, objects, func(column string) bool { return k != v1.ServiceKind || column != "MODE" })
	switch k {
	case v1.VolumeKind:
		t.addColumn(2, "Last good backup", "", objects, func(o meta.Object) string { return v.lastBackup(o.(*v1.Volume)) })
	case v1.GitSourceKind:
		t = v.kindTable(k, objects, func(column string) bool { return column != "URL" && column != "REF" })
		t.addColumn(3, "Commit", "text", objects, func(o meta.Object) string {
			st := &o.(*v1.GitSource).Status
			return ctl.When(st.Applied != "", fmt.Sprintf("%s (%s)", st.Subject, st.Author))
		})
		t.addColumn(4, "Repository", "text", objects, func(o meta.Object) string { return o.(*v1.GitSource).Spec.URL + " " + o.(*v1.GitSource).Spec.Ref })
	case v1.IngressKind:
		t.addColumn(-1, "Certificates", "text", objects, func(o meta.Object) string {
			return strings.Join(ctl.Collect(o.(*v1.Ingress).Status.Certificates, func(c v1.ServedCertificate) string {
				return cmp.Or(strings.Join(c.Hosts, ", "), "*") + ": expires " + v1.Until(c.NotAfter, v.in.Now)
			}), "\n")
		})
	}
	t.addColumn(-1, "Why", "text", objects, v.cause)
	return t.hideMinor()
}

// cause returns the first line of why without its subject, or "" for a healthy object and on a stale page.
func (v *view) cause(o meta.Object) string {
	if v.in.Stale || *v.health(o) == health.Healthy {
		return ""
	}
	return strings.TrimPrefix(site.Explain(v.in, o.Key()).Cause, ctl.RefName(o.Key().Kind, o.Key().Name)+" ")
}

func (v *view) lastBackup(x *v1.Volume) string {
	if x.Spec.PerSlot || x.Spec.Remote() {
		return "-"
	}
	return v.ago(health.LastBackup(v.in, x)) + ctl.When(x.Spec.Backup.Every != 0, "; due every "+x.Spec.Backup.Every.String())
}

// tasksSection lists tasks with their revisions. related has their services and the revisions of those.
func (v *view) tasksSection(tasks, related []meta.Object, without string) section {
	of := get.RevisionsAndRoles(related)
	slices.SortStableFunc(tasks, func(a, b meta.Object) int {
		x, y := a.(*v1.Task), b.(*v1.Task)
		return cmp.Or(cmp.Compare(x.Spec.Service, y.Spec.Service), cmp.Compare(x.Spec.Slot, y.Spec.Slot), cmp.Compare(x.Metadata.UID, y.Metadata.UID))
	})
	build := func(tasks []meta.Object) *table {
		t := v.kindTable(v1.TaskKind, tasks, func(column string) bool { return column != without })
		t.addColumn(2, "Revision", "", tasks, func(o meta.Object) string {
			revision, role := of(o.(*v1.Task))
			return strings.TrimSpace(revision + " " + role)
		})
		t.addColumn(-1, "Why", "text", tasks, v.cause)
		return t.hideMinor()
	}
	return section{ID: "tasks", Title: "Tasks", Table: v.paged(build, tasks, len(tasks) > 2*shortList || v.filter != ""), Empty: "No tasks."}
}

// eventsSection has the latest of some events.
func (v *view) eventsSection(events []meta.Object, most int) section {
	events = printer.SortedByKind(v1.EventKind, events)
	slices.Reverse(events)
	return section{ID: "events", Title: "Events", More: link{"All events", v.url("events")}, Table: v.eventTable(events[:min(len(events), most)]), Empty: "No events."}
}

func (v *view) eventTable(events []meta.Object) *table {
	t := &table{Head: []string{"Last", "About", "Reason", "Message"}}
	for _, o := range events {
		e := o.(*v1.Event)
		about, times := e.Spec.About, ctl.When(e.Status.Count > 1, fmt.Sprintf(" ×%d", e.Status.Count))
		t.Rows = append(t.Rows, row{Key: e.Metadata.Name, Cells: []cell{{Text: v1.Age(e.Status.Last, v.in.Now), Class: "muted"},
			{Text: ctl.RefName(about.Kind, about.Name), URL: v.urlOf(about.Kind, about.Name)},
			{Text: e.Spec.Reason + times, Class: "minor" + ctl.When(e.Spec.Type == v1.EventWarning, " warning")}, {Text: e.Status.Message, Class: "text"}}})
	}
	return t
}
