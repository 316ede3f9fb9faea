package get

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/host"
)

func (d describer) serviceSummary(name string) string {
	if s, ok := d.find(v1.ServiceKind, name).(*v1.Service); ok {
		return fmt.Sprintf("%s: %d of %d ready, %d updated", name, s.Status.Ready, s.Status.Desired, s.Status.Updated)
	}
	return name + ": deleted"
}

// printNodeResources prints the reservations and limits of the tasks on a node.
func (d describer) printNodeResources(n *v1.Node) {
	var reserved, limits v1.ResourceList
	for _, o := range d.tasks(meta.IndexEntry{Index: v1.ByNode, Value: n.Metadata.Name}) {
		t := o.(*v1.Task)
		if !t.Status.Phase.Terminal() {
			reserved = reserved.Plus(t.Spec.Resources.Reservations)
			limits = limits.Plus(limitsOf(t.Spec.Resources.Limits))
		}
	}
	has := n.Status.Capacity
	t := printer.Table{
		{"RESOURCE", "CAPACITY", "RESERVED", "LIMITS"},
		{"cpu", has.CPU.String(), formatShare(reserved.CPU.String(), int64(reserved.CPU), int64(has.CPU)), formatShare(limits.CPU.String(), int64(limits.CPU), int64(has.CPU))},
		{"memory", v1.Size(has.Memory), formatShare(v1.Size(reserved.Memory), int64(reserved.Memory), int64(has.Memory)), formatShare(v1.Size(limits.Memory), int64(limits.Memory), int64(has.Memory))},
		{"pids", ctl.CountOrEmpty(has.Pids), formatShare(ctl.CountOrEmpty(reserved.Pids), reserved.Pids, has.Pids),
			formatShare(ctl.CountOrEmpty(limits.Pids), limits.Pids, has.Pids)},
	}
	if has.Disk > 0 {
		share := func(b meta.Bytes) string { return formatShare(v1.Size(b), int64(b), int64(has.Disk)) }
		t = append(t, []string{"disk", v1.Size(has.Disk), share(reserved.Disk), share(limits.Disk)})
	}
	printer.Section(d.p, t)
}

// limitsOf returns limits as a list, with the disk limit that they keep beside it.
func limitsOf(l v1.Limits) v1.ResourceList {
	all := l.ResourceList
	all.Disk = l.Disk
	return all
}

func formatShare(text string, part, whole int64) string {
	if part == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s)", text, ctl.OrDash(percent(part, whole)))
}

// printTasks prints the tasks of a service, of a job or on a node, with the reason if any of them do not run.
func (d describer) printTasks(o meta.Object) {
	name := o.Meta().Name
	entry := map[string]meta.IndexEntry{v1.ServiceKind.Name: {Index: v1.ByService, Value: name}, v1.NodeKind.Name: {Index: v1.ByNode, Value: name},
		v1.JobKind.Name: {Index: v1.ByService, Value: v1.JobService(name)}}[o.Key().Kind]
	tasks := printer.SortedByKind(v1.TaskKind, d.tasks(entry))
	t, rollouts := printer.Table{printer.TableHead(v1.TaskKind, false)}, d.rollouts()
	t[0][0] = "TASK"
	for _, x := range tasks {
		t = append(t, rollouts.row(x.(*v1.Task), "", false, d.p.Now()))
	}
	addColumn := func(head string, value func(*v1.Task) string) {
		cells := ctl.Collect(tasks, func(o meta.Object) string { return value(o.(*v1.Task)) })
		if strings.Join(cells, "") == "" {
			return
		}
		for i, cell := range append([]string{head}, cells...) {
			t[i] = append(t[i], cell)
		}
	}
	if slices.ContainsFunc(tasks, func(o meta.Object) bool { return rollouts.revision(o.(*v1.Task)) != "1" }) {
		addColumn("REVISION", rollouts.revision)
	}
	addColumn("ROLE", rollouts.role)
	if o.Key().Kind == v1.JobKind.Name {
		addColumn("EXIT", func(t *v1.Task) string {
			if t.Status.ExitCode == nil {
				return ""
			}
			return strconv.Itoa(*t.Status.ExitCode)
		})
	}
	addColumn("WHY", v1.TaskProblem)
	printer.Section(d.p, t)
}

// aboutVolumeServer reports whether an event is about the server of a volume. Nodes report those for the tasks that use it.
func aboutVolumeServer(o meta.Object, e *v1.Event, related []meta.Object) bool {
	v, ok := o.(*v1.Volume)
	if !ok || !v.Spec.Remote() || e.Spec.Reason != host.ReasonServerSilent && e.Spec.Reason != host.ReasonServerBack {
		return false
	}
	return slices.ContainsFunc(resource.OfKind(v1.TaskKind, related), func(o meta.Object) bool {
		_, uses := o.(*v1.Task).Spec.MountsVolume(v.Metadata.Name)
		return uses && o.Key() == e.Spec.About && namesShare(e, v.Spec.Source)
	})
}

// printRecentEvents prints the last events about an object, for a service also those about its tasks, including deleted ones.
func (d describer) printRecentEvents(o meta.Object) {
	events := d.events()[o.Key()]
	if v, ok := o.(*v1.Volume); ok && v.Spec.Remote() {
		events = slices.DeleteFunc(resource.Sorted[*v1.Event](v1.EventKind, d.related), func(e *v1.Event) bool {
			return e.Spec.About != o.Key() && !aboutVolumeServer(o, e, d.related)
		})
	}
	t := printer.Table{{"EVENT", "LAST", "COUNT", "ABOUT", "MESSAGE"}}
	for _, e := range events[max(0, len(events)-maxEvents):] {
		t = append(t, []string{e.Spec.Reason, v1.Age(e.Status.Last, d.p.Now()), strconv.Itoa(e.Status.Count),
			ctl.RefName(e.Spec.About.Kind, e.Spec.About.Name), e.Status.Message})
	}
	printer.MessageSection(d.p, t)
}
