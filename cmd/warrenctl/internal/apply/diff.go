package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/jobs"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// DiffCommand returns the verb diff.
func DiffCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "show what apply would change", ArgsUsage: "-f FILE|DIR|- ...",
		Description: "Files and other values with several lines are shown as a unified diff. This also shows which tasks would be replaced or\n" +
			"stopped. Exit code 3 means that there are changes, 0 that there are none.",
		Flags: changeFlags(),
		Action: func(c *cli.Context) error {
			x, err := makeChange(p, c, diffRun)
			if err != nil {
				return err
			}
			return x.diff(c.Context)
		},
	}
}

func (x *change) diff(ctx context.Context) error {
	x.warn(ctx)
	outdated := x.images.outdated(x.plan)
	content := x.images.newContent(ctx, x.plan, outdated)
	return printDiff(x.p, ctx, x.s, withRestarts(x.p, x.plan, outdated), content)
}

// showEffect is the preview of apply for site each --list: a diff for which changes are no failure.
func (x *change) showEffect(ctx context.Context) error {
	err := x.diff(ctx)
	if exit, ok := errors.AsType[*ctl.ExitError](err); ok && exit.Code == ctl.CodeNegative {
		return nil
	}
	x.p.Listed.Effect = ctl.NoChange
	return err
}

// withRestarts returns a plan that also restarts some of its services for a newer image.
func withRestarts(p *ctl.Program, plan manifest.Plan, services []meta.Key) manifest.Plan {
	for i := range plan.Steps {
		if step := &plan.Steps[i]; slices.Contains(services, step.Key) {
			rollout.RestartSpec(p, step.To.(*v1.Service))
			step.Action = manifest.Configured
			step.Fields = append(step.Fields, manifest.FieldChange{Path: "image", From: "what it runs", To: "what its tag means now"})
		}
	}
	return plan
}

func printDiff(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan, content contentChanges) error {
	if plan.Changes() == 0 {
		return nil
	}
	there, _, err := s.Only(v1.ServiceKind.Name, v1.TaskKind.Name, v1.NodeKind.Name, v1.VolumeKind.Name).List(ctx)
	if err != nil {
		return err
	}
	printChanges(p, plan, there, content)
	return &ctl.ExitError{Code: ctl.CodeNegative}
}

// printChanges prints a line for each new or deleted object and for each changed field, with the effect on tasks.
func printChanges(p *ctl.Program, plan manifest.Plan, there []meta.Object, content contentChanges) {
	for _, s := range plan.Steps {
		name := ctl.RefName(s.Key.Kind, s.Key.Name)
		var lines [][2]string
		switch s.Action {
		case manifest.Unchanged:
			continue
		case manifest.Created:
			p.Printf("+ %s\n", name)
		case manifest.Deleted:
			p.Printf("- %s\n", name)
		case manifest.Configured:
			p.Printf("~ %s\n", name)
		}
		for _, change := range content[s.Key] {
			lines = append(lines, [2]string{"content", change.String()})
		}
		printer.Changes(p.Out, s.Fields, append(lines, Consequences(s, there)...)...)
	}
}

