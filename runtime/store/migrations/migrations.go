// Package migrations converts what earlier releases have stored to the shape of today. No other code knows an old shape,
// except the readers of formats that cannot be rewritten.
//
// Each migration is idempotent, and changes nothing that has today's shape. What it leaves, the last release can read.
package migrations

import (
	"bytes"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// List has migrations in the order in which they run.
type List []migration

// migration has one of two functions.
type migration struct {
	// through is the last release that wrote the old shape.
	through string

	// object converts an object of a kind. It is also applied whenever one is read, so it has to be quick.
	kind   string
	object func(meta.Object)
	// store converts objects that depend on each other, and returns those that stay. It creates none. Each change is a
	// commit of its own, so after a power cut it may find only some of them.
	store func([]meta.Object) []meta.Object
}

// ofKind returns a migration of single objects.
func ofKind[R any, P meta.Ptr[R]](through string, convert func(P)) migration {
	return migration{through: through, kind: meta.KindOf[R, P](), object: func(o meta.Object) { convert(o.(P)) }}
}

// From returns the migrations of the shapes that a release and later ones write. For "", these are all.
func (l List) From(release string) List {
	for len(l) > 0 && meta.IsOlder(l[0].through, release) {
		l = l[1:]
	}
	return l
}

// Concerns reports whether Object may change the objects of a kind.
func (l List) Concerns(kind string) bool {
	return slices.ContainsFunc(l, func(m migration) bool { return m.kind == kind })
}

// Object converts an object in place.
func (l List) Object(o meta.Object) {
	kind := o.Key().Kind
	for _, m := range l {
		if m.kind == kind {
			m.object(o)
		}
	}
}

// Store converts all objects of a cluster in place, and returns those that stay.
func (l List) Store(all []meta.Object) []meta.Object {
	for _, m := range l {
		if m.store != nil {
			all = m.store(all)
		}
		for _, o := range all {
			if o.Key().Kind == m.kind {
				m.object(o)
			}
		}
	}
	return all
}

// beforeKind is how meta.Encode begins each object.
const beforeKind = `{"apiVersion":"` + meta.APIVersion + `","kind":"`

// JSON converts the result of meta.Encode. It returns all other data, and objects in today's shape, as they are: they
// may have the fields of a later release, which decoding would drop.
func (l List) JSON(data []byte) []byte {
	rest, isObject := bytes.CutPrefix(data, []byte(beforeKind))
	kind, _, _ := bytes.Cut(rest, []byte(`"`))
	if !isObject || !l.Concerns(string(kind)) {
		return data
	}
	o, err := v1.Kinds.Decode(data)
	if err != nil {
		return data // its reader reports the damage
	}
	stored := o.Clone()
	if l.Object(o); reflect.DeepEqual(o, stored) {
		return data
	}
	converted, err := meta.Encode(o)
	if err != nil {
		return data
	}
	return converted
}
