package v1

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestUnsupportedFields(t *testing.T) {
	vip, user := meta.New[VIP]("web"), meta.New[User]("prometheus")
	if got := UnsupportedFields(vip, meta.LastRelease); len(got) > 0 {
		t.Errorf("unknown in an empty VIP: %v", got)
	}
	vip.Spec.Firewall, user.Spec.Role = new(VIPFirewall), RoleMetrics
	for o, want := range map[meta.Object]string{vip: "spec.firewall", user: "the role metrics"} {
		if got := UnsupportedFields(o, meta.LastRelease); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: unknown to the last release: %v, want %s", o.Key(), got, want)
		}
		for _, release := range []string{meta.Release, "1.0"} {
			if got := UnsupportedFields(o, release); len(got) > 0 {
				t.Errorf("%s: unknown to %s: %v", o.Key(), release, got)
			}
		}
	}
}

func TestReleaseOf(t *testing.T) {
	for version, want := range map[string]string{
		"": "0.1", "unknown": "0.1", "684ff0f": "0.1", "0.1.0": "0.1", "0.2+f186aae": "0.2", "v0.2.0-3-gf186aae": "0.2", "0.2.1+f186aae": "0.2.1", "0.2": "0.2", "1.10+x": "1.10", "0.2x": "0.1",
	} {
		if got := meta.ReleaseOf(version); got != want {
			t.Errorf("%q is of release %s, want %s", version, got, want)
		}
	}
}

// markedFields returns the fields that a release knows according to their comments, like EnvVar.name.
func markedFields(release string) []string {
	known := map[string]bool{}
	var visit func(reflect.Type)
	visit = func(t reflect.Type) {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return
		}
		owner, _, _ := strings.Cut(t.String(), "[")
		for i := range t.NumField() {
			f := t.Field(i)
			switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
			case f.Anonymous && name == "":
				visit(f.Type)
			case name != "" && name != "-" && meta.Supports(release, docs()[owner+"."+name]):
				known[owner+"."+name] = true
				visit(f.Type)
			}
		}
	}
	for _, k := range Kinds {
		if meta.Supports(release, docs()["v1."+k.Name]) {
			known["v1."+k.Name] = true
			visit(reflect.TypeOf(k.New()))
		}
	}
	return meta.SortedKeys(known)
}

// The server keeps a field for older clients, and the scheduler keeps a task from older nodes, only if the field says since when it exists.
func TestFieldsNameTheirRelease(t *testing.T) {
	text, err := os.ReadFile("testdata/last-release.txt")
	if err != nil {
		t.Fatal(err)
	}
	released, marked := strings.Fields(string(text)), markedFields(meta.LastRelease)
	for _, name := range marked {
		if !slices.Contains(released, name) {
			t.Errorf(`the last release has no %s: end its comment with "Since %s.", and run go generate`, name, meta.Release)
		}
	}
	for _, name := range released {
		if !slices.Contains(marked, name) {
			t.Errorf("the last release has %s, which is gone or names a later release", name)
		}
	}
	for name, doc := range docs() {
		if !meta.Supports(meta.Release, doc) {
			t.Errorf("%s names a release after %s", name, meta.Release)
		}
	}
}
