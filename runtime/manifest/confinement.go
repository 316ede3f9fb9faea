package manifest

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
)

// confine gives the workloads of projects with limited users what the server would, so that the plan is what is stored.
func (p *Plan) confine(before State) {
	projectOf := func(s Step) string {
		if s.To == nil || s.op.Object == nil {
			return ""
		}
		return projects.OfWorkload(s.From, s.To)
	}
	if !slices.ContainsFunc(p.Steps, func(s Step) bool { return projectOf(s) != "" }) {
		return
	}
	var teams, confined []string
	for _, cluster := range before(v1.ClusterKind) {
		teams, confined = projects.Listed(cluster, projects.AnnotationTeams), projects.Listed(cluster, projects.AnnotationConfined)
	}
	for _, s := range p.Steps {
		if project := projectOf(s); slices.Contains(teams, project) && projects.ConfineWrite(s.From, s.To, project) {
			confined = append(confined, project)
		}
	}
	for i := range p.Steps {
		s := &p.Steps[i]
		project := projectOf(*s)
		if !slices.Contains(confined, project) {
			continue
		}
		if !projects.IsConfined(s.To) && projects.IsConfinable(s.To) { // as the leader would, a moment later
			projects.Confine(s.To, project)
		}
		if s.From != nil {
			s.changes()
		}
	}
}
