package provenance

import (
	"cmp"
	"encoding/json"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Writer is a version of a service that has started on some data.
type Writer struct {
	Service string `json:"service"`
	// UID tells the service from an earlier one of its name.
	UID   int64  `json:"uid"`
	Image string `json:"image"`
	State State  `json:"state,omitempty"`
	// Content is that of its Version. Only volumes record it.
	Content string `json:"content,omitempty"`
}

// State says how far a version has got. It is empty for one that has not been ready, or has failed.
type State string

// The values of State.
const (
	Ready State = "Ready" // its update has not been complete
	Good  State = "Good"
)

// Writers are those of some data, in the order in which they have last started on it.
type Writers []Writer

const (
	// maxVersions of one service are enough for those between two good releases.
	maxVersions = 8
	// maxWriters keeps the record small, which a node reports for all its kept data.
	maxWriters = 32
)

// ParseWriters reads the annotation WrittenBy.
func ParseWriters(text string) (all Writers) {
	if json.Unmarshal([]byte(text), &all) != nil {
		return nil
	}
	return all
}

// String returns the annotation WrittenBy.
func (all Writers) String() string {
	text, _ := json.Marshal(all) // it is plain data
	return string(text)
}

// LastOf returns the version in which a service has last written the data, or the zero value.
func (all Writers) LastOf(svc *v1.Service) Writer {
	for _, w := range slices.Backward(all) {
		if w.UID == svc.Metadata.UID && w.Service == svc.Metadata.Name {
			return w
		}
	}
	return Writer{}
}

// With returns the writers with the one that works now. Services that write side by side keep their order.
// exists reports whether the service of a writer does. Such a service never loses its last entry to another, since it
// would add it again, and so on for ever. If all entries are of that kind, a further service is not recorded.
func (all Writers) With(svc *v1.Service, image string, state State, exists func(Writer) bool) Writers {
	all = slices.Clone(all)
	w := Writer{Service: svc.Metadata.Name, UID: svc.Metadata.UID, Image: image, State: state}
	if last := all.LastOf(svc); last.Image == image {
		all[slices.Index(all, last)] = w
		return all
	}
	all = slices.DeleteFunc(all, func(old Writer) bool { return old.Service == w.Service && old.Image == image })
	var own, spare []int
	for i, old := range all {
		isSame := func(later Writer) bool { return later.Service == old.Service && later.UID == old.UID }
		if old.Service == w.Service {
			own = append(own, i)
		}
		if old.Service == w.Service || slices.ContainsFunc(all[i+1:], isSame) || !exists(old) {
			spare = append(spare, i)
		}
	}
	switch {
	case len(own) >= maxVersions:
		return append(all.withoutOneOf(own), w)
	case len(all) < maxWriters:
		return append(all, w)
	case len(spare) > 0:
		return append(all.withoutOneOf(spare), w)
	}
	return all
}

// withoutOneOf deletes the oldest of some entries. A series of bad versions must not push out the good one before them.
func (all Writers) withoutOneOf(indexes []int) Writers {
	i := indexes[max(slices.IndexFunc(indexes, func(i int) bool { return all[i].State != Good }), 0)]
	return slices.Delete(all, i, i+1)
}

// After returns the last good writer if that has another image, and has come after one with this image.
func (all Writers) After(image string) (_ Writer, ok bool) {
	for i, w := range slices.Backward(all) {
		if w.Image == image {
			return Writer{}, false
		}
		if w.State == Good {
			return w, slices.ContainsFunc(all[:i], func(earlier Writer) bool { return earlier.Image == image })
		}
	}
	return Writer{}, false
}

// Site has the objects that carry records.
type Site struct {
	Services []*v1.Service
	Volumes  []*v1.Volume
	Nodes    []*v1.Node
}

// SiteOf picks them from the objects of a cluster.
func SiteOf(objects []meta.Object) (s Site) {
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Service:
			s.Services = append(s.Services, o)
		case *v1.Volume:
			s.Volumes = append(s.Volumes, o)
		case *v1.Node:
			s.Nodes = append(s.Nodes, o)
		}
	}
	return s
}

// WritersFor returns the writers of all data that a service would write, which need not exist.
func (s Site) WritersFor(svc *v1.Service) (all []Writers) {
	name, writes := svc.Metadata.Name, svc.Spec.Volumes()
	for _, other := range s.Services {
		hasSameUploads := other.Metadata.Name == name && svc.Spec.HasWritableSources()
		if hasSameUploads || svc.Spec.CommonStorage(&other.Spec.TaskTemplate, true) != nil {
			all = append(all, ParseWriters(other.Metadata.Annotations[WrittenBy]))
		}
	}
	for _, v := range s.Volumes {
		if writes[v.Metadata.Name] || writes[v.Spec.SlotOf] || v.Metadata.Annotations[v1.AnnotationImageVolumeOf] == name {
			all = append(all, ParseWriters(cmp.Or(Of(v).WrittenBy, OfKept(v, s.Nodes).WrittenBy)))
		}
	}
	for _, volume := range meta.SortedKeys(writes) {
		exists := slices.ContainsFunc(s.Volumes, func(v *v1.Volume) bool { return v.Metadata.Name == volume })
		if writes[volume] && !exists {
			all = append(all, ParseWriters(OfKept(meta.New[v1.Volume](volume), s.Nodes).WrittenBy))
		}
	}
	return all
}

// LaterWriter returns a good version that has written the data of a service after the image of that service did.
// counts selects the writers that are versions of the same program.
func (s Site) LaterWriter(svc *v1.Service, counts func(Writer) bool) (_ Writer, ok bool) {
	for _, all := range s.WritersFor(svc) {
		if w, ok := slices.DeleteFunc(all, func(w Writer) bool { return !counts(w) }).After(svc.Spec.Image); ok {
			return w, true
		}
	}
	return Writer{}, false
}

// appliedImages on a Set has the images that its applied revision gives to services, as JSON. Whoever releases an
// override cannot read the revision.
const appliedImages = "warren.io/applied-images"

// maxApplied limits the size of that annotation.
const maxApplied = 200

// NoteApplied records in a set the images of those services of a revision that may have data.
func NoteApplied(set *v1.Set, revision []meta.Object) {
	images := map[string]string{}
	for _, o := range revision {
		svc, ok := o.(*v1.Service)
		hasData := ok && (svc.Spec.WritesStorage() || svc.Spec.HasWritableSources() || svc.Metadata.Annotations[v1.AnnotationCompose] != "")
		if hasData && len(images) < maxApplied {
			images[svc.Metadata.Name] = svc.Spec.Image
		}
	}
	set.Metadata.Annotate(appliedImages, "")
	if len(images) > 0 {
		text, _ := json.Marshal(images) // strings can always be encoded
		set.Metadata.Annotate(appliedImages, string(text))
	}
}

// AppliedImage returns the image that the applied revision of a set gives to a service with data, or "".
func AppliedImage(set *v1.Set, service string) string {
	var images map[string]string
	_ = json.Unmarshal([]byte(set.Metadata.Annotations[appliedImages]), &images) // it may be absent
	return images[service]
}
