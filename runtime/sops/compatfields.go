package sops

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

// fields are the strings, numbers and booleans of an object by path, or the values of a Secret by key.
type fields map[string]any

// wholeObject is a field that each object has. It is not a valid key.
const wholeObject = "object as a whole"

// differingFields compares two manifests, of which one may be nil.
func differingFields(a, b meta.Object) []string {
	if a == nil || b == nil {
		return []string{wholeObject}
	}
	was, is := fieldsOf(a), fieldsOf(b)
	both := maps.Clone(was)
	maps.Copy(both, is)
	return slices.DeleteFunc(meta.SortedKeys(both), func(path string) bool { return was[path] == is[path] })
}

func fieldsOf(o meta.Object) fields {
	f := fields{wholeObject: true}
	if _, ok := o.(*v1.Secret); ok {
		for key, value := range valuesOf(o) {
			f[key] = value
		}
		return f
	}
	o = o.Clone()
	o.SetDefaults()
	for path, part := range map[string]any{"spec": o.SpecOf(), "metadata.labels": o.Meta().Labels} {
		var tree any
		data, _ := json.Marshal(part) // all kinds can be encoded
		_ = json.Unmarshal(data, &tree)
		f.add(path, tree)
	}
	return f
}

// add takes a list as one field, unless its items have names. Then their order is one.
func (f fields) add(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, item := range value {
			f.add(path+"."+key, item)
		}
	case []any:
		for i, item := range value {
			if named, _ := item.(map[string]any); named["name"] != nil {
				f.add(fmt.Sprintf("%s[%v]", path, named["name"]), item)
				value[i] = named["name"]
			}
		}
		f[path] = fmt.Sprintf("%#v", value)
	default:
		f[path] = value
	}
}

// storedFields returns the fields of an object of the site. Of a Secret, a client sees only digests.
func (d *Decrypter) storedFields(o meta.Object) (fields, error) {
	f := fieldsOf(o)
	switch s, isSecret := o.(*v1.Secret); {
	case !isSecret:
	case !d.onNode:
		for _, key := range s.Spec.Keys {
			f[key.Name] = key.Digest
		}
	case s.Spec.Content.Locked:
		return nil, encryption.ErrLocked
	default:
		values, _ := v1.ValuesOf(s) // the files may replace a damaged one
		for key, value := range values {
			f[key] = string(value)
		}
	}
	return f, nil
}

// fieldsOnceStored returns what storedFields would return after a manifest is applied. That may be nil.
func (d *Decrypter) fieldsOnceStored(ctx context.Context, site store.Store, o meta.Object) (fields, error) {
	if o == nil {
		return fields{}, nil
	}
	if _, isSecret := o.(*v1.Secret); !isSecret || d.onNode {
		return fieldsOf(o), nil
	}
	stored, err := store.Preview(ctx, site, o.Clone())
	if err != nil {
		return nil, err
	}
	return d.storedFields(stored)
}
