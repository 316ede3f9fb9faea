package customkinds

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const lens = `{"type":"object","required":["zoom"],"properties":{"zoom":{"type":"integer","default":1},` +
	`"cap":{"type":["string","null"],"default":"on"},"hood":{"type":"object","properties":{"size":{"type":"integer","default":2}}}}}`

func TestDefaults(t *testing.T) {
	for _, c := range []struct{ schema, value, want string }{
		{lens, `{}`, `{"cap":"on","zoom":1}`},
		{lens, `{"zoom":null,"cap":null,"hood":{}}`, `{"cap":null,"hood":{"size":2},"zoom":1}`},
		{`{"type":"array","items":` + lens + `}`, `[{"zoom":0}]`, `[{"cap":"on","zoom":0}]`},
		{`{"type":"object","additionalProperties":` + lens + `}`, `{"a":{}}`, `{"a":{"cap":"on","zoom":1}}`},
		{`{"default":{},` + lens[1:], `null`, `{"cap":"on","zoom":1}`},
	} {
		s, a := admit(memstore.New()), object("Camera", "a", c.value)
		commit(t, s, "", put(a), put(definition("Camera", c.schema)))
		commit(t, s, "", put(object("Camera", "a", c.value)))
		stored, err := s.Get(t.Context(), a.Key())
		if err != nil {
			t.Fatal(err)
		}
		if r := stored.(*v1.CustomResource); r.Spec != object("Camera", "a", c.want).Spec || r.Metadata.Generation != 1 {
			t.Errorf("%s: got %v in generation %d, want %s", c.value, r.Spec, r.Metadata.Generation, c.want)
		}
	}
}

func TestNewDefaultLeavesUnchangedSpecs(t *testing.T) {
	a := object("Camera", "a", `{"zoom":3}`)
	s := admit(memstore.New(definition("Camera", lens), a.Clone()))
	a.Metadata.Labels = map[string]string{"site": "north"}
	commit(t, s, "", put(a))
	if stored, err := s.Get(t.Context(), a.Key()); err != nil || stored.(*v1.CustomResource).Spec != a.Spec {
		t.Errorf("got %v, %v", stored, err)
	}
}

func TestEarlierDefaultsGetNoObjectRefused(t *testing.T) {
	const stricter = `{"type":"object","properties":{"url":{"type":"string","maxLength":3},` +
		`"zoom":{"type":"integer","minimum":2,"default":2}}}`
	for _, c := range []struct{ was, is, refusal string }{
		{`{"url":"a","zoom":1}`, `{"url":"b","zoom":1}`, ""},
		{`{"url":"a","zoom":1}`, `{"url":"a","zoom":0}`, "zoom"},
		{`{"url":"a","zoom":1}`, `{"url":"long","zoom":1}`, "url"},
		{`{"url":"long","zoom":1}`, `{"url":"long"}`, ""},
		{`{"url":"long"}`, `{"url":"long","zoom":2}`, ""},
		{`{"url":"long","zoom":1}`, `{"url":"long","zoom":3}`, "url"},
	} {
		for schema, format := range map[string]string{stricter: "%s", `{"type":"array","items":` + stricter + `}`: "[%s]"} {
			s := admit(memstore.New(definition("Camera", schema), object("Camera", "a", fmt.Sprintf(format, c.was))))
			commit(t, s, c.refusal, put(object("Camera", "a", fmt.Sprintf(format, c.is))))
		}
	}
}

func TestDefaultsHideNoDuplicate(t *testing.T) {
	const schema = `{"type":"array","uniqueItems":true,"items":{"type":"object","properties":{"port":{"type":"integer","default":80}}}}`
	for was, is := range map[string]string{`[{"port":81}]`: `[{"port":81},{"port":81}]`, `[{"port":80},{"port":81}]`: `[{"port":80},{"port":80}]`} {
		s := admit(memstore.New(definition("Camera", schema), object("Camera", "a", was)))
		commit(t, s, "spec", put(object("Camera", "a", is)))
	}
}

type unreadableDefinitions struct{ store.Store }

func (s unreadableDefinitions) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if isDefinition(key) {
		return nil, errors.New("unreadable")
	}
	return s.Store.Get(ctx, key)
}

func TestDefaultsReadTheDefinitionOnlyIfNeeded(t *testing.T) {
	a := object("Camera", "a", `{"zoom":3}`)
	s := admit(unreadableDefinitions{memstore.New(definition("Camera", lens), a.Clone())})
	a.Metadata.Labels = map[string]string{"site": "north"}
	commit(t, s, "", put(a))
	commit(t, s, "bytes as JSON", put(object("Camera", "a", `{"cap":"`+strings.Repeat("x", maxObjectSize)+`"}`)))
	commit(t, s, "unreadable", put(object("Camera", "a", `{"zoom":4}`)))
}

func TestMistakesInDefaults(t *testing.T) {
	s := admit(memstore.New())
	commit(t, s, "items.default: has no effect", put(definition("Camera", `{"type":"array","items":{"type":"string","default":"a"}}`)))
	multiplying := integer
	for range 8 {
		multiplying = `{"type":"array","default":[{}` + strings.Repeat(",{}", 99) + `],"items":{"type":"object","properties":{"y":` + multiplying + `}}}`
	}
	commit(t, s, "bytes with its defaults", put(definition("Camera", multiplying)))
}
