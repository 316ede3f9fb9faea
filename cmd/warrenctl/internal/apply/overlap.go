package apply

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/why"
)

// noteOverlaps names the services of which an update may run two tasks, where Docker Compose runs one.
func noteOverlaps(p *ctl.Program, plan manifest.Plan) {
	if names := overlapping(plan); len(names) > 0 {
		p.Note("%s: unlike with Docker, a task that listens on a port runs until its successor is healthy; "+
			"if two must never run, write deploy: {update_config: {order: stop-first}}", manifest.Enumerate(names))
	}
}

func overlapping(plan manifest.Plan) (names []string) {
	for _, step := range plan.Steps {
		was, existed := step.From.(*v1.Service)
		now, stays := step.To.(*v1.Service)
		isUpdated := existed && stays && manifest.ReplacesTasks(was, now)
		if isUpdated && why.OverlapsUnlikeCompose(now) && !was.Spec.WritesStorage() {
			names = append(names, now.Metadata.Name)
		}
	}
	return names
}
