package manifest

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
)

// ProjectConfined is the reason of the finding that a deployment also confines workloads outside its files.
const ProjectConfined FindingReason = "ProjectConfined"

// confine gives the workloads of projects with limited users what the server would, so that the plan is what is stored.
func (p *Plan) confine(before State) error {
	projectOf := func(s Step) string {
		if s.To == nil || s.op.Object == nil {
			return ""
		}
		return projects.OfWorkload(s.From, s.To)
	}
	if !slices.ContainsFunc(p.Steps, func(s Step) bool { return projectOf(s) != "" }) {
		return nil
	}
	var teams, confined []string
	for _, cluster := range before(v1.ClusterKind) {
		teams, confined = projects.Listed(cluster, projects.AnnotationTeams), projects.Listed(cluster, projects.AnnotationConfined)
	}
	wereConfined := len(confined)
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
	isOld := func(project string) bool { return slices.Contains(confined[:wereConfined], project) }
	return p.confineOthers(slices.DeleteFunc(slices.Clone(confined), isOld), before)
}

// confineOthers notes what follows for the rest of the projects whose confinement the plan begins, or refuses that.
func (p *Plan) confineOthers(begun []string, before State) error {
	if len(begun) == 0 {
		return nil
	}
	written := map[meta.Key]meta.Object{}
	for _, s := range p.Steps {
		written[s.Key] = s.To
	}
	stored := slices.Concat(before(v1.ServiceKind), before(v1.CronJobKind), before(v1.JobKind))
	for _, o := range stored {
		_, isPlanned := written[o.Key()]
		isDue := projects.IsConfinable(o) && !projects.IsConfined(o)
		if isDue && !isPlanned && slices.Contains(begun, projects.Recorded(o)) {
			p.confined = append(p.confined, refName(o.Key()))
		}
	}
	return projects.CheckCuts(begun, stored, written)
}

func (c *checker) confinedOthers(p Plan) {
	if len(p.confined) > 0 {
		c.add(ProjectConfined, meta.Key{}, "the project has limited users, so this also confines %s, and replaces their tasks once",
			strings.Join(p.confined, ", "))
	}
}
