package sets

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func setOf(l manifest.Listing) *v1.Set {
	set := meta.New[v1.Set]("site")
	set.Status.Applied.Files = describe(l)
	return set
}

func TestBrokenLinkWasAManifest(t *testing.T) {
	set := setOf(manifest.Listing{Manifests: []string{"a.yaml", "base.d/b.yaml"}, Links: []string{"base.d"}})
	if checkManifests(set, manifest.Listing{Manifests: []string{"a.yaml"}, Others: []string{"base.d"}}) == nil {
		t.Error("what the link has led to would be pruned")
	}
}

// The names in a bundle begin with more directories as soon as it has a file that is passed over.
func TestMovedFilesAreUnknown(t *testing.T) {
	set := setOf(manifest.Listing{Manifests: []string{"a.yaml", "b.yaml"}})
	for manifests, want := range map[string][]string{"a.yaml": nil, "site/a.yaml": {"site/b.yaml"}} {
		skipped := []string{"site/b.yaml"}
		r := Request{Files: manifest.Listing{Manifests: []string{manifests}, Others: skipped, Skipped: skipped}}
		if got := (Store{}).requestOptions(t.Context(), set, r).Skipped; !slices.Equal(got, want) {
			t.Errorf("beside %s, %v keep it from pruning", manifests, got)
		}
	}
}
