package customkinds

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func fields(text string) (j v1.JSONObject) {
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		panic(err)
	}
	return j
}

// definition declares a kind whose only field, x, has a schema.
func definition(kind, x string) *v1.CustomResourceDefinition {
	d := meta.New[v1.CustomResourceDefinition](strings.ToLower(kind))
	d.Spec.KindName, d.Spec.Schema = kind, fields(`{"type":"object","properties":{"x":`+x+`}}`)
	return d
}

func object(kind, name, x string) *v1.CustomResource {
	r := meta.New[v1.CustomResource](meta.CustomKey(kind, name).Name)
	r.Spec.JSONObject = fields(`{"x":` + x + `}`)
	return r
}

const integer = `{"type":"integer"}`

func put(o meta.Object) store.Op {
	return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
}

func remove(o meta.Object) store.Op {
	return store.Op{Verb: store.Delete, Key: o.Key(), Guard: store.Any}
}

func admit(s store.Store) store.Store { return store.Admit(Guard(s), v1.Kinds, time.Now) }

// commit expects an error that contains want, or none for "".
func commit(t *testing.T, s store.Store, want string, ops ...store.Op) {
	t.Helper()
	_, err := s.Commit(t.Context(), ops...)
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestSchemaMistakes(t *testing.T) {
	for schema, want := range map[string]string{
		`{"$ref":"other.json"}`:                       ".$ref: is not supported",
		`{"type":"string","default":1}`:               ".default: is of type number; string is expected",
		`{"type":"string","maxLenght":1}`:             ".maxLenght: is not supported; did you mean 'maxLength'?",
		`{"type":"array","items":{"anyOf":[]}}`:       ".items.anyOf: is not supported",
		`{"type":"object","additionalProperties":{}}`: ".additionalProperties.type: is required",
		`{"type":"object","required":["a"]}`:          `.required: "a" is not among the properties`,
		`{"type":"string","required":true}`:           ".required: is of type boolean; array is expected",
		`{"type":"text"}`:                             ".type: value must be one of 'array', ",
		`"string"`:                                    ": must be a schema",
		`{"type":"string","format":"url"}`:            `.format: "url" is not supported; did you mean 'uri'?`,
		`{"type":"string","pattern":"(?=a)"}`:         ".pattern: error parsing regexp",
		`{"type":"number","multipleOf":0}`:            ".multipleOf: ",

		`{"type":"string","pattern":"a{999}b{999}c{999}"}`:                  ".pattern: repeats too much",
		`{"type":"number","enum":[1` + strings.Repeat(",1", maxEnum) + `]}`: ".enum: has 257 values",
	} {
		commit(t, admit(memstore.New()), "spec.schema.properties.x"+want, put(definition("Camera", schema)))
	}
}

func TestSpecs(t *testing.T) {
	const lenses = `{"type":"array","items":{"type":"object","required":["zoom"],"properties":{"zoom":` + integer + `}}}`
	for _, c := range []struct{ schema, value, want string }{
		{lenses, `[{"zoom":1}]`, ""},
		{lenses, `[{"zoom":1},{"zom":1}]`, "Camera/a: spec.x[1].zom: unknown field; did you mean 'zoom'?; spec.x[1].zoom: is required"},
		{`{"type":"object","additionalProperties":` + lenses + `}`, `{"a":[{"b":1}]}`, "spec.x.a[0].b: unknown field; use one of zoom"},
		{`{"type":"object","additionalProperties":true}`, `{"a":{"b":1}}`, ""},
		{`{"type":"object"}`, `{"a":1}`, "spec.x.a: unknown field"},
		{integer, `"1"`, "spec.x: is of type string; integer is expected"},
		{`{"type":"integer","maximum":9007199254740992}`, `9007199254740993`, "is 9007199254740993; it must be at most 9007199254740992"},
		{`{"type":"number","exclusiveMinimum":0}`, `0`, "spec.x: is 0; it must be more than 0"},
		{`{"type":"number","exclusiveMaximum":1.5}`, `2`, "is 2; it must be less than 1.5"},
		{`{"type":"integer","multipleOf":5}`, `7`, "is 7; it must be a multiple of 5"},
		{`{"type":"string","minLength":2}`, `"a"`, "has 1 character; it must have at least 2"},
		{`{"type":"string","maxLength":1}`, `"ab"`, "has 2 characters; it must have at most 1"},
		{`{"type":"array","minItems":1}`, `[]`, "has 0 items; it must have at least 1"},
		{`{"type":"array","maxItems":1}`, `[1,2]`, "has 2 items; it must have at most 1"},
		{`{"type":"object","minProperties":1}`, `{}`, "has 0 fields; it must have at least 1"},
		{`{"type":"object","additionalProperties":true,"maxProperties":0}`, `{"a":1}`, "has 1 field; it must have at most 0"},
		{`{"type":"string","enum":["a","b"]}`, `"c"`, "must be one of 'a', 'b'"},
		{`{"type":"string","format":"ipv4"}`, `"c"`, "is not valid ipv4"},
		{`{"type":"string"}`, `"` + strings.Repeat("a", maxObjectSize) + `"`, "at most 16384 are allowed"},
	} {
		commit(t, admit(memstore.New()), c.want, put(object("Camera", "a", c.value)), put(definition("Camera", c.schema)))
	}
}

func TestDefinitionOutlivesItsObjects(t *testing.T) {
	s, d, a := admit(memstore.New()), definition("Camera", integer), object("Camera", "a", "1")
	commit(t, s, "no CustomResourceDefinition declares Camera", put(a))
	commit(t, s, "", put(d))
	commit(t, s, "no CustomResourceDefinition declares Camera", put(a), remove(d))
	commit(t, s, "did you mean 'Camera'?", put(object("CAMERA", "a", "1")))
	commit(t, s, "the kind name cameras is taken", put(definition("Cameras", integer)))
	commit(t, s, "cannot be changed", put(definition("CAMERA", integer)))
	commit(t, s, "", put(a))
	commit(t, s, "still has objects, such as Camera/a", remove(d))
	commit(t, s, "", remove(d), remove(a))
}

func TestStricterSchemaBlocksOnlyNewSpecs(t *testing.T) {
	d, a := definition("Camera", `{"type":"string"}`), object("Camera", "a", "1")
	a.Metadata.Finalizers = []string{"cameras"}
	s := memstore.New(definition("Camera", integer), a.Clone())
	commit(t, admit(s), "", put(d))
	commit(t, admit(s), "string is expected", put(object("Camera", "a", "2")))

	a.Status.JSONObject = fields(`{"log":"` + strings.Repeat("a", maxStatusSize) + `"}`)
	commit(t, Guard(s), "status: has", put(a.Clone()))
	a.Status.JSONObject = fields(`{"model":"x1"}`)
	commit(t, Guard(s), "", put(a.Clone()))

	commit(t, admit(s), "", remove(d), remove(a))
	a.Metadata.Deleted, a.Metadata.Finalizers = time.Now(), nil
	commit(t, Guard(s), "", put(a))
}

// overtaken lets another commit happen between the checks of a commit and its write.
type overtaken struct {
	store.Store
	by store.Op
}

func (s *overtaken) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if by := s.by; by.Key.Name != "" && len(ops) > 0 {
		s.by = store.Op{}
		if _, err := admit(s.Store).Commit(ctx, by); err != nil {
			panic(err)
		}
	}
	return s.Store.Commit(ctx, ops...)
}

func TestRaces(t *testing.T) {
	d, a := definition("Camera", integer), object("Camera", "a", "1")
	commit(t, admit(&overtaken{memstore.New(d), put(a)}), "still has objects", remove(d))
	commit(t, admit(&overtaken{memstore.New(d), remove(d)}), "no CustomResourceDefinition", put(a))
	commit(t, admit(&overtaken{memstore.New(d), put(object("Camera", "b", "1"))}), "", store.CreateOp(a))
}

func TestCounts(t *testing.T) {
	var all []meta.Object
	for i := range maxDefinitions {
		all = append(all, definition(fmt.Sprint("K", i), integer))
	}
	for i := range maxObjects - 1 {
		all = append(all, object("K0", fmt.Sprint(i), "1"))
	}
	last, surplus := object("K1", "a", "1"), object("K2", "a", "1")
	s := admit(&overtaken{memstore.New(all...), put(last)})
	commit(t, s, "would have 1001 objects", put(surplus))
	commit(t, s, "", put(surplus), remove(last))
	commit(t, s, "would have 33 declared kinds", put(definition("Camera", integer)))
}
