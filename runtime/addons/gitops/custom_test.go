package gitops

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

const cameraKind = "apiVersion: warren.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: camera}\n" +
	"spec: {kind: Camera, schema: {type: object, properties: {fps: {type: integer}}}}\n---\n"

func camera(name, spec string) string {
	return "apiVersion: custom.warren.io/v1\nkind: Camera\nmetadata: {name: " + name + "}\nspec: {" + spec + "}\n---\n"
}

func (w *world) applyByHand(text string) {
	w.t.Helper()
	docs, err := manifest.Read(strings.NewReader(text), manifest.Stdin)
	if err == nil {
		_, err = manifest.Apply(w.t.Context(), w.people, manifest.Objects(docs), manifest.Options{})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func TestCustomKindFromRepository(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	others := secretManifest("a", "a: b") + "---\n" + secretManifest("b", "a: b")
	push := func(text string) {
		commit := w.repo.Commit(map[string]string{"site.yaml": text + others})
		w.sync()
		w.await("the commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == commit })
	}
	w.repo.Commit(map[string]string{"site.yaml": camera("front", "fsp: 1") + cameraKind})
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.await("it names the mistake", func(s *v1.GitSource) bool {
		return strings.Contains(applies(s).Message, "site.yaml:4: Camera/front: spec.fsp: unknown field")
	})

	push(camera("front", "fps: 1") + cameraKind)
	push("")
	if w.has("CustomResource", "Camera.front") || w.has("CustomResourceDefinition", "camera") {
		t.Fatal("the kind was not pruned with its object")
	}

	push(cameraKind)
	w.applyByHand(camera("back", "fps: 1"))
	push("")
	if !w.has("CustomResource", "Camera.back") || !w.has("CustomResourceDefinition", "camera") {
		t.Fatal("the kind was pruned although it has an object")
	}
}

func TestRollbackOfCustomKind(t *testing.T) {
	t.Parallel()
	w := afterRollback(t, func(*world) map[string]string {
		return map[string]string{"more.yaml": strings.ReplaceAll(cameraKind+camera("back", "fps: 1"), "fps", "rate")}
	}, map[string]string{"more.yaml": cameraKind + camera("front", "fps: 1")})
	if !w.has("CustomResource", "Camera.front") || w.has("CustomResource", "Camera.back") {
		t.Fatal("want only the earlier camera")
	}
}

func TestRollbackDespiteFinalizer(t *testing.T) {
	t.Parallel()
	w := afterRollback(t, func(w *world) map[string]string {
		front, err := w.store.Get(t.Context(), meta.CustomKey("Camera", "front"))
		if err == nil {
			front = front.Clone()
			front.Meta().Finalizers = []string{"web"}
			_, err = w.store.Commit(t.Context(), store.UpdateOp(front))
		}
		if err != nil {
			t.Fatal(err)
		}
		return map[string]string{"more.yaml": secretManifest("a", "a: b")}
	}, map[string]string{"more.yaml": cameraKind + camera("front", "fps: 1")})
	if w.image() != "web:1" || !w.has("CustomResourceDefinition", "camera") {
		t.Errorf("want the earlier image and the definition; the image is %s", w.image())
	}
	if front, err := w.store.Get(t.Context(), meta.CustomKey("Camera", "front")); err != nil || !front.Meta().Deleted.IsZero() {
		t.Errorf("the camera has not come back: %v, %v", front, err)
	}
}

func TestRollbackDespiteChangedSchema(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.applyByHand(cameraKind)
	w.failSecondCommit(func(w *world) map[string]string {
		w.applyByHand(strings.ReplaceAll(cameraKind, "fps", "rate"))
		return map[string]string{"more.yaml": camera("front", "rate: 1")}
	}, map[string]string{"more.yaml": camera("front", "fps: 1")})
	if w.image() != "web:1" {
		t.Errorf("the image is %s", w.image())
	}
}
