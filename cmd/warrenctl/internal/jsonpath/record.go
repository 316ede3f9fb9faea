package jsonpath

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
)

// Of returns a Go value as a document with the names and values of its JSON form. Structs are converted only when a path leads
// into them, so that reading one field of ten thousand objects stays cheap.
func Of(v any) any { return valueOf(reflect.ValueOf(v)) }

// structValue presents a struct as a map of its fields.
type structValue struct{ v reflect.Value }

// MarshalJSON encodes the struct.
func (r structValue) MarshalJSON() ([]byte, error) { return json.Marshal(r.v.Interface()) }

// structField is the position of a field in a struct, and when JSON omits it.
type structField struct {
	path                []int
	omitEmpty, omitZero bool
}

var structFields sync.Map // map[string]structField by type

func fieldsOf(t reflect.Type) map[string]structField {
	if known, ok := structFields.Load(t); ok {
		return known.(map[string]structField)
	}
	out := map[string]structField{}
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && name != "" && name != "-" {
			out[name] = structField{f.Index, strings.Contains(options, "omitempty"), strings.Contains(options, "omitzero")}
		}
	}
	structFields.Store(t, out)
	return out
}

func (r structValue) field(name string) (any, bool) {
	at, ok := fieldsOf(r.v.Type())[name]
	if !ok {
		return nil, false
	}
	f := r.v.FieldByIndex(at.path)
	if at.omitEmpty && empty(f) || at.omitZero && zero(f) {
		return nil, false
	}
	return valueOf(f), true
}

// children returns the values of the fields, sorted by name like those of a map.
func (r structValue) children() []any {
	var out []any
	for _, name := range meta.SortedKeys(fieldsOf(r.v.Type())) {
		if v, ok := r.field(name); ok {
			out = append(out, v)
		}
	}
	return out
}

func empty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map, reflect.String, reflect.Array:
		return v.Len() == 0
	case reflect.Struct:
		return false
	}
	return v.IsZero()
}

func zero(v reflect.Value) bool {
	if v.Type().Implements(isZeroer) {
		return v.Interface().(interface{ IsZero() bool }).IsZero()
	}
	return v.IsZero()
}

// These check what types implement without copying their values.
var (
	isZeroer      = reflect.TypeFor[interface{ IsZero() bool }]()
	jsonMarshaler = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
)

func valueOf(v reflect.Value) any {
	if !v.IsValid() || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface || v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil() {
		return nil
	}
	if t := v.Type(); t.NumMethod() > 0 && t.Kind() != reflect.Interface && (t.Implements(jsonMarshaler) || t.Implements(textMarshaler)) {
		return viaJSON(v.Interface())
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return valueOf(v.Elem())
	case reflect.Struct:
		return structValue{v}
	case reflect.Slice:
		out := make([]any, v.Len())
		for i := range out {
			out[i] = valueOf(v.Index(i))
		}
		return out
	case reflect.Map:
		out := make(map[string]any, v.Len())
		for it := v.MapRange(); it.Next(); {
			out[it.Key().String()] = valueOf(it.Value())
		}
		return out
	case reflect.String:
		return v.String()
	case reflect.Bool:
		return v.Bool()
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return json.Number(strconv.FormatInt(v.Int(), 10))
	}
	return viaJSON(v.Interface())
}

// viaJSON converts a value by encoding and decoding it.
func viaJSON(v any) any {
	var out any
	data, err := json.Marshal(v)
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(data))
		dec.UseNumber() // keeps large integers exact
		err = dec.Decode(&out)
	}
	if err != nil {
		return nil // cannot happen: every field of every kind has a JSON form
	}
	return out
}
