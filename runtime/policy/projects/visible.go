package projects

import (
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

// IsHidden reports whether a limited user sees no object of a kind.
func IsHidden(kind string) bool { return kinds.Of(kind).Limited == kinds.Unseen }

// IsShownInFull reports whether a limited user sees all fields of those objects of a kind that it sees.
func IsShownInFull(kind string) bool {
	return !slices.Contains([]kinds.Limited{kinds.Unseen, kinds.Reduced, kinds.Excerpt}, kinds.Of(kind).Limited)
}

// Visible returns what the scope sees of an object: the object, a copy with less in it, or nil.
func (s Scope) Visible(o meta.Object) meta.Object {
	if o == nil {
		return nil
	}
	switch a := kinds.Of(o.Key().Kind).Limited; {
	case a == kinds.Public:
		return o
	case a == kinds.Reduced:
		o = s.reduce(o)
	case a == kinds.Unseen, !s.Owns(o):
		return nil
	case a == kinds.Excerpt:
		o = s.reduce(o)
	default:
		o = o.Clone()
		if a == kinds.Writable { // as any write of this user makes it, so that a plan shows what the server will add
			o.Meta().Annotate(v1.AnnotationLimited, "true")
		}
	}
	s.hideRecords(o)
	s.scrubStatus(reflect.ValueOf(o.StatusOf()), "")
	if t, ok := o.(*v1.Task); ok {
		for _, name := range []string{v1.AnnotationDisplacedBy, v1.AnnotationAwaitedBy} {
			t.Metadata.Annotate(name, s.scrubNames(t.Metadata.Annotations[name]))
		}
	}
	return o
}

func (s Scope) reduce(whole meta.Object) meta.Object {
	o := whole.Clone()
	o.Meta().Annotations = nil
	for _, part := range []reflect.Value{reflect.ValueOf(o.SpecOf()).Elem(), reflect.ValueOf(o.StatusOf()).Elem()} {
		for f, value := range part.Fields() {
			if !hasWord(shown[part.Type().Name()].yes, jsonName(f)) {
				value.SetZero()
			}
		}
	}
	if n, ok := o.(*v1.Node); ok {
		n.Status.Images = s.ownDigests(whole.(*v1.Node).Status.Images) // image import --all waits for them
		n.Status.Kept = slices.DeleteFunc(n.Status.Kept, func(k v1.KeptData) bool { return !s.OwnsData(k.ID) })
		n.Status.BackupFiles = slices.DeleteFunc(n.Status.BackupFiles, func(f v1.BackupFile) bool { return !s.OwnsData(f.Data) })
		n.Status.Firewalled = slices.DeleteFunc(n.Status.Firewalled, func(b v1.Blockage) bool {
			return !s.OwnsName(key(v1.ServiceKind, b.Service))
		})
		if n.Status.Ingress != nil {
			n.Status.Ingress = &v1.NodeIngress{Turn: n.Status.Ingress.Turn, Ports: n.Status.Ingress.Ports}
		}
	}
	if c, ok := o.(*v1.Cluster); ok {
		s.ownExceptions(c)
	}
	if series, ok := o.(*v1.BackupSeries); ok {
		for i, c := range series.Status.Conditions { // which quote the target's address and its server's errors
			series.Status.Conditions[i].Message = c.Reason + "; warrenctl why volume/" + series.Spec.Volume + " has the details"
		}
	}
	return o
}

// OwnsData reports whether kept data, like shop-db-17, is that of a volume of the scope.
func (s Scope) OwnsData(id string) bool { return s.OwnsName(VolumeOfData(id)) }

// elsewhere takes the place of the name of another's object.
const elsewhere = "(outside your project)"

// mention matches a name, and the kind before it, if any.
var mention = meta.Pattern(`((?i:services?|jobs?|tasks?|volumes?|secrets?|configs?|ingress(?:es)?|gitsources?|vip)[/ ])?` +
	`([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?)`)

// Scrub removes the names of other projects' objects from a text. A plain word is taken for a name only after a kind.
func (s Scope) Scrub(text string) string {
	return mention().ReplaceAllStringFunc(text, func(match string) string {
		parts := mention().FindStringSubmatch(match)
		kind, name := parts[1], parts[2]
		if mayBeName := kind != "" || strings.ContainsAny(name, "-."); !mayBeName || !s.isForeign(name) {
			return match
		}
		return strings.Replace(kind, "/", " ", 1) + elsewhere
	})
}

// scrubNames is Scrub for a list of names with commas.
func (s Scope) scrubNames(list string) string {
	names := strings.Split(list, ",")
	for i, name := range names {
		if s.isForeign(name[strings.LastIndexAny(name, "/ ")+1:]) {
			names[i] = elsewhere
		}
	}
	return strings.Join(names, ",")
}

// isForeign reports whether a name is that of another's object or task, and of none that the scope has or uses.
func (s Scope) isForeign(name string) (found bool) {
	keys := []meta.Key{s.WorkloadOfTask(name)}
	for _, kind := range Kinds {
		keys = append(keys, meta.Key{Kind: kind, Name: name})
	}
	for _, k := range keys {
		if s.objects[k] == nil {
			continue
		}
		if s.OwnsKey(k) || slices.ContainsFunc(s.derived.users()[k], s.OwnsKey) {
			return false
		}
		found = true
	}
	return found
}
