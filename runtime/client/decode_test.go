package client_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store/memstore"
)

// Every field of every kind arrives over the API as the standard decoder would read it.
func TestDecodeIsThatOfTheStandard(t *testing.T) {
	for _, k := range v1.Kinds {
		o := k.New()
		complete(reflect.ValueOf(o.Meta()).Elem())
		complete(reflect.ValueOf(o.SpecOf()).Elem())
		complete(reflect.ValueOf(o.StatusOf()).Elem())
		inner := memstore.New(o)
		got, err := onUnix(t, server.Config{Store: inner}).Get(t.Context(), o.Key())
		if err != nil {
			t.Fatalf("%s: %v", k.Name, err)
		}
		o, _ = inner.Get(t.Context(), o.Key())
		text, err := meta.Encode(o)
		want := k.New()
		if err != nil || json.Unmarshal(text, want) != nil {
			t.Fatalf("%s: bad test: %v", k.Name, err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s differs: got\n%+v, want\n%+v", k.Name, got, want)
		}
	}
}

// complete sets all fields.
func complete(v reflect.Value) {
	if at, ok := v.Addr().Interface().(*time.Time); ok {
		*at = time.Date(2026, 1, 2, 3, 4, 5, 678, time.UTC)
		return
	}
	if raw, ok := v.Addr().Interface().(*v1.JSONObject); ok {
		raw.UnmarshalJSON([]byte(`{"a": ["<é>", 7]}`))
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString("a <\"é\"\n\\>")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(7)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		complete(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		complete(v.Index(0))
		complete(v.Index(1))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		complete(key)
		complete(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for i := range v.NumField() {
			complete(v.Field(i))
		}
	}
}
