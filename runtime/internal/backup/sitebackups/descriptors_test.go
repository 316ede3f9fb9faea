package sitebackups

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/internal/kinds"
	"warren.io/warren/runtime/store"
)

func TestDescriptorsGiveTheSameFingerprint(t *testing.T) {
	b := &backup.Backup{}
	b.Revision, b.Cluster = 1, "Spec.ID"
	for _, k := range v1.Kinds {
		o := filled(k)
		o.Meta().Annotate(v1.AnnotationBackupAt, "now")
		if k == v1.ClusterKind {
			o.Meta().Name = v1.ClusterName
		}
		data, err := meta.Encode(o)
		if err != nil {
			t.Fatal(err)
		}
		b.Objects = append(b.Objects, store.RawObject{Key: o.Key(), JSON: data})
	}
	want, err := fingerprint(b)
	if err != nil {
		t.Fatal(err)
	}
	all, err := b.Decode(v1.Kinds)
	if err != nil {
		t.Fatal(err)
	}
	var essential []meta.Object
	for _, o := range all {
		if o.Meta().Revision = 0; kinds.Of(o.Key().Kind).Backup.Essence(o) {
			essential = append(essential, o)
		}
	}
	sum := sha256.New()
	if err := json.NewEncoder(sum).Encode([]any{b.Files, essential}); err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want || len(all) != len(v1.Kinds) {
		t.Errorf("fingerprint of %d objects = %s, want %s", len(all), got, want)
	}
}

// filled returns an object in which every field has a value. Each string is the path of its field.
func filled(k *meta.Kind) meta.Object {
	o := k.New()
	for _, part := range []string{"Metadata", "Spec", "Status"} {
		fill(reflect.ValueOf(o).Elem().FieldByName(part), part)
	}
	return o
}

func fill(v reflect.Value, path string) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(path)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), path)
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, path)
		fill(value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), path+"."+v.Type().Field(i).Name)
		}
	}
}
