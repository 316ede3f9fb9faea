package server

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOlderClientKeepsFieldAnnotations(t *testing.T) {
	given := map[string]string{v1.AnnotationPullPolicy: "Never"}
	kept := map[string]string{v1.AnnotationPullPolicy: "Never", v1.PullPolicyKey("init"): "old", v1.AnnotationKubernetes: "old"}
	for release, want := range map[string]map[string]string{"0.1": kept, "0.2": kept, "0.2.1": given, meta.Release: given} {
		for _, written := range []meta.Object{meta.New[v1.Service]("a"), meta.New[v1.Secret]("a")} {
			stored := written.Clone()
			for _, name := range append(meta.SortedKeys(kept), "note", v1.AnnotationRestoredSources) {
				stored.Meta().Annotate(name, "old")
			}
			written.Meta().Annotations = given
			st := memstore.New(stored)
			op := store.Op{Verb: store.Put, Key: written.Key(), Object: written, Guard: store.Any}
			if _, err := commitAs(t.Context(), st, release, []store.Op{op}); err != nil {
				t.Fatal(err)
			}
			o, err := st.Get(t.Context(), op.Key)
			if err != nil {
				t.Fatal(err)
			}
			if got := o.Meta().Annotations; !maps.Equal(got, want) {
				t.Errorf("client %s: annotations of %s = %v, want %v", release, op.Key, got, want)
			}
		}
	}
}

func TestLastReleaseKeepsContainerNames(t *testing.T) {
	stored, written := meta.New[v1.Service]("a"), meta.New[v1.Service]("a")
	stored.Metadata.Annotations = map[string]string{composename.AnnotationContainerName: "db", composename.AnnotationExpose: "80"}
	if keepAnnotations(stored, written, meta.Release); len(written.Metadata.Annotations) != 0 {
		t.Errorf("this release cannot remove %v", written.Metadata.Annotations)
	}
	if keepAnnotations(stored, written, "0.2.5"); !maps.Equal(written.Metadata.Annotations, stored.Metadata.Annotations) {
		t.Errorf("0.2.5 keeps %v", written.Metadata.Annotations)
	}
}

// Every release's apply keeps the annotations that begin with warren.io/. It removes all others that it does not write.
func TestNoFurtherAnnotationStandsInForAField(t *testing.T) {
	harmless := []string{
		// They are on objects that nobody applies.
		v1.AnnotationContainerImages, v1.AnnotationLastImages, "images.warren.io/pushed", "images.warren.io/pushed-at",
		"run.warren.io/session",
		// An apply is meant to remove them.
		v1.AnnotationJobResume, v1.AnnotationRestoredSources, "images.warren.io/pinned",
		// It is read from the stored manifests of bundles, never from the service.
		"images.warren.io/imported",
		// Users write this label themselves.
		"images.warren.io/site",
		// It is read from the files that are being applied, never from the store.
		"kubernetes.warren.io/hook", "kubernetes.warren.io/volume-name", "manifests.warren.io/unreadable",
		// It is a record, not a setting. Without it a hook counts as unchanged, as it does for the older client.
		"kubernetes.warren.io/hook-configs",
		// They belong to the conversion of a Kubernetes file, which an older client replaces as a whole with its own.
		"kubernetes.warren.io/network-policies", v1.AnnotationOrderedReady,
		// It matters only to the write that has it. Afterwards the stored value has its variable, which is allowed to stay.
		"manifests.warren.io/literal",
	}
	names := regexp.MustCompile(`"([a-z.]+\.warren\.io/[a-z-]+)"`)
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if !strings.Contains(string(source), ".warren.io/") {
			return err
		}
		for _, match := range names.FindAllStringSubmatch(string(source), -1) {
			if name := match[1]; !standsInForField(name, "0.1") && !slices.Contains(harmless, name) {
				t.Errorf("%s: the apply of an older client would remove %s: make it a field", path, name)
			}
		}
		return nil
	}
	for _, dir := range []string{"apis", "cmd", "controllers", "runtime"} {
		if err := filepath.WalkDir("../../"+dir, check); err != nil {
			t.Fatal(err)
		}
	}
}
