package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/records"
)

// checkNothingDropped refuses to replace a stored object if that loses the value of a field which the JSON that was
// sent does not mention. It is for callers of which nobody can tell whether they know that field.
func checkNothingDropped(ctx context.Context, in store.Store, stored, written meta.Object, sent []byte) error {
	if stored.Key().Kind == v1.CustomResourceKind.Name { // its fields belong to no release
		return nil
	}
	if admitted, err := store.Preview(ctx, in, written); err == nil { // with its defaults, and what admission keeps
		written = admitted
	}
	was, err := meta.Encode(stored)
	if err != nil {
		return err
	}
	is, err := meta.Encode(written)
	if err != nil {
		return err
	}
	mentioned := fieldsIn(sent)
	if stored.Key().Kind == v1.ClusterKind.Name { // a client that fills in their defaults would renumber the cluster
		delete(mentioned, "spec.taskNetwork")
		delete(mentioned, "spec.serviceNetwork")
	}
	dropped := fieldsIn(was).droppedBy(fieldsIn(is), mentioned)
	if len(dropped) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w: this write would drop %s, and its client does not name release %s or a later one\n"+
		"try: warrenctl %s; or have the program keep the fields that it does not know, and send the header %s: %[5]s",
		stored.Key(), store.ErrForbidden, strings.Join(dropped, ", "), meta.LastRelease, meta.Release, rpc.ReleaseHeader)
}

// fields are the JSON values of an object by their paths. All items of a list share one, such as spec.env[].name,
// since a caller that mentions a field in one item knows it in all.
type fields map[string][]any

// fieldsIn returns the spec of an encoded object, and the annotations that stand in for its fields.
func fieldsIn(data []byte) fields {
	var o struct {
		Metadata struct{ Annotations map[string]string }
		Spec     map[string]any
	}
	_ = json.Unmarshal(data, &o) // it has been decoded before
	all := fields{}
	for name, value := range o.Spec {
		all.add("spec."+name, value)
	}
	for name, value := range o.Metadata.Annotations {
		if records.IsSetting(name) {
			all.add("the annotation "+name, value)
		}
	}
	return all
}

func (f fields) add(path string, value any) {
	f[path] = append(f[path], value)
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			f.add(path+"."+name, member)
		}
	case []any:
		for _, item := range value {
			f.add(path+"[]", item)
		}
	}
}

// droppedBy returns the paths that are not mentioned, and lack one of their values in next.
func (f fields) droppedBy(next, mentioned fields) (dropped []string) {
	var settled []string // nothing below these needs a look
	for _, path := range slices.Sorted(maps.Keys(f)) {
		isAbove := func(p string) bool { return strings.HasPrefix(path, p+".") || strings.HasPrefix(path, p+"[") }
		isLost := func(was any) bool {
			return !slices.ContainsFunc(next[path], func(is any) bool { return reflect.DeepEqual(was, is) })
		}
		switch sent := mentioned[path]; {
		case slices.ContainsFunc(settled, isAbove):
		case len(sent) == 0 && slices.ContainsFunc(f[path], isLost):
			dropped, settled = append(dropped, path), append(settled, path)
		case len(sent) > 0 && !slices.ContainsFunc(sent, hasContent): // it is removed on purpose
			settled = append(settled, path)
		}
	}
	return dropped
}

// hasContent reports whether a value is neither null nor an empty list. An empty object may have lost its fields.
func hasContent(value any) bool {
	list, isList := value.([]any)
	return value != nil && (!isList || len(list) > 0)
}
