package trials

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestCustomObjectOnTrial(t *testing.T) {
	const text = `{apiVersion: warren.io/v1, kind: CustomResourceDefinition, metadata: {name: camera},
  spec: {kind: Camera, schema: {type: object, additionalProperties: true}}}
---
{apiVersion: custom.warren.io/v1, kind: Camera, metadata: {name: front}, spec: {id: %s}}`
	people := store.Admit(customkinds.Guard(memstore.New()), v1.Kinds, time.Now)
	apply := func(id string, confirm time.Duration) {
		docs, err := manifest.Read(strings.NewReader(fmt.Sprintf(text, id)), "-")
		if err != nil {
			t.Fatal(err)
		}
		plan, err := manifest.Apply(t.Context(), people, manifest.Objects(docs), manifest.Options{Confirm: confirm})
		if err == nil && confirm > 0 {
			_, err = RollBack(t.Context(), people, plan.Trial)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	front := meta.CustomKey("Camera", "front")

	apply("1", time.Hour)
	if _, err := people.Get(t.Context(), front); err == nil {
		t.Error("the new object has stayed")
	}
	if _, err := people.Get(t.Context(), v1.DefinitionKey("Camera")); err != nil {
		t.Error(err)
	}

	apply("9007199254740993", 0)
	apply("2", time.Hour)
	o, err := people.Get(t.Context(), front)
	if err != nil || fmt.Sprint(o.(*v1.CustomResource).Spec.Map()) != "map[id:9007199254740993]" {
		t.Fatalf("got %v, %v", o, err)
	}

	o = o.Clone()
	o.Meta().Finalizers, o.Meta().Labels = []string{"recorder"}, map[string]string{manifest.SetLabel: "site"}
	if _, err := people.Commit(store.WithController(t.Context(), "recorder"), store.UpdateOp(o)); err != nil {
		t.Fatal(err)
	}
	other := []meta.Object{meta.New[v1.CustomResource]("Camera.back")}
	plan, err := manifest.Apply(t.Context(), people, other, manifest.Options{Set: "site", Prune: true, Guard: manifest.GuardShrink, Confirm: time.Hour})
	if err != nil || plan.Changes() != 2 {
		t.Fatal(plan.Steps, err)
	}
	if _, err := RollBack(t.Context(), people, plan.Trial); err != nil {
		t.Fatal(err)
	}
	if o, err := people.Get(t.Context(), front); err != nil || customkinds.IsTerminating(o) {
		t.Errorf("a pruned object with a finalizer has not come back: %v, %v", o, err)
	}
}
