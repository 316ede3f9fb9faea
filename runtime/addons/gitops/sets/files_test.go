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
func TestOnlyFilesThatPruningHasSeenAreHarmless(t *testing.T) {
	set := setOf(manifest.Listing{Manifests: []string{"a.yaml"}, Skipped: []string{"b.json"}})
	skipped := []string{"b.json", "site/b.json"}
	r := Request{Files: manifest.Listing{Manifests: []string{"a.yaml"}, Others: skipped, Skipped: skipped}}
	for prune, want := range map[bool][]string{true: skipped[1:], false: skipped} {
		set.Status.Applied.Prune = prune
		if got := (Store{}).requestOptions(t.Context(), set, r).Skipped; !slices.Equal(got, want) {
			t.Errorf("after a revision with prune %t, %v keep it from pruning", prune, got)
		}
	}
}
