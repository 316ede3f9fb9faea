package clusterbackup

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/store"
)

// withAutomaticFields returns objects with the fields that no user sets: every status, and parts of some specs.
func withAutomaticFields() []meta.Object {
	set, task, vip := meta.New[v1.Set]("a"), meta.New[v1.Task]("a"), meta.New[v1.VIP]("a")
	set.Spec.Wanted.Whole = true
	task.Spec.Tried = &v1.TriedRun{Trial: "t", Completed: "hash"}
	fill(reflect.ValueOf(&vip.Spec))
	service, volume := meta.New[v1.Service]("a"), meta.New[v1.Volume]("a") // of a Compose file
	service.Spec.DockerLabels = map[string]string{"a": ""}
	volume.Spec.Owner, volume.Spec.Mode = "1000:1000", "0755"
	all := []meta.Object{set, task, vip, service, volume}
	for _, kind := range v1.Kinds {
		switch kind {
		case v1.CustomResourceDefinitionKind, v1.CustomResourceKind, v1.ProjectKind: // only users create them
			continue
		}
		o := kind.New()
		o.Meta().Name = "a"
		fill(reflect.ValueOf(o.StatusOf()))
		all = append(all, o)
	}
	return all
}

// fill leaves no field of a value empty.
func fill(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		fill(v.Elem())
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	}
}

func TestAutomaticFieldsAreBackedUpForBothReleases(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, o := range withAutomaticFields() {
		whole, err := json.Marshal(o)
		check(err)
		b := &backup.Backup{Objects: []store.RawObject{{Key: o.Key(), JSON: whole}}}
		b.Format = backup.Format
		b.Downgraded, err = downgrade([]meta.Object{o})
		check(err)
		var text bytes.Buffer
		check(b.Write(&text))

		kind, _ := v1.Kinds.ByName(o.Key().Kind)
		earlier := struct{ Object meta.Object }{kind.New()}
		check(json.Unmarshal(bytes.Split(text.Bytes(), []byte("\n"))[1], &earlier))
		if fields := v1.UnreadableFields(earlier.Object, "0.2.3"); len(fields) > 0 {
			t.Errorf("release 0.2.3 finds %v in %s", fields, o.Key())
		}
		last := struct{ Whole meta.Object }{kind.New()}
		check(json.Unmarshal(bytes.Split(text.Bytes(), []byte("\n"))[1], &last))
		if fields := v1.UnreadableFields(last.Whole, "0.2.4"); len(fields) > 0 {
			t.Errorf("release 0.2.4 finds %v in %s", fields, o.Key())
		}
		latest := struct{ Latest meta.Object }{kind.New()}
		check(json.Unmarshal(bytes.Split(text.Bytes(), []byte("\n"))[1], &latest))
		if fields := v1.UnreadableFields(latest.Latest, "0.2.5"); len(fields) > 0 {
			t.Errorf("release 0.2.5 finds %v in %s", fields, o.Key())
		}
		newest := struct{ Newest meta.Object }{kind.New()}
		check(json.Unmarshal(bytes.Split(text.Bytes(), []byte("\n"))[1], &newest))
		if fields := v1.UnreadableFields(newest.Newest, "0.2.6"); len(fields) > 0 {
			t.Errorf("release 0.2.6 finds %v in %s", fields, o.Key())
		}
		got, err := backup.Read(&text)
		check(err)
		if !reflect.DeepEqual(got.Objects, b.Objects) || !maps.EqualFunc(got.Downgraded, b.Downgraded, bytes.Equal) {
			t.Errorf("read %s, want %s", got.Objects[0].JSON, whole)
		}
	}
}
