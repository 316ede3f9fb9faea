package tasks

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// ChangedFiles reports whether the disk has what a slot has written to the writable Secrets and Configs of a template.
type ChangedFiles func(service string, slot int, t *v1.TaskTemplate) bool

// reportChangedFiles looks at the files of a task that has ended, since it may have saved them at the last moment. A
// deleted task stays until the leader has recorded that, unless its successor is on this node and finds them itself.
// That successor reports them before it starts, or the leader would not know of them if the node were cut off by then.
func (c *Controller) reportChangedFiles(t *v1.Task, all []*v1.Task, d *decision) {
	hasEnded := d.gone || d.status.Phase.Terminal()
	awaitsStart := d.wanted && d.status.StartedAt.IsZero()
	if !hasEnded && !awaitsStart || c.ChangedFiles == nil || !t.Spec.HasWritableSources() {
		return
	}
	d.status.ChangedFiles = d.status.ChangedFiles || c.ChangedFiles(t.Spec.Service, t.Spec.Slot, &t.Spec.TaskTemplate)
	if !d.gone || !d.status.ChangedFiles || ties.AreChangedFilesRecorded(t) {
		return
	}
	hasSuccessor := slices.ContainsFunc(all, func(next *v1.Task) bool { return precedes(t, next) })
	if !hasSuccessor {
		d.gone, d.status.PID = false, 0
	}
}
