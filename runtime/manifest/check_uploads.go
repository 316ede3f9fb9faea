package manifest

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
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
		isSame := func(m v1.Mount) bool {
			takesThem := m.Seed.Follow && c.byKey[meta.Key{Kind: v1.VolumeKind.Name, Name: m.Volume}].Action == Created
			return (m.Writable || takesThem) && m.Target() == was.Target()
		}
		isLost := was.Writable && !slices.ContainsFunc(to.Spec.Mounts, isSame)
		if isLost && slices.ContainsFunc(c.before(v1.TaskKind), hasChanges) {
			c.add(DataHidden, step.Key, "service %s no longer sees any changes that it has made in %s; "+
				"they stay on its node, and return with the writable mount; to copy them to a volume: warrenctl help compose",
				step.Key.Name, was.Target())
		}
	}
}

// replacedUploads returns the uploaded files of a service that a new volume must not replace unasked: it would hide what
// tasks have changed, or gather on one node the tasks of several. With byHand, the changes of a deleted service count, too.
func (s *storage) replacedUploads(next *v1.Service, wanted map[meta.Key]meta.Object, byHand bool) (all []Abandoned) {
	name := next.Metadata.Name
	for _, m := range next.Spec.Mounts {
		if !s.isNew(m.Volume, wanted) {
			continue
		}
		var isChanged, isSpread bool
		if was := s.services[name]; was != nil {
			for _, u := range was.Spec.Mounts {
				if _, isUpload := u.Source(); isUpload && u.Target() == m.Target() {
					isChanged, isSpread = u.Writable && s.changed[name], s.isSpread(m.Volume, wanted)
				}
			}
		} else if byHand && m.Seed.Secret != "" && !m.ReadOnly && wasWritableUpload(m) {
			isChanged = s.changed[name] || s.hasLeftVolume(next)
		}
		if hides := isChanged && !s.takesChangesAlong(next, m, wanted); hides || isSpread {
			all = append(all, Abandoned{Service: name, Successor: name, Path: m.Target(), Empty: m.Volume, InUpload: true, IsSpread: !hides})
		}
	}
	return all
}

// mountersOf returns the wanted services that mount a volume.
func mountersOf(volume string, wanted map[meta.Key]meta.Object) (all []*v1.Service) {
	for _, o := range wanted {
		if s, ok := o.(*v1.Service); ok && slices.ContainsFunc(s.Spec.Mounts, func(m v1.Mount) bool { return m.Volume == volume }) {
			all = append(all, s)
		}
	}
	return all
}

// takesChangesAlong reports whether a new volume gets what a service has written to its upload at that path. The first
// task to mount the volume brings its own changes, if it is on their node.
func (s *storage) takesChangesAlong(next *v1.Service, m v1.Mount, wanted map[meta.Key]meta.Object) bool {
	isOnlyTask := len(mountersOf(m.Volume, wanted)) == 1 && (next.Spec.Replicas == nil || *next.Spec.Replicas <= 1)
	update := next.Spec.Update
	overlaps := update != nil && (update.Order == v1.StartFirst || update.Strategy == v1.BlueGreen)
	return m.Seed.Follow && m.ArchiveImage == "" && len(s.nodes) == 1 && isOnlyTask && !overlaps
}

// isSpread reports whether the services that would share a new volume run on several nodes.
func (s *storage) isSpread(volume string, wanted map[meta.Key]meta.Object) bool {
	v, _ := wanted[meta.Key{Kind: v1.VolumeKind.Name, Name: volume}].(*v1.Volume)
	if v == nil || v.Spec.PerSlot || !composename.OriginOf(v).IsDirectory() {
		return false
	}
	var nodes []string
	for _, service := range mountersOf(volume, wanted) {
		nodes = append(nodes, s.runsOn[service.Metadata.Name]...)
	}
	slices.Sort(nodes)
	return len(slices.Compact(nodes)) > 1
}

// coveredDirectories returns the directories that get a volume of their own, although that of one above them may have
// what tasks have written there.
func (s *storage) coveredDirectories(next *v1.Service, wanted map[meta.Key]meta.Object) (all []Abandoned) {
	for _, m := range next.Spec.Mounts {
		v := wanted[meta.Key{Kind: v1.VolumeKind.Name, Name: m.Volume}]
		if v == nil || !s.isNew(m.Volume, wanted) || !composename.OriginOf(v).IsDirectory() {
			continue
		}
		inner := composename.OriginOf(v)
		for dir := path.Clean(inner.Source); dir != "." && path.Base(dir) != ".."; {
			dir = path.Dir(dir)
			outer := s.directoryVolume(composename.Origin{Project: inner.Project, Source: "./" + dir}, wanted)
			if outer == "" {
				continue
			}
			name := next.Metadata.Name
			all = append(all, Abandoned{Service: name, Successor: name, Path: m.Target(), Volume: outer, Empty: m.Volume,
				Within: strings.TrimPrefix(path.Clean(inner.Source), dir+"/")})
			break
		}
	}
	return all
}

// directoryVolume returns the volume with data that stands for a directory, or "". One of the last release has no record.
func (s *storage) directoryVolume(dir composename.Origin, wanted map[meta.Key]meta.Object) string {
	name := s.withOrigin[dir]
	for key, o := range wanted {
		if name == "" && key.Kind == v1.VolumeKind.Name && composename.OriginOf(o) == dir {
			name = key.Name
		}
	}
	if name == "" || !s.filled[name] {
		return ""
	}
	return name
}

// checkSeedsArrive refuses an edit of a Compose directory whose volume cannot follow it yet.
func (p Plan) checkSeedsArrive() error {
	steps := map[meta.Key]Step{}
	for _, step := range p.Steps {
		steps[step.Key] = step
	}
	for _, step := range p.Steps {
		next, ok := step.To.(*v1.Service)
		if !ok || !isCompose(next) {
			continue
		}
		for _, m := range next.Spec.Mounts {
			volume := steps[meta.Key{Kind: v1.VolumeKind.Name, Name: m.Volume}]
			stored, exists := volume.From.(*v1.Volume)
			isEdited := steps[meta.Key{Kind: v1.SecretKind.Name, Name: m.Seed.Secret}].Action == Configured
			if exists && stored.Status.Made && isEdited && !m.Seed.Follow && volume.To != nil && composename.OriginOf(volume.To).IsDirectory() {
				return fmt.Errorf("the changes in %s would not reach volume %s; upgrade all nodes and confirm that first: warrenctl help upgrade",
					composename.OriginOf(volume.To).Source, m.Volume)
			}
		}
	}
	return nil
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
