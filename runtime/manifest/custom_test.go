package manifest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const (
	anySpec = "additionalProperties: true"
	onlyFPS = "properties: {fps: {type: integer}}"
)

func cameraKind(schema string) string {
	return "apiVersion: warren.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: camera}\n" +
		"spec: {kind: Camera, schema: {type: object, " + schema + "}}\n---\n"
}

func camera(name, spec string) string {
	return "apiVersion: custom.warren.io/v1\nkind: Camera\nmetadata: {name: " + name + "}\nspec:\n  " + spec + "\n---\n"
}

func withCustomKinds() store.Store {
	return store.Admit(customkinds.Guard(memstore.New()), v1.Kinds, time.Now)
}

// applyCustom applies a text, and expects something among the steps, the findings and the error.
func applyCustom(t *testing.T, s store.Store, o Options, text, want string) Plan {
	t.Helper()
	var plan Plan
	docs, err := Read(strings.NewReader(text), Stdin)
	if err == nil {
		o.Check, o.Documents = true, docs
		plan, err = Apply(t.Context(), s, Objects(docs), o)
	}
	got := fmt.Sprintln(err, plan.Findings)
	for _, step := range plan.Steps {
		got += fmt.Sprintln(step.Key, step.Action)
	}
	if !strings.Contains(got, want) {
		t.Fatalf("%sgot %swant %s", text, got, want)
	}
	return plan
}

func TestEveryChangeOfACustomSpecCounts(t *testing.T) {
	s := withCustomKinds()
	applyCustom(t, s, Options{}, camera("a", "{}")+cameraKind(anySpec), "Camera/a created")
	for _, spec := range []string{"x: {}", "x: []", "x: null", `x: ""`, "x: 1", `x: "1"`, "x: {z: 1}", "x.z: 1",
		"x: 9007199254740992", "x: 9007199254740993", "x: 123456789012345678901234567890", "x: 1.0", "x: 1e30", "x: a<b",
		"x: [{name: a, secret: s, port: 1}]", "x: [{name: a, secret: s, port: 2}]"} {
		plan := applyCustom(t, s, Options{}, camera("a", spec), "Camera/a configured")
		applyCustom(t, s, Options{}, camera("a", spec), "Camera/a unchanged")
		exported, err := YAML(plan.Steps[0].To)
		if err != nil || !strings.Contains(string(exported), "kind: Camera\n") {
			t.Fatalf("%v\n%s", err, exported)
		}
		applyCustom(t, s, Options{}, string(exported), "Camera/a unchanged")
	}
}

func TestCustomMistakesHaveLines(t *testing.T) {
	s := withCustomKinds()
	applyCustom(t, s, Options{}, camera("a", "fps: 1"), "stdin:2: Camera/a: kind: no CustomResourceDefinition declares Camera")
	applyCustom(t, s, Options{}, cameraKind("default: {}"), "stdin:4: CustomResourceDefinition/camera: spec.schema.default: ")
	applyCustom(t, s, Options{}, cameraKind(anySpec)+camera("old", "x: 1"), "created")
	applyCustom(t, s, Options{}, cameraKind(onlyFPS), "has to fit the new schema: camera/old (spec.x)")
	applyCustom(t, s, Options{}, camera("old", "x: 1")+camera("a", "fsp: 1"), "stdin:11: Camera/a: spec.fsp: unknown field; did you mean 'fps'?")
}

func TestNewDefaultReachesWhatNoLongerFits(t *testing.T) {
	s := withCustomKinds()
	applyCustom(t, s, Options{}, cameraKind(onlyFPS)+camera("fast", "fps: 60")+camera("slow", "fps: 1"), "created")
	applyCustom(t, s, Options{}, cameraKind("properties: {fps: {type: integer, maximum: 30}, zoom: {type: integer, default: 1}}"), "configured")
	applyCustom(t, s, Options{}, camera("fast", "fps: 60")+camera("slow", "fps: 1"), "<nil> []\nCamera/fast configured\nCamera/slow configured")
	applyCustom(t, s, Options{}, cameraKind("properties: {fps: {type: integer, maximum: 30}, zoom: {type: integer, default: 2}}"), "configured")
	applyCustom(t, s, Options{}, camera("fast", "fps: 60"), "<nil> []\nCamera/fast configured")
	applyCustom(t, s, Options{}, camera("fast", "fps: 50"), "Camera/fast: spec.fps: ")
}

func TestPruneKeepsDefinitionInUse(t *testing.T) {
	const config = "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: c}\n---\n"
	s, o := withCustomKinds(), Options{Set: "site", Prune: true, Guard: GuardNone}
	applyCustom(t, s, o, cameraKind(onlyFPS), "created")
	applyCustom(t, s, o, camera("a", "fps: 1"), "customresourcedefinition/camera: is not pruned")
	applyCustom(t, s, o, config, "Camera/a deleted\nCustomResourceDefinition/camera deleted")
}

func TestPruneLeavesWhatControllersOwn(t *testing.T) {
	s, o := withCustomKinds(), Options{Set: "site", Prune: true}
	files := cameraKind(onlyFPS) + camera("a", "fps: 1")
	applyCustom(t, s, o, files, "created")
	owner, err := s.Get(t.Context(), meta.CustomKey("Camera", "a"))
	if err != nil {
		t.Fatal(err)
	}
	owned := meta.New[v1.Config]("a")
	owned.Metadata.Owner, owned.Metadata.Labels = meta.OwnerOf(owner), owner.Meta().Labels
	if _, err := s.Commit(store.WithController(t.Context(), "recorder"), store.CreateOp(owned)); err != nil {
		t.Fatal(err)
	}
	if plan := applyCustom(t, s, o, files, "unchanged"); plan.Changes() != 0 {
		t.Errorf("the same files change something: %v", plan.Steps)
	}
}

func TestApplyCancelsDeletion(t *testing.T) {
	leaving := meta.New[v1.CustomResource]("Camera.a")
	leaving.Metadata.Deleted, leaving.Metadata.Finalizers = time.Now(), []string{"recorder"}
	s := store.Admit(customkinds.Guard(memstore.New(leaving)), v1.Kinds, time.Now)
	if _, err := Apply(t.Context(), s, []meta.Object{UserPart(leaving)}, Options{}); err == nil {
		t.Error("an object has come back without its definition")
	}
	files := cameraKind(onlyFPS) + camera("a", "fps: 1")
	applyCustom(t, s, Options{}, files, "Camera/a created")
	applyCustom(t, s, Options{}, files, "Camera/a unchanged")
	if o, err := s.Get(t.Context(), leaving.Key()); err != nil || len(o.Meta().Finalizers) != 1 {
		t.Errorf("got %v, %v; want the object with its finalizer", o, err)
	}
}

func TestBatchBeginsWithDefinitions(t *testing.T) {
	var plan Plan
	for range store.MaxUserOps {
		plan.Steps = append(plan.Steps, Step{Key: v1.CustomResourceKind.New().Key(), Action: Created})
	}
	plan.Steps = append(plan.Steps, Step{Key: v1.DefinitionKey("Camera"), Action: Created})
	if first, _ := plan.Batch(); first.Steps[0].Key != v1.DefinitionKey("Camera") {
		t.Errorf("it begins with %s", first.Steps[0].Key)
	}
}
