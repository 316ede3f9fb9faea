package access

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
)

func decode(t *testing.T, text string) meta.Object {
	t.Helper()
	o, err := v1.Kinds.Decode([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

const aCamera = `{"apiVersion":"custom.warren.io/v1","kind":"Camera","metadata":{"name":"front"},
	"spec":{"url":"s3cr3t","pin":4711,"on":true,"users":[{"password":"s3cr3t"}]},
	"status":{"stream":"s3cr3t","frames":25,"conditions":[{"type":"Ready","status":"False","message":"is dark"}]}}`

func TestTechnicianSeesNoCustomValues(t *testing.T) {
	camera := decode(t, aCamera)
	tom := technicianOf(t, camera)
	one, _ := tom.Get(t.Context(), camera.Key())
	all, _, _ := tom.List(t.Context())
	raw, _, _ := tom.ListRaw(t.Context(), v1.CustomResourceKind.Name)
	texts := map[string][]byte{"raw list": raw[0].JSON}
	texts["get"], _ = meta.Encode(one)
	texts["list"], _ = meta.Encode(all[0])
	before := one.Meta().Revision
	changed, _ := tom.Store.Get(t.Context(), camera.Key())
	changed = changed.Clone()
	changed.Meta().Annotate("a", "b")
	if _, err := tom.Store.Commit(t.Context(), store.UpdateOp(changed)); err != nil {
		t.Fatal(err)
	}
	texts["watch"], _ = meta.Encode((<-tom.Watch(t.Context(), before)).Changes[0].Object)
	for path, text := range texts {
		for _, want := range []string{`"frames":25,"stream":"(hidden)"`, "is dark",
			`{"on":true,"pin":"(hidden)","url":"(hidden)","users":[{"password":"(hidden)"}]}`} {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s: got %s, want %s", path, text, want)
			}
		}
	}

	seen, _ := tom.Get(t.Context(), camera.Key())
	_, writeErr := tom.Commit(t.Context(), store.UpdateOp(seen))
	_, previewErr := tom.Preview(t.Context(), seen)
	if !errors.Is(writeErr, store.ErrForbidden) || !errors.Is(previewErr, store.ErrForbidden) {
		t.Errorf("writing the masked object: %v; its preview: %v", writeErr, previewErr)
	}
	if stored, _ := tom.Store.Get(t.Context(), camera.Key()); meta.SpecChanged(stored, decode(t, aCamera)) {
		t.Errorf("the stored object has changed: %v", stored)
	}
}

// A source that refuses a commit says why, in the words of the schema's check.
func TestTechnicianSeesNoRejectedValues(t *testing.T) {
	for _, field := range []string{`"url":{"type":"string","pattern":"^rtsp"}`, `"url":{"type":"string","format":"uri"}`,
		`"pin":{"type":"integer","maximum":9}`, `"pin":{"type":"integer","multipleOf":2}`,
		`"pin":{"type":"integer","exclusiveMaximum":9}`, `"pin":{"type":"integer","exclusiveMinimum":9999}`} {
		definition := decode(t, `{"apiVersion":"warren.io/v1","kind":"CustomResourceDefinition","metadata":{"name":"camera"},
			"spec":{"kind":"Camera","schema":{"type":"object","additionalProperties":true,"properties":{`+field+`}}}}`)
		checker := customkinds.NewChecker(func(meta.Key) meta.Object { return definition })
		problem := fmt.Sprint("shop.yaml:7: Camera/front: ", checker.Check(nil, decode(t, aCamera))[0])
		source, event := meta.New[v1.GitSource]("shop"), meta.New[v1.Event]("e")
		source.Status.Conditions, event.Status.Message = meta.Conditions{{Message: problem}}, problem
		seen := fmt.Sprint(masked(source).(*v1.GitSource).Status.Conditions[0].Message, masked(event).(*v1.Event).Status.Message,
			Caller{Role: v1.RoleTechnician}.MaskAnswer([]string{problem}))
		if quotes := meta.Pattern(`s3cr3t|4,?711`)(); !quotes.MatchString(problem) || quotes.MatchString(seen) {
			t.Errorf("%s is shown as %s", problem, seen)
		}
	}
}
