package bounds

import (
	"context"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/projects"
)

// Controller keeps the record of the workloads that nobody writes: it binds those that ran before an upgrade or before
// their project got limits, and ends the exemptions that are no longer needed. It has a single item.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	c := control.Contract{Name: "bounds", Runs: control.OnLeader, Reads: []control.Input{{Kind: "Revision", Items: control.NoItems}}}
	for _, kind := range projects.IndexedKinds {
		switch {
		case kind == v1.ProjectKind.Name:
			c.Reads = append(c.Reads, control.Input{Kind: kind})
		case slices.Contains(v1.WorkloadKinds, kind):
			c.Reads = append(c.Reads, control.Input{Kind: kind, Same: sameBinding, Dependents: ifOutdated})
			c.Writes = append(c.Writes, kind+".metadata.annotations["+v1.AnnotationBounds+"]")
		default:
			c.Reads = append(c.Reads, control.Input{Kind: kind, Items: control.NoItems})
		}
	}
	return c
}

func sameBinding(a, b meta.Object) bool {
	return SameRecord(a, b) && a.Meta().Annotations[v1.AnnotationLimited] == b.Meta().Annotations[v1.AnnotationLimited]
}

// ifOutdated triggers a run for a workload whose write has not settled its record. One that shrinks may end the
// exemptions of others.
func ifOutdated(s *control.Snapshot, key meta.Key) []string {
	if o, ok := s.Get(key); ok && mayChange(s, o) {
		return control.All
	}
	return nil
}

func mayChange(s *control.Snapshot, o meta.Object) bool {
	if projects.Recorded(o) == "" {
		return false
	}
	_, hasSettings := s.Get(meta.Key{Kind: v1.ProjectKind.Name, Name: projects.Recorded(o)})
	record, hasRecord := projects.BoundsOf(o)
	return hasRecord != projects.IsBound(o, hasSettings) || len(record.Exempt) > 0
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var due, all []meta.Object
	snapshot := tx.Snapshot(v1.ProjectKind.Name)
	for _, kind := range v1.WorkloadKinds {
		tx.Each(kind, func(o meta.Object) {
			if mayChange(snapshot, o) {
				due = append(due, o)
			}
		})
	}
	if len(due) == 0 {
		return tx.Result(), nil
	}
	for _, kind := range projects.IndexedKinds {
		tx.Each(kind, func(o meta.Object) { all = append(all, o) })
	}
	x := projects.NewIndex(all)
	revisions := sync.OnceValue(func() []*v1.Revision { return control.List[v1.Revision](tx) })
	for _, o := range due {
		if tx.Room() == 0 {
			tx.Requeue()
			break
		}
		record := x.NextBounds(o, o, revisions)
		control.Modify(tx, o, func(o meta.Object) { o.Meta().Annotate(v1.AnnotationBounds, record) })
	}
	return tx.Result(), nil
}
