package get

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/host"
)

func TestDescriptorsEqualTheLists(t *testing.T) {
	if got, want := ListedKinds(), resource.ListedKinds(); !slices.Equal(got, want) {
		t.Error("the kinds of get all differ")
	}
	var explained []*meta.Kind
	for _, d := range descriptors {
		if resource.IsExplained(d.Name) {
			explained = append(explained, d.Kind)
		}
	}
	if !slices.Equal(explained, kindsByPrecedence()) {
		t.Error("the order of why differs")
	}
	var all []meta.Object
	for _, k := range v1.Kinds {
		empty := k.New()
		empty.SetDefaults()
		all = append(all, empty, filled(k))
	}
	// These belong together, so that related objects show.
	task, series := filled(v1.TaskKind).(*v1.Task), filled(v1.BackupSeriesKind).(*v1.BackupSeries)
	const name = "Metadata.Name"
	task.Metadata.Name, task.Spec.Service, task.Spec.Node, task.Spec.Job, task.Status.Phase = "t", name, name, "", v1.TaskPreparing
	series.Metadata.Name, series.Spec.Target, series.Spec.Volume = "s", name, name
	all = append(all, task, series)
	p := &ctl.Program{Now: func() time.Time { return time.Unix(100, 0) }, Pulls: []host.Pull{{Refs: []string{task.Spec.Image}}}}
	shown := func(facts [][2]string) [][2]string {
		return slices.DeleteFunc(facts, func(f [2]string) bool { return f[1] == "" })
	}
	for _, o := range all {
		got := commonLines(p, o)
		if facts := DescriptorOf(o.Key().Kind).facts; facts != nil {
			got = append(got, facts(describer{p, all}, o)...)
		}
		if got, want := shown(got), shown(Facts(p, o, all)); !slices.Equal(got, want) {
			t.Errorf("%s: facts = %q, want %q", o.Key(), got, want)
		}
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
