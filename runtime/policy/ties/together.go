package ties

import (
	"encoding/json"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Volumes that one task writes belong together: its program expects to find them as one power cut would leave them.

// AnnotationWrittenWith on a Volume has its Companions, as JSON. It stays while no task writes the volume.
const AnnotationWrittenWith = "warren.io/written-with"

// annotationWrittenAfter on a Volume is the ID of status.replaced when its Companions were last recorded.
const annotationWrittenAfter = "warren.io/written-after"

// AnnotationRestoredWith on a VolumeOperation lists all operations that succeed or fail with it, separated by spaces.
const AnnotationRestoredWith = "warren.io/restored-with"

// Companions are the other local volumes that the writers of a volume write, by the name of the service.
type Companions map[string][]string

// CompanionsOf returns what is recorded on a volume.
func CompanionsOf(v *v1.Volume) Companions {
	var all Companions
	if json.Unmarshal([]byte(v.Metadata.Annotations[AnnotationWrittenWith]), &all) != nil || all == nil {
		return Companions{}
	}
	return all
}

// Set replaces the entry of a service.
func (c Companions) Set(service string, others []string) {
	if c[service] = others; len(others) == 0 {
		delete(c, service)
	}
}

// String returns the value of the annotation.
func (c Companions) String() string {
	if len(c) == 0 {
		return ""
	}
	text, _ := json.Marshal(c) // strings can always be encoded
	return string(text)
}

// IsRecordedOn reports whether Record would leave a volume as it is.
func (c Companions) IsRecordedOn(v *v1.Volume) bool {
	return c.String() == v.Metadata.Annotations[AnnotationWrittenWith] && (len(c) == 0 || !hasOtherData(v))
}

// Record notes them on a volume that tasks are writing.
func (c Companions) Record(v *v1.Volume) {
	v.Metadata.Annotate(AnnotationWrittenWith, c.String())
	v.Metadata.Annotate(annotationWrittenAfter, v.Status.Replaced.ID)
}

// hasOtherData reports whether the data of a volume was replaced since its Companions were recorded.
func hasOtherData(v *v1.Volume) bool {
	return v.Metadata.Annotations[annotationWrittenAfter] != v.Status.Replaced.ID
}

// WrittenBeside returns, for each local volume that some tasks write, the others that its writers write.
func WrittenBeside(tasks []*v1.Task) map[string][]string {
	beside := map[string][]string{}
	for _, t := range tasks {
		if t.Status.Phase.Terminal() || !t.Metadata.Deleted.IsZero() {
			continue
		}
		mounted := t.Spec.Volumes()
		written := slices.DeleteFunc(meta.SortedKeys(mounted), func(name string) bool { return !mounted[name] })
		for _, name := range written {
			others := slices.DeleteFunc(slices.Concat(beside[name], written), func(other string) bool { return other == name })
			slices.Sort(others)
			beside[name] = slices.Compact(others)
		}
	}
	return beside
}

// Lookup finds a volume by its name.
type Lookup func(name string) (*v1.Volume, bool)

// Among returns a Lookup for a list of volumes.
func Among(all []*v1.Volume) Lookup {
	byName := map[string]*v1.Volume{}
	for _, v := range all {
		byName[v.Metadata.Name] = v
	}
	return func(name string) (*v1.Volume, bool) { return byName[name], byName[name] != nil }
}

// Belonging returns v and the volumes that belong with it, also through others, sorted by name. An entry counts only if
// both volumes have it: that of a volume which a service no longer mounts is never updated.
func Belonging(v *v1.Volume, get Lookup) []*v1.Volume {
	found := map[string]*v1.Volume{v.Metadata.Name: v}
	for todo := []*v1.Volume{v}; len(todo) > 0; todo = todo[1:] {
		for service, names := range CompanionsOf(todo[0]) {
			for _, name := range names {
				other, exists := get(name)
				isNew := exists && found[name] == nil && other.Metadata.Deleted.IsZero()
				if isNew && slices.Contains(CompanionsOf(other)[service], todo[0].Metadata.Name) {
					found[name], todo = other, append(todo, other)
				}
			}
		}
	}
	var all []*v1.Volume
	for _, name := range meta.SortedKeys(found) {
		all = append(all, found[name])
	}
	return all
}

// Superseded returns a volume that a service has written with v and then without it, and the one that it has written
// instead, as after a rename. What v has is then older than what goes with it. Both are "" if there is none.
func Superseded(v *v1.Volume, service string, get Lookup) (companion, successor string) {
	if hasOtherData(v) {
		return "", ""
	}
	former := CompanionsOf(v)[service]
	for _, name := range former {
		other, exists := get(name)
		if !exists {
			continue
		}
		present := CompanionsOf(other)[service]
		i := slices.IndexFunc(present, func(x string) bool { return !slices.Contains(former, x) })
		if i >= 0 && !slices.Contains(present, v.Metadata.Name) {
			return name, present[i]
		}
	}
	return "", ""
}

// Together returns v and those of Belonging that have their data on its node, sorted by name.
func Together(v *v1.Volume, get Lookup) []*v1.Volume {
	return slices.DeleteFunc(Belonging(v, get), func(other *v1.Volume) bool {
		return other != v && (other.Status.Node != v.Status.Node || !other.Status.Made)
	})
}

// OtherIDs returns the IDs of the data of some volumes, except for that of v.
func OtherIDs(all []*v1.Volume, v *v1.Volume) (ids []string) {
	for _, other := range all {
		if other.Metadata.Name != v.Metadata.Name {
			ids = append(ids, v1.DataID(other.Metadata.Name, other.Metadata.UID))
		}
	}
	return ids
}
