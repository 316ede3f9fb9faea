package access

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	descriptors "warren.io/warren/runtime/internal/kinds"
)

func TestDescriptorsEqualTheLists(t *testing.T) {
	for _, k := range append(slices.Clone(v1.Kinds), &meta.Kind{Name: "Nothing"}) {
		if got, want := roles(descriptors.Of(k.Name).Roles), RolesFor(k.Name); got != want {
			t.Errorf("%s: roles = %v, want %v", k.Name, got, want)
		}
	}
	objects := []meta.Object{nil}
	for _, k := range v1.Kinds {
		objects = append(objects, k.New(), filled(k))
	}
	manager, volume := filled(v1.NodeKind).(*v1.Node), filled(v1.VolumeKind).(*v1.Volume)
	manager.Status.Role, manager.Status.Blocked[0].Traffic = v1.RoleManager, v1.TrafficTasks
	volume.Status.Standby.Node = volume.Status.Move.To
	for _, o := range append(objects, manager, volume) {
		if got, want := descriptors.Readers(o), readersOf(o); !slices.Equal(got, want) {
			t.Errorf("%T: readers = %q, want %q", o, got, want)
		}
		if got, want := descriptors.Shared(o), sharedPart(o); !reflect.DeepEqual(got, want) {
			t.Errorf("%T: shared = %+v, want %+v", o, got, want)
		}
	}
	same := func(what string, got, want []string) {
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s = %v, want %v", what, got, want)
		}
	}
	same("sent", descriptors.Cached(descriptors.InMemory, descriptors.OnDisk, descriptors.Erased), workerKinds)

	// These lists are inside functions, so they are read from the source.
	listed := func(file, pattern string) (names []string) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`v1\.(\w+)`).FindAllSubmatch(regexp.MustCompile(pattern).Find(text), -1) {
			names = append(names, regexp.MustCompile(`Kind$`).ReplaceAllString(string(m[1]), ""))
		}
		return names
	}
	where := func(holds func(descriptors.Descriptor) bool) (names []string) {
		for _, k := range v1.Kinds {
			if holds(descriptors.Of(k.Name)) {
				names = append(names, k.Name)
			}
		}
		return names
	}
	rollback := func(ways ...descriptors.Rollback) []string {
		return where(func(d descriptors.Descriptor) bool { return slices.Contains(ways, d.Rollback) })
	}
	health := func(h descriptors.Health) []string {
		return where(func(d descriptors.Descriptor) bool { return d.Health == h })
	}
	same("erased", descriptors.Cached(descriptors.Erased), listed("../node/worker.go", `EraseDeleted:.*`))
	same("in memory", descriptors.Cached(descriptors.InMemory), listed("../node/worker.go", `MemoryOnly:.*`))
	same("lifelines", rollback(descriptors.KeepCredentials, descriptors.Kept, descriptors.NeverRestored),
		listed("../sets/rollback.go", `store.ListRaw\([^)]*`))
	same("never restored", rollback(descriptors.NeverRestored), listed("../sets/rollback.go", `kinds := \[\]string[^}]*`))
	same("no health", health(descriptors.NoHealth), listed("../why/kinds.go", `(?s)\{kind: v1.*?\n\t\}`))
	same("represented", health(descriptors.Represented), slices.Concat(listed("../why/findings.go", `if kind == .*`),
		listed("../why/findings.go", `case .*\n\t\treturn true`)))
	same("omitted", where(func(d descriptors.Descriptor) bool { return d.Backup.Omitted }),
		listed("../internal/backup/sitebackups/state.go", `b.Objects = .*`))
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
