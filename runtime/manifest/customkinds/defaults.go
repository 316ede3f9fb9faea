package customkinds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// WithDefaults implements store.Defaulter. A spec that stays as it is gets none, so that writing a status or a label
// never changes a spec.
func (g guard) WithDefaults(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	checker, out := NewStoreChecker(ctx, g.Store, ops), make([]store.Op, 0, len(ops))
	for _, op := range ops {
		if r, ok := op.Object.(*v1.CustomResource); ok && !isOversized(r) {
			old, err := g.Get(ctx, op.Key)
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				return nil, err
			}
			if old == nil || meta.SpecChanged(old, op.Object) {
				op.Object = checker.WithDefaults(r)
			}
		}
		out = append(out, op)
	}
	return out, checker.Err()
}

// isOversized reports whether Validate will refuse an object for its spec alone.
func isOversized(r *v1.CustomResource) bool {
	data, err := json.Marshal(r.Spec)
	return err != nil || len(data) > maxObjectSize
}

// WithDefaults returns a copy of a custom object with the defaults of its schema. If it lacks none, or is of another
// kind, it returns the object itself.
func (c *Checker) WithDefaults(o meta.Object) meta.Object {
	r, ok := o.(*v1.CustomResource)
	if !ok {
		return o
	}
	spec, f := r.Spec.Map(), filler{}
	if f.fill(spec, c.schemaOf(r).schema); f.added == 0 {
		return o
	}
	filled := meta.CloneOf(r)
	data, _ := json.Marshal(spec) // it was decoded from JSON
	if json.Unmarshal(data, &filled.Spec) != nil {
		return o // cannot happen: a default is nested less deeply in a spec than in its schema
	}
	return filled
}

// filler adds defaults to a value.
type filler struct {
	added int // bytes
}

// isSpent reports whether the defaults alone exceed the size of an object. Those of list items could multiply endlessly.
func (f *filler) isSpent() bool { return f.added > maxObjectSize }

// fill adds the missing fields that have a default. As in Kubernetes, it does so only in maps that exist, and treats
// null as missing unless the field may be null.
func (f *filler) fill(value any, schema *jsonschema.Schema) {
	if schema == nil || f.isSpent() {
		return
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			f.fill(item, schema.Items2020)
		}
	case map[string]any:
		for name, property := range schema.Properties {
			old, present := value[name]
			if property.Default != nil && (!present || old == nil && property.Validate(nil) != nil) {
				value[name] = f.copyOf(name, *property.Default)
			}
		}
		at := location{value: value, schema: schema}
		for name, inner := range value {
			f.fill(inner, at.child(name).schema)
		}
	}
}

// dropDefaulted removes from two versions of a value each field that has a default, if the field keeps its value or
// gets that default.
func (f *filler) dropDefaulted(was, is any, schema *jsonschema.Schema) {
	if schema == nil || isJudgedWhole(schema) {
		return
	}
	switch is := is.(type) {
	case []any:
		items, _ := was.([]any)
		for i := range min(len(items), len(is)) {
			f.dropDefaulted(items[i], is[i], schema.Items2020)
		}
	case map[string]any:
		fields, _ := was.(map[string]any)
		at := location{value: is, schema: schema}
		for name, value := range is {
			old, wasThere := fields[name]
			inner, isKept := at.child(name).schema, wasThere && reflect.DeepEqual(old, value)
			if inner != nil && inner.Default != nil && (isKept || f.isDefault(value, inner)) {
				delete(fields, name)
				delete(is, name)
			} else {
				f.dropDefaulted(old, value, inner)
			}
		}
	}
}

// isJudgedWhole reports whether a schema compares whole values, so that no field inside can be left out of the check.
func isJudgedWhole(s *jsonschema.Schema) bool {
	return s.UniqueItems || s.Enum != nil || s.Const != nil
}

// isDefault reports whether a value is what its field would get if it were left out.
func (f *filler) isDefault(value any, schema *jsonschema.Schema) bool {
	if f.isSpent() {
		return false
	}
	filled := f.copyOf("", *schema.Default)
	f.fill(filled, schema)
	return reflect.DeepEqual(value, filled)
}

// copyOf copies a default, which may get further defaults.
func (f *filler) copyOf(name string, value any) any {
	data, _ := json.Marshal(map[string]any{name: value}) // it was decoded from JSON
	f.added += len(data) - len("{}")
	var field v1.JSONObject
	_ = json.Unmarshal(data, &field)
	return field.Map()[name]
}

// checkValue returns the mistakes that a value has after it got its defaults.
func checkValue(at location) []meta.Problem {
	var f filler
	if f.fill(at.value, at.schema); f.isSpent() {
		return []meta.Problem{{Path: at.path, Reason: fmt.Sprintf("has more than %d bytes with its defaults", maxObjectSize)}}
	}
	return explain(at.schema.Validate(at.value), at)
}

// checkDefaults reports the defaults that their own schema refuses, and those that would never be used.
func checkDefaults(p *meta.Problems, schema *jsonschema.Schema, at string, isProperty bool) {
	switch {
	case schema == nil:
		return
	case schema.Default != nil && !isProperty:
		p.Add(at+".default", "has no effect here; only a field below properties can have a default")
	case schema.Default != nil:
		p.List = append(p.List, checkValue(location{at + ".default", new(filler).copyOf("", *schema.Default), schema})...)
	}
	for _, name := range meta.SortedKeys(schema.Properties) {
		checkDefaults(p, schema.Properties[name], at+".properties."+name, true)
	}
	others, _ := schema.AdditionalProperties.(*jsonschema.Schema)
	checkDefaults(p, others, at+".additionalProperties", false)
	checkDefaults(p, schema.Items2020, at+".items", false)
}
