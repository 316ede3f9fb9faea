package apply

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
)

// warnAboutOldAddresses warns when the services of a project that release 0.2 has applied get addresses of their own. Until then their
// names resolved to tasks, and a proxy that has resolved one fails as soon as that task is replaced, in this apply or a later one.
func warnAboutOldAddresses(p *ctl.Program, plan manifest.Plan) {
	var names []string
	for _, step := range plan.Steps {
		from, was := step.From.(*v1.Service)
		if to, is := step.To.(*v1.Service); was && is && !v1.HasAllPorts(from) && v1.HasAllPorts(to) {
			names = append(names, to.Metadata.Name)
		}
	}
	if len(names) > 1 {
		p.Note("warning: the names of %s now keep their addresses, but a running proxy like nginx remembers those of tasks, and fails when "+
			"they are replaced; restart it once: warrenctl restart service/NAME", strings.Join(names, ", "))
	}
}
