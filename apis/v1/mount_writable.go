package v1

import (
	"slices"

	"warren.io/warren/apis/meta"
)

// HasWritableSources reports whether a task can change the files of a Secret or Config.
func (t *TaskTemplate) HasWritableSources() bool {
	return slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.Writable })
}

// StopsBeforeSuccessor is like ServiceSpec.KeepsApart for a task, whose replica may have data in a writable mount.
func StopsBeforeSuccessor(svc *Service, t *Task) bool {
	if u := svc.Spec.Update; u != nil && u.Order == StartFirst {
		return false
	}
	slot, homes := t.Spec.Slot, svc.Status.Nodes
	hasHome := slot > 0 && slot <= len(homes) && homes[slot-1] != ""
	hasChanges := t.Status.ChangedFiles || hasHome && t.Spec.HasWritableSources()
	return hasChanges || svc.Spec.KeepsApart(&t.Spec.TaskTemplate, &svc.Spec.TaskTemplate)
}

func (m *Mount) checkWritable(p *meta.Problems, at string) {
	switch _, isSource := m.Source(); {
	case !m.Writable:
	case !isSource:
		p.Add(at+".writable", "only has an effect with secret and config; leave it out")
	case m.ReadOnly, m.Follows():
		p.Add(at+".writable", "cannot be combined with readOnly, or with an onChange other than Restart")
	}
}

// refuseWritable is for containers that have no replica to keep their changes.
func refuseWritable(p *meta.Problems, at string, mounts []Mount) {
	for i := range mounts {
		if mounts[i].Writable {
			p.Add(at+".mounts"+index(i)+".writable", "is only for the main container of a service; use a volume")
		}
	}
}
