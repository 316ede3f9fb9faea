package backup

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// withAutomaticFields returns objects with the fields that no user sets: every status, and some of the specs.
func withAutomaticFields() []meta.Object {
	vip := meta.New[v1.VIP]("a")
	fill(reflect.ValueOf(&vip.Spec))
	task := meta.New[v1.Task]("b")
	fill(reflect.ValueOf(&task.Spec.RunRequest))
	task.Spec.Mounts = []v1.Mount{{Volume: "a", Seed: v1.VolumeSeed{Secret: "a", Follow: true}}}
	all := []meta.Object{vip, task}
	for _, kind := range v1.Kinds {
		o := kind.New()
		if isNew := len(v1.UnreadableFields(o, meta.LastRelease)) > 0; isNew && kind.UserWrites {
			continue // refused while the last release could come back
		}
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
	for _, o := range withAutomaticFields() {
		b := &Backup{Header: Header{Format: Format}, Objects: []store.RawObject{packed(t, o, 1, 1)}}
		written := text(t, b)

		kind, _ := v1.Kinds.ByName(o.Key().Kind)
		last := struct{ Object meta.Object }{kind.New()}
		if err := json.Unmarshal([]byte(strings.Split(written, "\n")[1]), &last); err != nil {
			t.Fatal(err)
		}
		if fields := v1.UnreadableFields(last.Object, meta.LastRelease); len(fields) > 0 {
			t.Errorf("the last release finds %v in %s", fields, o.Key())
		}
		if got, err := Read(strings.NewReader(written)); err != nil || !reflect.DeepEqual(got.Objects, b.Objects) {
			t.Errorf("read %+v, %v; want %s", got, err, b.Objects[0].JSON)
		}
	}
}

func TestFullestForm(t *testing.T) {
	for _, c := range []struct{ version, line, want string }{
		{"", `{"object":1}`, "1"},
		{"", `{"object":1,"whole":2}`, "2"},
		{"", `{"object":1,"latest":2}`, "2"},
		{"", `{"object":1,"newest":2}`, "2"},
		{migrations.Version, `{"object":1,"full":2}`, "2"},
		{meta.Release, `{"object":1,"full":2}`, "1"}, // with fields of the next release
	} {
		var l line
		if err := json.Unmarshal([]byte(c.line), &l); err != nil || string(l.fullest(c.version)) != c.want {
			t.Errorf("%s of version %q: read %s, %v; want %s", c.line, c.version, l.fullest(c.version), err, c.want)
		}
	}
}

func TestDecodeMigrates(t *testing.T) {
	b, ing := example(t), meta.New[v1.Ingress]("web")
	ing.Spec.Rules = []v1.IngressRule{{Service: "above:web"}}
	b.Objects = append(b.Objects, packed(t, ing, 8, 8))
	all, err := b.Decode(v1.Kinds)
	if err != nil || all[2].(*v1.Ingress).Spec.Rules[0].Service != "web" {
		t.Errorf("decoded %+v, %v; want a rule without its mark", all, err)
	}
}
