package apply

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/policy/health"
)

func printNotes(p *ctl.Program, read *loader.Result) {
	for _, text := range read.Notes(read.Objects(), read.Objects()) {
		p.Note("note: %s", text)
	}
}

// noteDifferences counts the ways in which the services that a plan changes differ from Docker, since few programs
// notice them. It names the services of which an update may run two tasks, where Docker Compose runs one.
func noteDifferences(p *ctl.Program, read *loader.Result, plan manifest.Plan) {
	var changed, created []meta.Object
	for _, step := range plan.Steps {
		if step.Action == manifest.Created || step.Action == manifest.Configured {
			changed = append(changed, step.To)
		}
		if step.Action == manifest.Created {
			created = append(created, step.To)
		}
	}
	if n := len(read.Notes(changed, created)); n > 0 {
		p.Note("note: %s from Docker, which few programs notice; to see which, run warrenctl validate with the same files",
			ctl.Plural(n, "difference"))
	}
	if names := overlapping(plan); len(names) > 0 {
		p.Note("%s: unlike with Docker, a task that listens on a port runs until its successor is healthy; "+
			"see: warrenctl help compose", manifest.Enumerate(names))
	}
}

func overlapping(plan manifest.Plan) (names []string) {
	for _, step := range plan.Steps {
		was, existed := step.From.(*v1.Service)
		now, stays := step.To.(*v1.Service)
		isUpdated := existed && stays && manifest.ReplacesTasks(was, now)
		if isUpdated && health.OverlapsUnlikeCompose(now) && !was.Spec.WritesStorage() {
			names = append(names, now.Metadata.Name)
		}
	}
	return names
}
