package meta

import (
	"reflect"
	"sync"
)

// CloneOf returns a deep copy of a value made of structs, maps, slices, pointers and plain values.
func CloneOf[T any](v *T) *T {
	out := new(T)
	copyInto(reflect.ValueOf(out).Elem(), reflect.ValueOf(v).Elem())
	return out
}

// WithRevision returns a copy of an object with another UID and revision. All else is shared with the original, and must not be changed.
func WithRevision(o Object, uid, revision int64) Object {
	from := reflect.ValueOf(o).Elem()
	to := reflect.New(from.Type())
	to.Elem().Set(from)
	out := to.Interface().(Object)
	out.Meta().UID, out.Meta().Revision = uid, revision
	return out
}

func copyInto(dst, src reflect.Value) {
	dst.Set(src)
	deepen(dst, src)
}

// deepen replaces what dst, a shallow copy of src, still shares with it by copies.
func deepen(dst, src reflect.Value) {
	switch src.Kind() {
	case reflect.Struct:
		for _, i := range deepFields(src.Type()) {
			deepen(dst.Field(i), src.Field(i))
		}
	case reflect.Pointer:
		if !src.IsNil() {
			dst.Set(reflect.New(src.Type().Elem()))
			copyInto(dst.Elem(), src.Elem())
		}
	case reflect.Slice:
		copySlice(dst, src)
	case reflect.Map:
		copyMap(dst, src)
	}
}

func copySlice(dst, src reflect.Value) {
	if src.IsNil() {
		return
	}
	dst.Set(reflect.MakeSlice(src.Type(), src.Len(), src.Len()))
	if isFlat(src.Type().Elem()) {
		reflect.Copy(dst, src)
		return
	}
	for i := range src.Len() {
		copyInto(dst.Index(i), src.Index(i))
	}
}

func copyMap(dst, src reflect.Value) {
	if src.IsNil() {
		return
	}
	dst.Set(reflect.MakeMapWithSize(src.Type(), src.Len()))
	for it := src.MapRange(); it.Next(); {
		v := reflect.New(src.Type().Elem()).Elem()
		copyInto(v, it.Value())
		dst.SetMapIndex(it.Key(), v)
	}
}

// deep caches the results of deepFields: inspecting the type each time is most of the work of a copy.
var deep sync.Map // reflect.Type -> []int

// deepFields returns the fields of a struct that an assignment would share memory with.
func deepFields(t reflect.Type) []int {
	if known, ok := deep.Load(t); ok {
		return known.([]int)
	}
	var found []int
	for i := range t.NumField() {
		if !isOpaque(t) && !isFlat(t.Field(i).Type) {
			found = append(found, i)
		}
	}
	deep.Store(t, found)
	return found
}

// isFlat reports whether a type holds nothing that an assignment would share.
func isFlat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return false
	case reflect.Struct:
		return len(deepFields(t)) == 0
	}
	return true
}

// isOpaque reports whether a struct has unexported fields, like time.Time, and is treated as a plain value.
func isOpaque(t reflect.Type) bool { return t.NumField() > 0 && !t.Field(0).IsExported() }
