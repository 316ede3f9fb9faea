// Package bounds holds tasks to the grants and the ceiling of their project. Whoever makes a task, gives it a node or
// delivers a Secret to it asks here. A workload without the record v1.AnnotationBounds costs a look at its annotations.
package bounds

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/projects"
)

// Bounds are the limits of one workload. Those of an unbound one are nil, and allow everything.
type Bounds struct {
	tx       *control.Tx
	workload meta.Object
	holder   meta.Object // of the record: the workload, or the CronJob of a job
	project  string
	settings *v1.Project // nil if the project has none
}

// Of returns the limits of a service, a job or a CronJob. The contract of tx needs Reads.
func Of(tx *control.Tx, workload meta.Object) *Bounds {
	holder := workload
	if owner := workload.Meta().Owner; owner.Kind == v1.CronJobKind.Name {
		if c, ok := control.Get[v1.CronJob](tx, owner.Name); ok {
			holder = c
		}
	}
	if holder.Meta().Annotations[v1.AnnotationBounds] == "" {
		return nil
	}
	b := &Bounds{tx: tx, workload: workload, holder: holder, project: projects.Recorded(holder)}
	if b.settings, _ = control.Get[v1.Project](tx, b.project); !projects.IsBound(holder, b.settings != nil) {
		return nil
	}
	return b
}

// IsOrphan reports whether a task or a job has outlived its owner, and so the record of its limits. It is about to be
// deleted, and gets nothing new meanwhile.
func IsOrphan(tx *control.Tx, o meta.Object) bool {
	owner := o.Meta().Owner
	if owner.UID == 0 || !slices.Contains(v1.WorkloadKinds, owner.Kind) {
		return false
	}
	now := get(tx, meta.Key{Kind: owner.Kind, Name: owner.Name})
	return now == nil || now.Meta().UID != owner.UID || IsOrphan(tx, now)
}

// OfTask is Of for the service or job of a task.
func OfTask(tx *control.Tx, t *v1.Task) *Bounds {
	if workload := get(tx, v1.WorkloadOf(t)); workload != nil {
		return Of(tx, workload)
	}
	return nil
}

// Lacking returns which grant the workload lacks, and how to go on, or "".
func (b *Bounds) Lacking() string {
	if b == nil {
		return ""
	}
	return b.lacking(b.workload)
}

// LackingFor is Lacking for another template, such as that of a task.
func (b *Bounds) LackingFor(template *v1.TaskTemplate) string {
	if b == nil {
		return ""
	}
	o := b.workload.Clone()
	*v1.TemplateOf(o) = *template
	return b.lacking(o)
}

func (b *Bounds) lacking(o meta.Object) string {
	record, _ := projects.BoundsOf(b.holder)
	all := projects.Lacking(o, b.project, record, func(k meta.Key) meta.Object { return get(b.tx, k) })
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("the project %s has no grant for %s; do without it, or ask an administrator to add %q to spec.grants.%s of project/%[1]s",
		b.project, all[0].At, all[0].Value, all[0].Grant)
}

// Guard makes the commit fail if the limits have changed since they were read. It is for commits that let tasks start.
func (b *Bounds) Guard() {
	if b != nil {
		b.tx.Guard(meta.Key{Kind: v1.ProjectKind.Name, Name: b.project})
	}
}

func get(tx *control.Tx, k meta.Key) meta.Object {
	o, _ := tx.Object(k)
	return o
}
