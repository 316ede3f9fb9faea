package meta

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

type keptItem struct {
	Name  string `json:"name"`
	Value string `json:"value,omitempty"`
	Third string `json:"third,omitempty"`
}

type keptSpec struct {
	First  string              `json:"first,omitempty"`
	Second []keptItem          `json:"second,omitempty"`
	List   []keptItem          `json:"list,omitempty"`
	Map    map[string]keptItem `json:"map,omitempty"`
	Option *keptItem           `json:"option,omitempty"`
	Inline keptItem            `json:"inline,omitzero"`
}

var keptFields = Docs{"meta.keptSpec.second": "Since 0.2.", "meta.keptItem.third": "Since 0.2.1."}.NewerFields(reflect.TypeFor[keptSpec]())

func TestKeep(t *testing.T) {
	for name, c := range map[string]struct{ release, old, written, want string }{
		"field": {"0.1", `{"first":"a","second":[{"name":"x","third":"3"}]}`, `{"first":"b"}`, `{"first":"b","second":[{"name":"x","third":"3"}]}`},

		"known field is removed":  {"0.2", `{"second":[{"name":"x","third":"3"}]}`, `{}`, `{}`},
		"inside of a newer field": {"0.2", `{"second":[{"name":"x","third":"3"}]}`, `{"second":[{"name":"x"}]}`, `{"second":[{"name":"x","third":"3"}]}`},
		"current release":         {"0.2.1", `{"list":[{"name":"x","third":"3"}]}`, `{"list":[{"name":"x"}]}`, `{"list":[{"name":"x"}]}`},
		"later release":           {"0.10", `{"list":[{"name":"x","third":"3"}]}`, `{"list":[{"name":"x"}]}`, `{"list":[{"name":"x"}]}`},
		"written after all":       {"0.2", `{"inline":{"third":"3"}}`, `{"inline":{"third":"4"}}`, `{"inline":{"third":"4"}}`},
		"struct that looks empty": {"0.2", `{"inline":{"third":"3"}}`, `{}`, `{"inline":{"third":"3"}}`},
		"pointer":                 {"0.2", `{"option":{"third":"3"}}`, `{"option":{}}`, `{"option":{"third":"3"}}`},
		"pointer is removed":      {"0.2", `{"option":{"third":"3"}}`, `{}`, `{}`},
		"pointer is added":        {"0.2", `{}`, `{"option":{}}`, `{"option":{}}`},

		"map": {"0.2", `{"map":{"a":{"third":"1"},"b":{"third":"2"}}}`, `{"map":{"b":{"value":"v"},"c":{}}}`, `{"map":{"b":{"value":"v","third":"2"},"c":{}}}`},
		"items are removed, added, moved and changed": {"0.2",
			`{"list":[{"name":"a","third":"1"},{"name":"b","third":"2"},{"name":"c","third":"3"}]}`,
			`{"list":[{"name":"d"},{"name":"c","value":"v"},{"name":"b"}]}`,
			`{"list":[{"name":"d"},{"name":"c","value":"v","third":"3"},{"name":"b","third":"2"}]}`},
		"one of two items of a name is removed": {"0.2",
			`{"list":[{"name":"a","value":"tcp","third":"1"},{"name":"a","value":"udp","third":"2"}]}`,
			`{"list":[{"name":"a","value":"udp"}]}`,
			`{"list":[{"name":"a","value":"udp","third":"2"}]}`},
		"a second item of a name is added": {"0.2",
			`{"list":[{"name":"a","value":"tcp","third":"1"}]}`,
			`{"list":[{"name":"a","value":"udp"},{"name":"a","value":"tcp"}]}`,
			`{"list":[{"name":"a","value":"udp"},{"name":"a","value":"tcp","third":"1"}]}`},
	} {
		var old, got, want keptSpec
		for to, text := range map[*keptSpec]string{&old: c.old, &got: c.written, &want: c.want} {
			if err := json.Unmarshal([]byte(text), to); err != nil {
				t.Fatal(err)
			}
		}
		keptFields.Keep(reflect.ValueOf(&old), reflect.ValueOf(&got), c.release)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestUnknownTo(t *testing.T) {
	s := reflect.ValueOf(&keptSpec{Second: []keptItem{{}, {Third: "3"}}})
	for release, want := range map[string][]string{"0.1": {"spec.second"}, "0.2": {"spec.second[1].third"}, "0.2.1": nil} {
		if got := keptFields.UnknownTo(s, "spec", release); !slices.Equal(got, want) {
			t.Errorf("unknown to %s: %v, want %v", release, got, want)
		}
		if got := keptFields.KnownTo(release); got != (want == nil) {
			t.Errorf("all known to %s: %v", release, got)
		}
	}
}

func TestEmptyListIsNoUnknownField(t *testing.T) {
	if got := keptFields.UnknownTo(reflect.ValueOf(&keptSpec{Second: []keptItem{}}), "spec", "0.1"); got != nil {
		t.Errorf("unknown: %v", got)
	}
}
