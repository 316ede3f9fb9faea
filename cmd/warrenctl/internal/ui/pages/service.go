package pages

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// rolloutBox shows the tasks of a service by revision.
type rolloutBox struct {
	Phase, Text string
	Health      health.Health
	Done, Total int
	Lanes       []lane
}

type lane struct {
	Label, Count string
	Tasks        []square
	More         int
}

// square is a task as a small coloured link.
type square struct {
	link
	Health health.Health
}

// maxSquares limits the squares of a lane or a node.
const maxSquares = 120

type revision struct {
	Number            int64
	Runs              bool
	Health            health.Health
	State, Age, Cause string
	Failure           string
	Changes           []manifest.FieldDiff
	// Note is shown in place of changes.
	Note string
	Undo *button
}

func (v *view) serviceSections(svc *v1.Service) []section {
	tasks := v.where(v1.TaskKind, v1.ByService, svc.Metadata.Name)
	revisions := v.revisionsOf(svc)
	related := append(ctl.Collect(revisions, func(r *v1.Revision) meta.Object { return r }), svc)
	list := v.tasksSection(tasks, related, "")
	usage := v.usageSection(svc.Key(), tasks)
	usage.Half = true
	all := []section{{ID: "rollout", Title: "Rollout", Half: true, Rollout: v.rollout(svc, tasks, related)}, usage, list,
		{ID: "revisions", Title: "Revisions", Revisions: v.revisions(svc, revisions), Empty: "This is the first revision."}}
	logs := v.logsSection(svc.Key(), len(tasks))
	if state := *v.health(svc); state == health.Degraded || state == health.Failing { // its last lines usually say why
		if logs.Logs != nil {
			logs.Logs.Fold = true
		}
		return slices.Insert(all, 0, logs)
	}
	return append(all, logs)
}

// splitEssentials takes the image and the ports out of the facts of a service, since its page begins with them.
func splitEssentials(facts [][2]string) (first section, rest [][2]string) {
	first.ID = "essentials"
	for _, f := range facts {
		switch f[0] {
		case "image":
			first.Facts = slices.Insert(first.Facts, 0, f)
		case "ports":
			first.Facts = append(first.Facts, f)
		default:
			rest = append(rest, f)
		}
	}
	return first, rest
}

// manifestSection shows a service as warrenctl edit does.
func manifestOf(o meta.Object) section {
	text, err := manifest.YAML(v1.Unwrap(manifest.UserPart(o)))
	if err != nil {
		return section{ID: "manifest", Title: "Manifest", Empty: err.Error()}
	}
	return section{ID: "manifest", Manifest: string(text)}
}

func manifestSection(svc *v1.Service) section {
	out := manifestOf(svc)
	observed := svc.Status.ObservedGeneration == svc.Metadata.Generation
	if r := manifest.RollbackOf(svc); r != nil && observed {
		out.Note = fmt.Sprintf("This is the manifest of revision %d, which was rolled back to %d.", r.Revision, r.To)
	}
	return out
}

func (v *view) rollout(svc *v1.Service, tasks, related []meta.Object) *rolloutBox {
	update, r := svc.Spec.EffectiveUpdate(), svc.Status.Rollout
	out := &rolloutBox{Phase: "No update yet", Health: *v.health(svc), Total: svc.Status.Desired}
	if r != nil {
		out.Phase, out.Text = string(r.Phase), fmt.Sprintf("%s update to revision %d", update.Strategy, r.Revision)
		if r.Step < len(update.Steps) && r.Phase != v1.RolloutComplete && r.Phase != v1.RolledBack {
			out.Text += fmt.Sprintf(", step %d of %d (%d%%)", r.Step+1, len(update.Steps), update.Steps[r.Step].Percent)
		}
		out.Text += ctl.When(r.Probation && r.Phase == v1.RolloutComplete, ", on probation")
		if retry := why.DescribeRetry(svc); retry != "" {
			out.Text += "; " + retry
		}
	}
	of, byRevision := get.RevisionsAndRoles(related), map[string][]meta.Object{}
	for _, o := range tasks {
		t := o.(*v1.Task)
		number, _ := of(t)
		byRevision[number] = append(byRevision[number], t)
		started := t.Status.Ready || t.Status.Phase == v1.TaskComplete
		if started && policy.IsCurrent(svc, t) && *v.health(t) != health.Failing {
			out.Done++
		}
	}
	numbers := meta.SortedKeys(byRevision)
	slices.SortFunc(numbers, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(b, a)) })
	for _, number := range numbers {
		l := lane{Label: "Revision " + number, Count: fmt.Sprintf("%d/%d ready", v.readyTasks(byRevision[number]), len(byRevision[number]))}
		if number == "" {
			l.Label = "Earlier"
		}
		l.Tasks, l.More = v.squares(byRevision[number], maxSquares)
		out.Lanes = append(out.Lanes, l)
	}
	out.Done = min(out.Done, out.Total)
	return out
}

