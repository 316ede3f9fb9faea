package warrenctl

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// relatedLines summarizes the owner of an object, or what belongs to it.
func relatedLines(o meta.Object, related []meta.Object) [][2]string {
	switch x := o.(type) {
	case *v1.Task:
		return slices.Concat([][2]string{{"service", serviceSummary(x.Spec.Service, related)}}, newRolloutIndex(related).describe(x),
			[][2]string{{"node", nodeSummary(x.Spec.Node, related)}, {"warning", unmountedWarning(x)}})
	case *v1.Volume:
		return volumeUseLines(x, related)
	case *v1.Service:
		var tasks []*v1.Task
		for _, t := range selectIndexed(v1.TaskKind, related, meta.IndexEntry{Index: v1.ByService, Value: x.Metadata.Name}) {
			tasks = append(tasks, t.(*v1.Task))
		}
		return append(serviceVIPLines(x.Metadata.Name, related), [2]string{"warning", unmountedWarning(tasks...)})
	case *v1.Secret, *v1.Config:
		return dataLines(o, related)
	case *v1.Cluster:
		return [][2]string{{"nodes", strings.Join(nodeSummaries(related), ", ")}, {"services", itoa(len(ofKind(v1.ServiceKind, related)))},
			{"tasks", itoa(len(ofKind(v1.TaskKind, related)))}}
	}
	return nil
}

// unmountedWarning names the volumes of their images at which tasks have no mount, or returns "". Tasks of Compose services get them.
func unmountedWarning(tasks ...*v1.Task) string {
	paths := map[string]bool{}
	for _, t := range tasks {
		if t.Metadata.Deleted.IsZero() && t.Metadata.Annotations[v1.AnnotationCompose] == "" {
			for _, p := range t.Status.Unmounted {
				paths[p] = true
			}
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return sanitize("nothing is mounted at " + strings.Join(meta.SortedKeys(paths), " and ") +
		", which the image declares as a volume; what is written there is lost at each restart: warrenctl help storage")
}

func serviceSummary(name string, related []meta.Object) string {
	for _, o := range ofKind(v1.ServiceKind, related) {
		if s := o.(*v1.Service); s.Metadata.Name == name {
			return fmt.Sprintf("%s: %d of %d ready, %d updated", name, s.Status.Ready, s.Status.Desired, s.Status.Updated)
		}
	}
	return name + ": deleted"
}

func nodeSummary(name string, related []meta.Object) string {
	for _, word := range nodeSummaries(related) {
		if name != "" && strings.HasPrefix(word, name+": ") {
			return word
		}
	}
	if name == "" {
		return "none yet"
	}
	return name + ": deleted"
}

// nodeSummaries returns the state of each node, with the reason if it is not Ready.
func nodeSummaries(related []meta.Object) []string {
	var out []string
	for _, o := range sortedByKind(v1.NodeKind, ofKind(v1.NodeKind, related)) {
		n := o.(*v1.Node)
		word := n.Metadata.Name + ": " + orDash(string(n.Status.State))
		if c := n.Status.Conditions.Find(v1.ConditionReady); c.Message != "" && n.Status.State != v1.NodeReady {
			word += ", " + c.Message
		}
		out = append(out, word)
	}
	return out
}

// printNodeResources prints the reservations and limits of the tasks on a node.
func printNodeResources(p *program, n *v1.Node, related []meta.Object) {
	var reserved, limits v1.ResourceList
	for _, o := range selectIndexed(v1.TaskKind, related, meta.IndexEntry{Index: v1.ByNode, Value: n.Metadata.Name}) {
		t := o.(*v1.Task)
		if !t.Status.Phase.Terminal() {
			reserved, limits = sumResources(reserved, t.Spec.Resources.Reservations), sumResources(limits, t.Spec.Resources.Limits.ResourceList)
		}
	}
	has := n.Status.Capacity
	t := table{
		{"RESOURCE", "CAPACITY", "RESERVED", "LIMITS"},
		{"cpu", has.CPU.String(), formatShare(reserved.CPU.String(), int64(reserved.CPU), int64(has.CPU)), formatShare(limits.CPU.String(), int64(limits.CPU), int64(has.CPU))},
		{"memory", v1.Size(has.Memory), formatShare(v1.Size(reserved.Memory), int64(reserved.Memory), int64(has.Memory)), formatShare(v1.Size(limits.Memory), int64(limits.Memory), int64(has.Memory))},
		{"pids", countOrEmpty(has.Pids), formatShare(countOrEmpty(reserved.Pids), reserved.Pids, has.Pids), formatShare(countOrEmpty(limits.Pids), limits.Pids, has.Pids)},
	}
	printSection(p, t)
}

func sumResources(a, b v1.ResourceList) v1.ResourceList {
	return v1.ResourceList{CPU: a.CPU + b.CPU, Memory: a.Memory + b.Memory, Pids: a.Pids + b.Pids}
}

func formatShare(text string, part, whole int64) string {
	if part == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%s)", text, orDash(percent(part, whole)))
}

// printTasks prints the tasks of a service or on a node, with the reason if any of them do not run.
func printTasks(p *program, o meta.Object, related []meta.Object) {
	index := map[string]string{v1.ServiceKind.Name: v1.ByService, v1.NodeKind.Name: v1.ByNode}[o.Key().Kind]
	tasks := sortedByKind(v1.TaskKind, selectIndexed(v1.TaskKind, related, meta.IndexEntry{Index: index, Value: o.Meta().Name}))
	t, rollouts := table{tableHead(v1.TaskKind, false)}, newRolloutIndex(related)
	t[0][0] = "TASK"
	for _, x := range tasks {
		t = append(t, rollouts.row(x.(*v1.Task), "", false, p.now()))
	}
	addColumn := func(head string, value func(*v1.Task) string) {
		cells := collect(tasks, func(o meta.Object) string { return value(o.(*v1.Task)) })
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
	addColumn("WHY", v1.TaskProblem)
	printSection(p, t)
}

// aboutVolumeServer reports whether an event is about the server of a volume. Nodes report those for the tasks that use it.
func aboutVolumeServer(o meta.Object, e *v1.Event, related []meta.Object) bool {
	v, ok := o.(*v1.Volume)
	if !ok || !v.Spec.Remote() || e.Spec.Reason != host.ReasonServerSilent && e.Spec.Reason != host.ReasonServerBack {
		return false
	}
	return slices.ContainsFunc(ofKind(v1.TaskKind, related), func(o meta.Object) bool {
		_, uses := o.(*v1.Task).Spec.MountsVolume(v.Metadata.Name)
		return uses && o.Key() == e.Spec.About && strings.HasPrefix(e.Status.Message, v.Spec.Source+" ")
	})
}

// printRecentEvents prints the last events about an object, for a service also those about its tasks, including deleted ones.
func printRecentEvents(p *program, o meta.Object, related []meta.Object) {
	wants := eventsAbout(o.Key(), ofKind(v1.ServiceKind, related))
	var events []meta.Object
	for _, e := range sortedByKind(v1.EventKind, ofKind(v1.EventKind, related)) {
		if wants(e) || aboutVolumeServer(o, e.(*v1.Event), related) {
			events = append(events, e)
		}
	}
	t := table{{"EVENT", "LAST", "COUNT", "ABOUT", "MESSAGE"}}
	for _, x := range events[max(0, len(events)-maxEvents):] {
		e := x.(*v1.Event)
		t = append(t, []string{e.Spec.Reason, v1.Age(e.Status.Last, p.now()), itoa(e.Status.Count), refName(e.Spec.About.Kind, e.Spec.About.Name), e.Status.Message})
	}
	printSection(p, t)
}
