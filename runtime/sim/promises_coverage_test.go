package sim

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// readList returns the entries of a file in testdata. Each line has names with commas between them, a colon, and a text.
func readList(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	must(t, err)
	entries := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		names, value, _ := strings.Cut(line, ": ")
		if value == "" {
			t.Errorf("testdata/%s: %q gives no reason", file, line)
		}
		for name := range strings.SplitSeq(names, ", ") {
			entries[name] = value
		}
	}
	return entries
}

// walkFields calls visit for each field below a value, by a name like Mount.readOnly. If visit returns false, the
// fields below that one are left out. What is empty is walked as its zero value.
func walkFields(v reflect.Value, visit func(name string, isSet bool) bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v = reflect.New(v.Type().Elem())
		}
		walkFields(v.Elem(), visit)
	case reflect.Slice, reflect.Map:
		walkFields(reflect.Zero(v.Type().Elem()), visit)
		if v.Type().Elem().Kind() == reflect.Struct {
			for _, item := range v.Seq2() {
				walkFields(item, visit)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			isField := f.IsExported() && name != "" && name != "-"
			if f.Anonymous && name == "" || isField && visit(v.Type().Name()+"."+name, !v.Field(i).IsZero()) {
				walkFields(v.Field(i), visit)
			}
		}
	}
}

// writtenByStories returns what a user writes for each feature, and for each cause.
func writtenByStories(t *testing.T) (all []meta.Object) {
	for _, f := range allFeatures() {
		fs, ok := features(nil).with(f.Name)
		if !ok {
			fs = features{f} // for the error
		}
		objects, err := parseManifests((&edition{name: "a", index: 1, version: 1, features: fs}).manifests())
		if !ok || err != nil {
			t.Errorf("the feature %q cannot be used: %v", f.Name, err)
		}
		all = append(all, objects...)
	}
	for _, way := range []string{byApply, byGit, byBundle} {
		p := plot{seed: 1, way: way, applications: make([]features, 3)}
		p.applications[0], _ = p.applications[0].with("by "+way, "standby")
		p.applications[1], _ = p.applications[1].with("by " + way)
		p.applications[1], _ = p.applications[1].with("source in its repository")
		s := newStory(p)
		s.begin()
		for _, c := range commonCauses {
			needsGit := slices.Contains(c.needs, "by git")
			if way == byGit && needsGit || way == byApply && !needsGit {
				s.play(scene{c, 0})
				s.awaitQuiet(0)
			}
		}
		must(t, s.verdict())
		all = append(all, s.written...)
	}
	return all
}

// TestEveryFieldIsDrawn fails for a new field of the API until TestPromises draws it, or it is listed as irrelevant.
func TestEveryFieldIsDrawn(t *testing.T) {
	irrelevant, used := readList(t, "irrelevant-fields.txt"), map[string]bool{}
	drawn := map[string]bool{}
	for _, o := range writtenByStories(t) {
		walkFields(reflect.ValueOf(o.SpecOf()), func(name string, isSet bool) bool {
			drawn[name] = drawn[name] || isSet
			return isSet
		})
	}
	isExcused := func(name string) bool {
		used[name] = true
		return irrelevant[name] != ""
	}
	missing := map[string]bool{}
	for _, kind := range v1.Kinds {
		if isExcused(kind.Name) {
			continue
		}
		walkFields(reflect.ValueOf(kind.New().SpecOf()), func(name string, _ bool) bool {
			if isExcused(name) {
				return false
			}
			if !drawn[name] {
				missing[name] = true
			}
			return drawn[name]
		})
	}
	for _, name := range meta.SortedKeys(missing) {
		t.Errorf("%s is never drawn: add it to testdata/features.yaml or to a cause, or say in testdata/irrelevant-fields.txt "+
			"why it cannot touch a promise", name)
	}
	for name := range irrelevant {
		if !used[name] {
			t.Errorf("testdata/irrelevant-fields.txt lists %s, which the API does not have", name)
		}
	}
}

// TestVerbsNameTheirCauses checks the other half of testdata/verbs.txt, whose verbs a test of warrenctl checks.
func TestVerbsNameTheirCauses(t *testing.T) {
	for verb, text := range readList(t, "verbs.txt") {
		if strings.HasPrefix(text, "irrelevant; ") {
			continue
		}
		for name := range strings.SplitSeq(text, ", ") {
			if causeNamed(name) == nil {
				t.Errorf("testdata/verbs.txt: %s has the cause %q, which does not exist", verb, name)
			}
		}
	}
}
