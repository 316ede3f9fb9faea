package boundary

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Confiner gives the workloads of a project with limited users what View would, whoever writes them. It belongs above
// store.Admit, which validates the result and counts its generation.
type Confiner struct{ store.Store }

// ListRaw implements store.RawLister.
func (c Confiner) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, c.Store, kinds...)
}

// Commit implements store.Store.
func (c Confiner) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	ops, err := c.confine(store.WithBarrier(ctx), ops)
	if err != nil {
		return 0, err
	}
	return c.Store.Commit(ctx, ops...)
}

// Preview implements store.Previewer.
func (c Confiner) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	ops, err := c.confine(ctx, []store.Op{{Verb: store.Put, Key: o.Key(), Object: o}})
	if err != nil {
		return nil, err
	}
	return store.Preview(ctx, c.Store, ops[0].Object)
}

func (c Confiner) confine(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	matters := func(op store.Op) bool {
		isWrite := op.Verb == store.Put && op.Object != nil && op.Object.Key() == op.Key
		return isWrite && (v1.TemplateOf(op.Object) != nil || len(projects.LimitedBy(op.Object)) > 0)
	}
	if !slices.ContainsFunc(ops, matters) {
		return ops, nil
	}
	teams, confined, err := c.teams(ctx, ops)
	if err != nil || len(teams) == 0 {
		return ops, err
	}
	ops = slices.Clone(ops)
	var allBegun []string
	for i, op := range ops {
		if !matters(op) {
			continue
		}
		old, err := store.Find(ctx, c.Store, op.Key)
		if err != nil {
			return nil, err
		}
		o := op.Object.Clone()
		if err := checkOutsider(old, o, teams); err != nil {
			return nil, err
		}
		begun := without(projects.LimitedBy(o), projects.LimitedBy(old))
		if project := projects.OfWorkload(old, o); slices.Contains(teams, project) && projects.ConfineWrite(old, o, project) {
			begun = []string{project}
		}
		if begun = without(begun, confined); len(begun) > 0 {
			o.Meta().Annotate(projects.AnnotationConfines, projects.Joined(begun, projects.Listed(old, projects.AnnotationConfines)))
		}
		ops[i].Object, allBegun = o, append(allBegun, begun...)
	}
	return ops, c.checkCuts(ctx, allBegun, ops)
}

// checkOutsider refuses a new workload that has the name of a team, but would be in no project and so not be confined.
// Taking it in by its name would hand the team whatever it has.
func checkOutsider(old, o meta.Object, teams []string) error {
	j, isJob := o.(*v1.Job)
	isNewWorkload := old == nil && v1.TemplateOf(o) != nil && (!isJob || j.Spec.Debug == nil)
	if !isNewWorkload || projects.OfWorkload(nil, o) != "" {
		return nil
	}
	for _, team := range teams {
		if projects.IsNamedAfter(o.Key().Name, team) {
			return fmt.Errorf("%s: %w: it has a name of the project %s, but is not in it; apply it with --set %[3]s or the "+
				"annotation %s: %[3]s, or choose another name", o.Key(), store.ErrForbidden, team, v1.AnnotationProject)
		}
	}
	return nil
}

func (c Confiner) checkCuts(ctx context.Context, begun []string, ops []store.Op) error {
	if len(begun) == 0 {
		return nil
	}
	stored, _, err := store.ListOf[meta.Object](ctx, c.Store, projects.CutKinds...)
	if err != nil {
		return err
	}
	written := map[meta.Key]meta.Object{}
	for _, op := range ops {
		if op.Verb == store.Delete {
			written[op.Key] = nil
		} else if op.Verb == store.Put && op.Object != nil && op.Object.Key() == op.Key {
			written[op.Key] = op.Object
		}
	}
	if err := projects.CheckCuts(begun, stored, written); err != nil {
		return fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	return nil
}

// teams returns the projects with limited users, including those of a commit, and the ones that are wholly confined.
// The Cluster alone would tell a new one only a moment after the invitation.
func (c Confiner) teams(ctx context.Context, ops []store.Op) (teams, confined []string, err error) {
	raw, _, err := store.ListRaw(ctx, c.Store, v1.ClusterKind.Name, v1.UserKind.Name, v1.TokenKind.Name)
	for _, r := range raw {
		o, unreadable := v1.Kinds.Decode(r.JSON)
		if unreadable != nil { // and so lets nobody in
			continue
		}
		if teams = append(teams, projects.LimitedBy(o)...); r.Key.Kind == v1.ClusterKind.Name {
			teams, confined = append(teams, projects.Listed(o, projects.AnnotationTeams)...), projects.Listed(o, projects.AnnotationConfined)
		}
	}
	for _, op := range ops {
		teams = append(teams, projects.LimitedBy(op.Object)...)
	}
	return teams, confined, err
}

func without(names, others []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(others, name) })
}
