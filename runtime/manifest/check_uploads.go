package manifest

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// hiddenChanges finds writable mounts that a service loses after its tasks have changed files.
func (c *checker) hiddenChanges(step Step) {
	from, existed := step.From.(*v1.Service)
	to, stays := step.To.(*v1.Service)
	if !existed || !stays {
		return
	}
	hasChanges := func(o meta.Object) bool {
		t := o.(*v1.Task)
		return t.Spec.Service == step.Key.Name && t.Status.ChangedFiles
	}
	for _, was := range from.Spec.Mounts {
		isSame := func(m v1.Mount) bool { return m.Writable && m.Target() == was.Target() }
		isLost := was.Writable && !slices.ContainsFunc(to.Spec.Mounts, isSame)
		if isLost && slices.ContainsFunc(c.before(v1.TaskKind), hasChanges) {
			c.add(DataHidden, step.Key, "service %s no longer sees any changes that it has made in %s; "+
				"they stay on its node, and return with the writable mount; to copy them to a volume: warrenctl help compose",
				step.Key.Name, was.Target())
		}
	}
}

// replacedUploads returns the uploaded files of a service that a new volume must not replace unasked: it would hide what
// tasks have changed, or keep edits from several services that have got them so far. With byHand, the changes of a
// deleted service count, too.
func (s *storage) replacedUploads(next *v1.Service, wanted map[meta.Key]meta.Object, byHand bool) (all []Abandoned) {
	name := next.Metadata.Name
	for _, m := range next.Spec.Mounts {
		if !s.isNew(m.Volume, wanted) {
			continue
		}
		isDirectory := m.Seed.Secret != "" && !m.ReadOnly
		var matters bool
		if was := s.services[name]; was != nil {
			matters = slices.ContainsFunc(was.Spec.Mounts, func(u v1.Mount) bool {
				return u.Target() == m.Target() && (u.Writable && s.changed[name] || isDirectory && s.isShared(u, was))
			})
		} else if byHand && isDirectory && strings.HasPrefix(m.Target(), "/etc/") { // elsewhere none is an upload
			matters = s.changed[name] || s.hasLeftVolume(next)
		}
		if matters {
			all = append(all, Abandoned{Service: name, Successor: name, Path: m.Target(), Empty: m.Volume, InUpload: true})
		}
	}
	return all
}

// isShared reports whether another service has the files of a mount, too.
func (s *storage) isShared(m v1.Mount, of *v1.Service) bool {
	files, isUpload := m.Source()
	for _, other := range s.services {
		if isUpload && other != of && slices.Contains(other.Spec.References(), files) {
			return true
		}
	}
	return false
}

// hasLeftVolume reports whether a new service gets back a volume that it has written. Its node then does not record
// whether it has changed uploaded files, too. A volume that was imported for it is in no set yet.
func (s *storage) hasLeftVolume(next *v1.Service) bool {
	for name, writes := range next.Spec.Volumes() {
		if writes && s.filled[name] && s.inSet[name] && !s.mounted[name] {
			return true
		}
	}
	return false
}