// squares returns at most so many tasks, and the number of the others. Of too many it returns those with the worst health.
func (v *view) squares(tasks []meta.Object, most int) (out []square, more int) {
	for _, o := range tasks {
		out = append(out, square{link{Text: o.Meta().Name}, *v.health(o)})
	}
	if len(out) > most {
		slices.SortStableFunc(out, func(a, b square) int { return int(b.Health - a.Health) })
		out, more = out[:most], len(out)-most
	}
	for i := range out {
		out[i].URL = v.urlOf(v1.TaskKind.Name, out[i].Text)
	}
	return out, more
}

// revisionsOf returns the revisions of a service, the newest first.
func (v *view) revisionsOf(svc *v1.Service) (all []*v1.Revision) {
	for _, o := range v.where(v1.RevisionKind, v1.ByService, svc.Metadata.Name) {
		if o.Meta().Owner.UID == svc.Metadata.UID { // and not of an earlier service with this name
			all = append(all, o.(*v1.Revision))
		}
	}
	slices.SortFunc(all, func(a, b *v1.Revision) int { return cmp.Compare(b.Spec.Number, a.Spec.Number) })
	return all
}

// revisions returns each revision with its difference from the one before.
func (v *view) revisions(svc *v1.Service, all []*v1.Revision) (out []revision) {
	for i, r := range all {
		x := revision{Number: r.Spec.Number, Runs: r.Spec.Hash == svc.Status.Image.Template, Age: v.ago(r.Metadata.Created), Cause: r.Spec.Cause,
			Failure: r.Status.Failure, State: "new", Health: health.Progressing, Note: "The oldest revision that is kept: " + r.Spec.Template.Image}
		if x.Number == 1 { // it is recorded only when there is a second one
			x.Age = v.ago(svc.Metadata.Created)
		}
		switch {
		case r.Status.Failure != "":
			x.State, x.Health = "rolled back", health.Failing
		case r.Status.Good:
			x.State, x.Health = "good", health.Healthy
		case !x.Runs:
			x.State, x.Health = "replaced", health.Paused
		}
		if x.Runs && *v.health(svc) >= health.Failing { // having been good says nothing about the present
			x.Health = *v.health(svc)
		}
		if i+1 < len(all) {
			x.Changes = ctl.Collect(differences(all[i+1], r), manifest.FieldChange.Diff)
			x.Note = fmt.Sprintf("The same template as revision %d.", all[i+1].Spec.Number)
		}
		if !x.Runs && v.mayChange(svc) {
			x.Undo = &button{"Return to this", v.site.Name, "undo", svc.Metadata.Name, int(x.Number)}
		}
		out = append(out, x)
	}
	return out
}

// differences returns the fields in which two revisions differ. Of Secrets and Configs it has only the versions.
func differences(from, to *v1.Revision) []manifest.FieldChange {
	service := func(r *v1.Revision) *v1.Service {
		s := meta.New[v1.Service](r.Spec.Service)
		s.Spec.TaskTemplate = r.Spec.Template
		return s
	}
	out := manifest.Changes(service(from), service(to))
	add := func(path, was, is string) {
		if was != is {
			out = append(out, manifest.FieldChange{Path: path, From: was, To: is})
		}
	}
	if was, is := from.Status.Image.Digest, to.Status.Image.Digest; was != "" && is != "" && from.Spec.Template.Image == to.Spec.Template.Image {
		add("image digest", was, is)
	}
	for _, is := range to.Spec.Sources {
		if i := slices.IndexFunc(from.Spec.Sources, func(was v1.Source) bool { return was.Key() == is.Key() }); i >= 0 {
			add(ctl.RefName(is.Kind, is.Name), fmt.Sprint("version ", from.Spec.Sources[i].Version), fmt.Sprint("version ", is.Version))
		}
	}
	add("restarted at", from.Spec.RestartedAt, to.Spec.RestartedAt)
	return out
}