// Consequences returns which tasks a step stops or replaces.
func Consequences(s manifest.Step, there []meta.Object) (out [][2]string) {
	if v, ok := s.From.(*v1.Volume); ok && s.Action == manifest.Deleted {
		for _, word := range resource.DeletedDataNotes(v, there) {
			out = append(out, [2]string{"data", word})
		}
		return out
	}
	if s.Key.Kind == v1.JobKind.Name {
		return append(jobs.Consequences(s), interruptions(s, there)...)
	}
	was, ok := s.From.(*v1.Service)
	if !ok {
		return append(consequencesOfContent(s, there), interruptions(s, there)...)
	}
	now, _ := s.To.(*v1.Service)
	updated := now != nil && manifest.ReplacesTasks(was, now)
	unfit := unfitNodes(now, there)
	var stopped, replaced []*v1.Task
	for _, o := range printer.SortedByKind(v1.TaskKind,
		resource.SelectIndexed(v1.TaskKind, there, meta.IndexEntry{Index: v1.ByService, Value: s.Key.Name})) {
		t := o.(*v1.Task)
		switch {
		case !t.Metadata.Deleted.IsZero():
		case now == nil, now.Spec.Mode != was.Spec.Mode, now.Spec.Mode == v1.Replicated && t.Spec.Slot > *now.Spec.Replicas,
			now.Spec.Mode == v1.Global && unfit[t.Spec.Node], wantsNoTasks(now):
			stopped = append(stopped, t)
		case updated, unfit[t.Spec.Node]:
			replaced = append(replaced, t)
		}
	}
	if len(stopped) > 0 {
		out = [][2]string{{"stops", ctl.CommaList(stopped, func(t *v1.Task) string { return t.Metadata.Name })}}
	}
	out = append(out, guestLines("stops", stopped, there)...)
	out = append(out, interruptions(s, there)...)
	if now != nil && was.Metadata.Annotations[v1.AnnotationRestoredSources] != now.Metadata.Annotations[v1.AnnotationRestoredSources] {
		out = append(out, [2]string{"replaces", "the tasks whose Secrets or Configs change to another version"})
	}
	if updated && hasOwnStrategy(now) {
		out = append(out, strategyLines(now, replaced, there)...)
	} else {
		out = append(out, replacementLines(replaced, func(t *v1.Task) string { return orderOf(now, t, updated, there) })...)
	}
	return append(out, guestLines("replaces", replaced, there)...)
}

// guestLines lists the tasks of services that share the namespaces of some tasks, and so end with them.
func guestLines(verb string, owners []*v1.Task, there []meta.Object) (out [][2]string) {
	if len(owners) == 0 {
		return nil
	}
	for _, t := range resource.Sorted[*v1.Task](v1.TaskKind, there) {
		isOwner := func(owner *v1.Task) bool { return owner.Metadata.Name == t.Spec.NetworkTask }
		isLiveGuest := t.Spec.NetworkTask != "" && t.Spec.Job == "" && t.Metadata.Deleted.IsZero() && !t.Status.Phase.Terminal()
		if isLiveGuest && slices.ContainsFunc(owners, isOwner) && !slices.Contains(owners, t) {
			out = append(out, [2]string{verb, t.Metadata.Name + " together with " + t.Spec.NetworkTask + ", whose namespaces it shares"})
		}
	}
	return out
}

// interruptions returns a line for each running migration that a step does not leave to finish.
func interruptions(s manifest.Step, there []meta.Object) (out [][2]string) {
	if !wantsNoTasks(s.To) {
		return nil
	}
	for _, o := range resource.OfKind(v1.TaskKind, there) {
		if t := o.(*v1.Task); v1.WorkloadOf(t) == s.Key && policy.IsMigrating(t) {
			out = append(out, [2]string{"interrupts", "the running migration " + t.Metadata.Name + ", which may leave its work half done"})
		}
	}
	return out
}

func wantsNoTasks(o meta.Object) bool {
	switch o := o.(type) {
	case *v1.Service:
		return o.Spec.Replicas != nil && *o.Spec.Replicas == 0
	case *v1.Job:
		return o.Spec.Suspend
	}
	return false
}

// consequencesOfContent returns which tasks a change of a Secret or Config replaces.
func consequencesOfContent(s manifest.Step, there []meta.Object) [][2]string {
	services := map[string]*v1.Service{}
	for _, o := range resource.OfKind(v1.ServiceKind, there) {
		services[o.Meta().Name] = o.(*v1.Service)
	}
	var rolling []*v1.Task
	others := map[string][]*v1.Task{} // by service
	users := tasksUsing(s, there)
	for _, t := range users {
		if svc := services[t.Spec.Service]; svc != nil && hasOwnStrategy(svc) {
			others[t.Spec.Service] = append(others[t.Spec.Service], t)
		} else {
			rolling = append(rolling, t)
		}
	}
	out := replacementLines(rolling, func(t *v1.Task) string { return orderOf(services[t.Spec.Service], t, true, there) })
	for _, name := range meta.SortedKeys(others) {
		out = append(out, strategyLines(services[name], others[name], there)...)
	}
	return append(out, guestLines("replaces", users, there)...)
}

func hasOwnStrategy(svc *v1.Service) bool { return svc.Spec.EffectiveUpdate().Strategy != v1.Rolling }

