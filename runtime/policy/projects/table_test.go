package projects

import (
	"reflect"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

func TestEveryWritableFieldIsClassified(t *testing.T) {
	table, seen := fields(), map[string]bool{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			if typ.Kind() == reflect.Map && typ.Elem().Kind() == reflect.Struct {
				t.Errorf("%s is confined, but a check does not look into the values of a map", typ)
			}
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ.Name()] {
			return
		}
		seen[typ.Name()] = true
		entry, names := table[typ.Name()], []string{""}
		for f := range typ.Fields() {
			name := jsonName(f)
			names = append(names, name)
			isTagged, isChecked := isConfined(f), entry[name] != nil
			switch {
			case f.Anonymous, isTagged && !isChecked:
				visit(f.Type)
			case isTagged == isChecked:
				t.Errorf(`%s.%s needs either the tag project:"confined", or a rule in table.go`, typ.Name(), name)
			}
		}
		for name := range entry {
			if !slices.Contains(names, name) {
				t.Errorf("the table has %s.%s, which is no field", typ.Name(), name)
			}
		}
	}
	for _, kind := range v1.Kinds {
		if kinds.Of(kind.Name).Limited == kinds.Writable {
			visit(reflect.TypeOf(kind.New().SpecOf()))
		}
	}
	for name := range table {
		if !seen[name] {
			t.Errorf("the table has the type %s, which no writable kind has", name)
		}
	}
}

func TestEveryReducedFieldIsClassified(t *testing.T) {
	for _, kind := range v1.Kinds {
		if a := kinds.Of(kind.Name).Limited; a != kinds.Reduced && a != kinds.Excerpt {
			continue
		}
		o := kind.New()
		for _, typ := range []reflect.Type{reflect.TypeOf(o.SpecOf()).Elem(), reflect.TypeOf(o.StatusOf()).Elem()} {
			entry := shown[typ.Name()]
			for f := range typ.Fields() {
				if hasWord(entry.yes, jsonName(f)) == hasWord(entry.no, jsonName(f)) {
					t.Errorf("%s.%s must be in shown once: decide whether a limited user sees it", typ.Name(), jsonName(f))
				}
			}
		}
	}
}

func TestPatterns(t *testing.T) {
	for _, tc := range []struct {
		pattern, name string
		want          bool
	}{
		{"db", "db", true}, {"db", "db2", false}, {"*", "", true}, {"a*a", "a", false}, {"a*a", "aa", true},
		{"*.example.org", "*.example.org", true}, {"*.example.org", "example.org", false},
		{"r.example/shop/*", "r.example/shop/a/b", true}, {"a*b*c", "acb", false}, {"a*b*c", "abbc", true},
	} {
		if got := matches([]string{tc.pattern}, tc.name); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
