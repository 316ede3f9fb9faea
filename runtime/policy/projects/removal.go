package projects

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// Removal decides what compose down deletes of a stack.
type Removal struct {
	*Index
	Stack string
	// Files are the objects in its files, or nil if it is given by its name alone.
	Files []meta.Object
	// IsOrphan, if not nil, selects objects that go although the files lack them.
	IsOrphan func(meta.Key) bool
}

// Objects returns what is deleted, apart from the volumes of services. Secrets and Configs stay with the services that use them.
func (r Removal) Objects() (keys []meta.Key) {
	var used []meta.Key
	for _, o := range r.Deployed(r.Stack) {
		isApplied := setOf(o) != "" && r.deployedAs(o) == r.Stack // what somebody has created by hand is no orphan
		isOrphan := r.IsOrphan != nil && r.IsOrphan(o.Key())
		isMeant := r.IsWritten(o.Key()) || isOrphan
		if composename.IsOneOff(o) || isApplied && isMeant {
			keys = append(keys, o.Key())
		} else {
			used = append(used, References(o)...)
		}
	}
	return slices.DeleteFunc(keys, func(k meta.Key) bool {
		return (k.Kind == v1.SecretKind.Name || k.Kind == v1.ConfigKind.Name) && slices.Contains(used, k)
	})
}

// OneOffsOf returns what compose run has left of some services, by their names in the files.
func (r Removal) OneOffsOf(services []string) (keys []meta.Key) {
	for _, o := range r.Deployed(r.Stack) {
		if composename.IsOneOff(o) && slices.Contains(services, o.Meta().Annotations[composename.ServiceLabel]) {
			keys = append(keys, o.Key())
		}
	}
	return keys
}

// IsWritten reports whether the files have an object, or there are none to ask. Without their variables, they do not
// tell the Secrets for the values of those.
func (r Removal) IsWritten(k meta.Key) bool {
	return r.Files == nil || r.written(k) != nil || v1.HoldsPrivateValues(k)
}

func (r Removal) written(k meta.Key) meta.Object {
	if i := slices.IndexFunc(r.Files, func(o meta.Object) bool { return o.Key() == k }); i >= 0 {
		return r.Files[i]
	}
	return nil
}

// Volumes returns those that Docker would remove along with Objects: the named ones, and the anonymous ones. It would
// leave the directories.
func (r Removal) Volumes() (removed, directories []*v1.Volume) {
	deleted, volumes := r.Objects(), all[*v1.Volume](r.Index)
	slices.SortFunc(volumes, func(a, b *v1.Volume) int { return Compare(a, b) })
	for _, v := range volumes {
		origin := originOf(v)
		first, isCopy := r.objects[origin].(*v1.Volume) // of a slot or a replica
		if !isCopy {
			first = v
		}
		switch {
		case r.isDeclared(first) && r.IsDirectory(first.Metadata.Name, composename.OriginOf(first)):
			directories = append(directories, v)
		case r.isDeclared(first):
			removed = append(removed, v)
		case origin.Kind != v1.ServiceKind.Name:
		case r.StackOf(v) != "" && r.StackOf(v) != r.Stack: // shop and shop-eu can both have a service shop-eu-db
		case r.Files == nil && slices.Contains(deleted, origin), r.written(origin) != nil: // Docker keeps the volumes of orphans
			removed = append(removed, v)
		}
	}
	return removed, directories
}

// AnonymousVolumes returns those with data that the files have given to some deleted services, and that nothing else uses.
func (r Removal) AnonymousVolumes(deleted []meta.Key) (names []string) {
	var theirs []string
	var used []meta.Key
	for k, o := range r.objects {
		if slices.Contains(deleted, k) {
			theirs = append(theirs, strings.Fields(o.Meta().Annotations[v1.AnnotationAnonymousVolumes])...)
		} else if v1.TemplateOf(o) != nil && k.Kind != v1.TaskKind.Name {
			used = append(used, References(o)...)
		}
	}
	for _, v := range all[*v1.Volume](r.Index) {
		first := cmp.Or(v.Metadata.Annotations[annotationAnonymousOf], v.Metadata.Name)
		if v.Status.Made && slices.Contains(theirs, first) && !slices.Contains(used, v.Key()) {
			names = append(names, v.Metadata.Name)
		}
	}
	slices.Sort(names)
	return names
}

// isDeclared reports whether a volume was applied with the stack. One that the stack only uses is external.
func (r Removal) isDeclared(v *v1.Volume) bool {
	isApplied := setOf(v) == r.Stack || setOf(v) != "" && Declared(v) == r.Stack
	return isApplied && r.deployedAs(v) == r.Stack && r.IsWritten(v.Key())
}

// IsDirectory reports whether a volume, or the data that it has left, stands for a directory of the project.
func (r Removal) IsDirectory(volume string, recorded composename.Origin) bool {
	written := r.written(key(v1.VolumeKind, volume))
	switch {
	case recorded.IsDirectory():
		return true
	case written != nil:
		return composename.OriginOf(written).IsDirectory()
	}
	return recorded.Source == "" && composename.MayBeDirectory(volume, r.Stack)
}