// strategyLines lists the tasks that a Canary or BlueGreen update may replace.
func strategyLines(svc *v1.Service, tasks []*v1.Task, there []meta.Object) [][2]string {
	if len(tasks) == 0 {
		return nil
	}
	names := strings.Join(ctl.Collect(tasks, func(t *v1.Task) string { return t.Metadata.Name }), ", ")
	stops := func(t *v1.Task) bool { return stopsFirst(svc, t, true, there) }
	hasGap := slices.ContainsFunc(tasks, stops)
	switch strategy := policy.UpdateOptions(svc, tasks).Strategy; {
	case strategy == v1.Canary:
		const how = "Canary: a new revision goes in steps, and waits to be promoted at a step without a pause; " +
			"one that has run before skips them"
		return [][2]string{{"replaces at most", names + ctl.When(hasGap, ", "+stopsFirstOrder)}, {"strategy", how}}
	case strategy == v1.Rolling && hasGap:
		return replacementLines(tasks, func(t *v1.Task) string { return orderOf(svc, t, true, there) })
	}
	return [][2]string{{"replaces at most", names}, {"strategy", "BlueGreen: connections switch to all new tasks at once"}}
}

const stopsFirstOrder = "each stops before its successor starts"

// replacementLines lists the tasks that run until their successors are ready, and those that stop first.
func replacementLines(tasks []*v1.Task, orderOf func(*v1.Task) string) (out [][2]string) {
	byOrder := map[string][]string{}
	for _, t := range tasks {
		order := orderOf(t)
		byOrder[order] = append(byOrder[order], t.Metadata.Name)
	}
	for _, order := range meta.SortedKeys(byOrder) {
		names := byOrder[order]
		out = append(out, [2]string{"replaces", strings.Join(names, ", ") + ctl.When(len(names) > 1, ", one by one") + ", " + order})
	}
	return out
}

// orderOf says when a task stops.
func orderOf(s *v1.Service, t *v1.Task, updated bool, there []meta.Object) string {
	switch {
	case stopsFirst(s, t, updated, there):
		return stopsFirstOrder
	case s != nil && updated && health.StopsFirstUnlessListening(s):
		return "each when its successor is ready, or first if it listens on no port"
	}
	return "each when its successor is ready"
}

// stopsFirst reports whether a task of a service stops before its successor starts, in an update or in a move to another node.
func stopsFirst(s *v1.Service, t *v1.Task, updated bool, there []meta.Object) bool {
	if s == nil {
		return false
	}
	if updated && s.Spec.EffectiveUpdate().Order == v1.StopFirst {
		return true
	}
	for _, v := range resource.All[*v1.Volume](there) {
		if writes, _ := t.Spec.MountsVolume(v.Metadata.Name); writes && v.Spec.Access == v1.SingleWriter {
			return true
		}
	}
	cause := v1.WhyStopsFirst(s, t, &s.Spec.TaskTemplate)
	return cause != "" && (cause != v1.StopUnlessListening || !updated) // in a move, its node is not asked
}

// tasksUsing returns the tasks that were created with the current content of a Secret or Config, if that changes.
func tasksUsing(s manifest.Step, there []meta.Object) (out []*v1.Task) {
	if s.Action != manifest.Configured || v1.DigestOf(s.From) == v1.DigestOf(s.To) {
		return nil
	}
	for _, o := range printer.SortedByKind(v1.TaskKind, resource.OfKind(v1.TaskKind, there)) {
		t := o.(*v1.Task)
		made := func(x v1.Source) bool { return x.Key() == s.Key && x.Version != 0 }
		if t.Metadata.Deleted.IsZero() && t.Spec.Job == "" && slices.ContainsFunc(t.Spec.Sources, made) {
			out = append(out, t)
		}
	}
	return out
}

// unfitNodes returns the nodes that do not meet the constraints of a service, which is nil if it is deleted.
func unfitNodes(s *v1.Service, there []meta.Object) map[string]bool {
	out := map[string]bool{}
	if s == nil {
		return out
	}
	rules := s.Spec.Placement.ParseConstraints()
	for _, o := range resource.OfKind(v1.NodeKind, there) {
		out[o.Meta().Name] = rules.FirstUnmet(o.(*v1.Node)) != ""
	}
	return out
}
