package resource

import (
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// KindAliases maps kinds of Kubernetes to those of Warren.
var KindAliases = map[string]string{
	"pod": "tasks", "pods": "tasks", "po": "tasks", "container": "tasks", "containers": "tasks",
	"deployment": "services", "deployments": "services", "deploy": "services", "daemonset": "services", "daemonsets": "services", "ds": "services",
	"statefulset": "services", "statefulsets": "services", "sts": "services", "replicaset": "services", "replicasets": "services", "rs": "services",
	"pv": "volumes", "pvc": "volumes", "persistentvolumes": "volumes", "persistentvolumeclaims": "volumes",
}

// KindPlurals returns the plurals of all kinds.
func KindPlurals() []string {
	return ctl.Collect(v1.Kinds, func(k *meta.Kind) string { return k.Plural })
}

// NameOfKind returns the name of a kind, for use with ctl.Collect.
func NameOfKind(k *meta.Kind) string { return k.Name }

// KindsOf returns the kinds of keys without duplicates, in the order of the keys.
func KindsOf(keys []meta.Key) []*meta.Kind {
	var out []*meta.Kind
	for _, key := range keys {
		if k, ok := v1.Kinds.ByName(key.Kind); ok && !slices.Contains(out, k) {
			out = append(out, k)
		}
	}
	return out
}

// IsOfKind reports whether a stored key is of a built-in or declared kind.
func IsOfKind(k *meta.Kind, key meta.Key) bool {
	return key.Kind == k.Name || key.Unwrap().Kind == k.Name
}

// OfKind returns the objects of one kind.
func OfKind(k *meta.Kind, objects []meta.Object) []meta.Object {
	var out []meta.Object
	for _, o := range objects {
		if IsOfKind(k, o.Key()) {
			out = append(out, o)
		}
	}
	return out
}

// All returns the objects of one type.
func All[P meta.Object](objects []meta.Object) (out []P) {
	for _, o := range objects {
		if x, ok := o.(P); ok {
			out = append(out, x)
		}
	}
	return out
}

// Sorted is like All, in the order that the kind k of that type defines.
func Sorted[P meta.Object](k *meta.Kind, objects []meta.Object) []P {
	return All[P](printer.SortedByKind(k, OfKind(k, objects)))
}

// Find returns the object with a type and a name, or nil.
func Find[P meta.Object](objects []meta.Object, name string) P { return Named(All[P](objects), name) }

// Named returns the object with a name, or nil.
func Named[P meta.Object](all []P, name string) (found P) {
	if i := slices.IndexFunc(all, func(o P) bool { return o.Meta().Name == name }); i >= 0 {
		found = all[i]
	}
	return found
}

// WritableKinds returns the part of the store that users write, which is all that apply needs to read.
func WritableKinds(s *client.Store) store.Store {
	var names []string
	for _, k := range v1.Kinds {
		if k.UserWritable() {
			names = append(names, k.Name)
		}
	}
	return byKind{s.Only(names...)}
}

// ClusterKey is the key of the only Cluster.
var ClusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// SelectIndexed returns the objects of a kind with this index entry.
func SelectIndexed(k *meta.Kind, objects []meta.Object, want meta.IndexEntry) []meta.Object {
	var out []meta.Object
	for _, o := range OfKind(k, objects) {
		for _, e := range k.Index(o) {
			if e == want {
				out = append(out, o)
			}
		}
	}
	return out
}

// ConditionsOf returns the conditions of an object, or nil if its kind has none.
func ConditionsOf(o meta.Object) meta.Conditions {
	conditions, _ := statusField[meta.Conditions](o, "Conditions")
	return conditions
}

// IsObserved reports whether the status of an object is about its latest spec, as far as its kind records that.
func IsObserved(o meta.Object) bool {
	observed, recorded := statusField[int64](o, "ObservedGeneration")
	if IsCustom(o.Key()) { // that is up to its controller
		recorded = observed != 0
	}
	return !recorded || observed >= o.Meta().Generation
}

// statusField returns a field that has the same name in the status of every kind that has it.
func statusField[T any](o meta.Object, name string) (value T, ok bool) {
	field := reflect.ValueOf(o).Elem().FieldByName("Status").FieldByName(name)
	if !field.IsValid() {
		return value, false
	}
	return reflect.TypeAssert[T](field)
}

// ParsePath parses a path and checks it against the schemas, so that a typo is not an empty result.
func ParsePath(text string, roots []*meta.Field) (*jsonpath.Path, error) {
	p, err := jsonpath.ParsePath(text)
	if err == nil {
		err = p.Check(roots...)
	}
	return p, err
}
