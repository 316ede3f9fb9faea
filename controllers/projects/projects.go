// Package projects records the project of the objects that a write could not tell it for: those stored without one,
// the volumes that Warren creates, and what belongs to a project only because that uses it.
package projects

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/projects"
)

// Controller has a single item. An annotation is no part of a template, so the record restarts no task.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	c := control.Contract{Name: "projects", Runs: control.OnLeader}
	for _, kind := range projects.Kinds {
		c.Reads = append(c.Reads, control.Input{Kind: kind, Same: projects.SameOrigin})
		c.Writes = append(c.Writes, kind+".metadata.annotations["+v1.AnnotationProject+"]")
	}
	return c
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var all, unrecorded []meta.Object
	for _, kind := range projects.Kinds {
		tx.Each(kind, func(o meta.Object) {
			if all = append(all, o); projects.NeedsRecord(o) {
				unrecorded = append(unrecorded, o)
			}
		})
	}
	if len(unrecorded) == 0 {
		return tx.Result(), nil
	}
	slices.SortFunc(unrecorded, projects.Compare)
	x := projects.NewIndex(all)
	for _, o := range unrecorded {
		project := x.Of(o)
		if project == "" {
			continue
		}
		if tx.Room() == 0 {
			tx.Requeue()
			break
		}
		control.Modify(tx, o, func(o meta.Object) { o.Meta().Annotate(v1.AnnotationProject, project) })
	}
	return tx.Result(), nil
}
