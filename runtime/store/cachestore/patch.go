package cachestore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// patch is a JSON object, or the difference between two (RFC 7396): null removes a field, and lists are replaced as a whole.
type patch map[string]any

// patchOf returns an object as JSON, without its revision and without nulls.
func patchOf(o meta.Object) (patch, error) {
	data, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	var doc patch
	if err := decode(data, &doc); err != nil {
		return nil, err
	}
	if m, ok := doc["metadata"].(map[string]any); ok {
		delete(m, "revision")
	}
	dropNulls(doc)
	return doc, nil
}

// dropNulls removes nulls, which mean the same as a missing field and cannot be expressed in a patch.
func dropNulls(doc map[string]any) {
	for k, v := range doc {
		switch v := v.(type) {
		case nil:
			delete(doc, k)
		case map[string]any:
			dropNulls(v)
		}
	}
}

// objectOf returns a patch as an object.
func objectOf(kinds meta.Kinds, key meta.Key, doc patch) (meta.Object, error) {
	k, ok := kinds.ByName(key.Kind)
	if !ok {
		return nil, fmt.Errorf("read %s: unknown kind", key)
	}
	data, err := json.Marshal(doc)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	o := k.New()
	if err := json.Unmarshal(data, o); err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	if o.Key() != key {
		return nil, fmt.Errorf("read %s: the stored object is %s", key, o.Key())
	}
	return o, nil
}

// diff returns the patch from one document to another, or nil if they are equal.
func diff(from, to map[string]any) patch {
	var p patch
	set := func(k string, v any) {
		meta.SetEntry(&p, k, v)
	}
	for k, v := range to {
		was, had := from[k]
		if had && reflect.DeepEqual(was, v) {
			continue
		}
		a, okA := was.(map[string]any)
		b, okB := v.(map[string]any)
		if okA && okB {
			set(k, map[string]any(diff(a, b)))
		} else {
			set(k, v)
		}
	}
	for k := range from {
		if _, there := to[k]; !there {
			set(k, nil)
		}
	}
	return p
}

// merge returns a document with a patch applied. It changes neither; the result may share parts of both.
func merge(doc, p map[string]any) patch {
	out := make(patch, len(doc))
	maps.Copy(out, doc)
	for k, v := range p {
		switch v := v.(type) {
		case nil:
			delete(out, k)
		case map[string]any:
			was, _ := out[k].(map[string]any)
			out[k] = map[string]any(merge(was, v))
		default:
			out[k] = v
		}
	}
	return out
}

// mergeFinalizers returns the finalizers of an object: the node decides about those of its own controllers, and the managers about the
// rest.
func mergeFinalizers(theirs, mine []string) []string {
	own := func(name string) bool { return strings.HasPrefix(name, "agent/") }
	out := slices.DeleteFunc(slices.Clone(theirs), func(name string) bool { return own(name) && !slices.Contains(mine, name) })
	for _, name := range mine {
		if own(name) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// decode decodes JSON and keeps numbers as they are written.
func decode(data []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return d.Decode(into)
}
