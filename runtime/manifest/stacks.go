package manifest

import (
	"cmp"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/policy/provenance"
)

// checkStacks refuses a Compose project that would get the objects or the data of another one, since their names become
// the same in the cluster. It names one clash for each project.
func (p *Plan) checkStacks(before State) error {
	clashes := map[string]error{}
	for _, step := range p.Steps {
		if step.To == nil {
			continue
		}
		project := composename.OriginOf(step.To).Project
		isKnown := step.From != nil && composename.OriginOf(step.From).Project == project
		if project == "" || isKnown {
			continue
		}
		if _, isChecked := clashes[project]; !isChecked {
			clashes[project] = composename.CheckSpelling(project, slices.Concat(before(v1.ServiceKind), before(v1.VolumeKind)))
		}
		clashes[project] = cmp.Or(clashes[project], checkPredecessors(step, before))
	}
	var all []error
	for _, project := range meta.SortedKeys(clashes) {
		all = append(all, clashes[project])
	}
	return errors.Join(all...)
}

// checkPredecessors checks what an object gets by its name: the stored object, kept data, or the volumes of an image.
func checkPredecessors(step Step, before State) error {
	origin := composename.OriginOf(step.To)
	if step.From != nil {
		return origin.CheckSame(composename.OriginOf(step.From), step.Key)
	}
	if v, ok := step.To.(*v1.Volume); ok {
		return origin.CheckSame(provenance.OfKept(v, provenance.SiteOf(before(v1.NodeKind)).Nodes).Origin, step.Key)
	}
	for _, v := range before(v1.VolumeKind) {
		if v.Meta().Annotations[v1.AnnotationImageVolumeOf] == step.Key.Name {
			if err := origin.CheckSame(composename.OriginOf(v), v.Key()); err != nil {
				return err
			}
		}
	}
	return nil
}

// joinTeam gives the new objects of a team's further stack to that team, also if an admin applies them. Otherwise they
// would found a team with the name of the stack, which would then have all its names.
func (p *Plan) joinTeam(o Options, before State) {
	isNew := func(s Step) bool { return s.Action == Created && slices.Contains(projects.Kinds, s.Key.Kind) }
	if !slices.Contains(o.Projects, o.Set) || !slices.ContainsFunc(p.Steps, isNew) {
		return
	}
	teams := map[string]bool{}
	for _, member := range slices.Concat(before(v1.ServiceKind), before(v1.VolumeKind)) {
		if member.Meta().Labels[SetLabel] == o.Set {
			teams[projects.Recorded(member)] = true
		}
	}
	if len(teams) != 1 {
		return
	}
	team := meta.SortedKeys(teams)[0]
	if team == o.Set || !projects.IsNamedAfter(o.Set, team) {
		return
	}
	for _, step := range p.Steps {
		if isNew(step) {
			step.op.Object.Meta().Annotate(v1.AnnotationProject, team)
		}
	}
}
