// Package projects decides which project an object belongs to, and what a user who is limited to projects may see and
// write. It does no I/O.
//
// The package is not for users, and may change in any release.
package projects

import (
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Kinds are those whose objects have a project on record. Other objects belong to one of these, or to no project.
var Kinds = []string{"Service", "Job", "CronJob", "Ingress", "Secret", "Config", "Volume", "GitSource", "CustomResource"}

// IndexedKinds are the kinds that an Index keeps. Beside Kinds, they tell which projects exist and what these may use.
var IndexedKinds = append(slices.Clone(Kinds), "Project", "Cluster", "Node", "ImageCopy", "User", "Token")

// Index tells the project of any object. It keeps the objects that it is given, and does not modify them.
type Index struct {
	objects map[meta.Key]meta.Object
	derived *derived
	// recorded reads the record by which the index goes: that of the team, or that of the stack.
	recorded func(meta.Object) string
}

// NewIndex returns the index of a cluster's objects. It needs at least those of Kinds.
func NewIndex(objects []meta.Object) *Index {
	x := &Index{objects: map[meta.Key]meta.Object{}, recorded: Recorded}
	for _, o := range objects {
		x.Set(o.Key(), o)
	}
	x.invalidate()
	return x
}

// Clone returns a copy that can be changed while others read x.
func (x *Index) Clone() *Index {
	out := &Index{objects: maps.Clone(x.objects), recorded: x.recorded}
	out.invalidate()
	return out
}

// Set takes the new state of an object, or nil if it was deleted.
func (x *Index) Set(key meta.Key, o meta.Object) {
	if !slices.Contains(IndexedKinds, key.Kind) {
		return
	}
	old := x.objects[key]
	switch o := o.(type) {
	case nil:
		delete(x.objects, key)
	case *v1.Config: // which can be large
		empty := *o
		empty.Spec = v1.ConfigSpec{}
		x.objects[key] = &empty
	default:
		x.objects[key] = o
	}
	if x.derived != nil && !changesOnlyStatus(old, o) {
		x.invalidate()
	}
}

func changesOnlyStatus(old, o meta.Object) bool {
	if old == nil || o == nil {
		return false
	}
	a, b := old.Meta(), o.Meta()
	sameSpec := a.UID == b.UID && a.Generation == b.Generation && a.Revision != b.Revision
	return sameSpec && maps.Equal(a.Annotations, b.Annotations) && maps.Equal(a.Labels, b.Labels)
}

// Get returns an object of IndexedKinds, or nil. A Config has no content.
func (x *Index) Get(key meta.Key) meta.Object { return x.objects[key] }

// Recorded returns the project that the server has recorded for an object, or "".
func Recorded(o meta.Object) string { return o.Meta().Annotations[v1.AnnotationProject] }

// Of returns the project of an object, or "". Without a record, it returns the one that would be recorded.
func (x *Index) Of(o meta.Object) string {
	if key, isPart := wholeOf(o); isPart {
		if whole := x.objects[key]; whole != nil {
			return x.Of(whole)
		}
	}
	switch o := o.(type) {
	case *v1.Project:
		return o.Metadata.Name
	case *v1.Set:
		return o.Metadata.Name
	case *v1.Certificate:
		return x.ofCertificate(o)
	case *v1.Event:
		return x.ofEvent(o)
	case *v1.Ingress:
		if o.Spec.UIHost() != "" { // the page is everybody's, whichever set has it
			return ""
		}
	}
	if !slices.Contains(Kinds, o.Key().Kind) {
		return ""
	}
	if project := x.recorded(o); project != "" {
		return project
	}
	return x.derive(o)
}

// OfKey is Of for an object of IndexedKinds.
func (x *Index) OfKey(key meta.Key) string {
	if o := x.objects[key]; o != nil {
		return x.Of(o)
	}
	return ""
}

// wholeOf returns the object for which Warren has made another one.
func wholeOf(o meta.Object) (meta.Key, bool) {
	switch o := o.(type) {
	case *v1.Task:
		return v1.WorkloadOf(o), true
	case *v1.Revision:
		return key(v1.ServiceKind, o.Spec.Service), true
	case *v1.VIP:
		return key(v1.ServiceKind, o.Metadata.Name), true
	case *v1.ContentRevision:
		return o.Spec.Source.Key(), true
	case *v1.VolumeOperation:
		return key(v1.VolumeKind, o.Spec.Volume), true
	case *v1.BackupSeries:
		return key(v1.VolumeKind, o.Spec.Volume), o.Spec.Content == v1.BackupOfVolume
	case *v1.Event:
		return o.Spec.About, true
	case *v1.Job:
		return key(v1.CronJobKind, o.Metadata.Owner.Name), o.Metadata.Owner.Kind == v1.CronJobKind.Name
	case *v1.Set:
		name, ok := strings.CutPrefix(o.Metadata.Name, v1.GitSetPrefix)
		return key(v1.GitSourceKind, name), ok
	}
	return meta.Key{}, false
}

func key(kind *meta.Kind, name string) meta.Key { return meta.Key{Kind: kind.Name, Name: name} }

// ofEvent is for the events about objects that the index does not keep.
func (x *Index) ofEvent(e *v1.Event) string {
	about := e.Spec.About
	switch about.Kind {
	case v1.TaskKind.Name:
		return x.OfKey(x.WorkloadOfTask(about.Name))
	case v1.VIPKind.Name:
		return x.OfKey(key(v1.ServiceKind, about.Name))
	case v1.SetKind.Name:
		return x.Of(meta.New[v1.Set](about.Name))
	}
	return ""
}

// ofCertificate returns the project whose Ingresses are the only ones with the host of a certificate.
func (x *Index) ofCertificate(c *v1.Certificate) string {
	var users []meta.Object
	for _, ingress := range all[*v1.Ingress](x) {
		if slices.Contains(hostsOf(ingress), c.Spec.Host) {
			users = append(users, ingress)
		}
	}
	return x.common(users)
}

func hostsOf(ingress *v1.Ingress) (hosts []string) {
	for _, r := range ingress.Spec.Rules {
		hosts = append(hosts, r.Host)
	}
	for _, t := range ingress.Spec.TLS {
		hosts = append(hosts, t.Hosts...)
	}
	return hosts
}

// common returns the project of some objects if they all have the same.
func (x *Index) common(objects []meta.Object) (project string) {
	for i, o := range objects {
		if i == 0 {
			project = x.Of(o)
		} else if x.Of(o) != project {
			return ""
		}
	}
	return project
}

// all returns the objects of one kind, in no order.
func all[T meta.Object](x *Index) (out []T) {
	for _, o := range x.objects {
		if t, ok := o.(T); ok {
			out = append(out, t)
		}
	}
	return out
}

// Compare orders objects by kind and name.
func Compare(a, b meta.Object) int { return strings.Compare(a.Key().String(), b.Key().String()) }
