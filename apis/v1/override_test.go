package v1

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestSetOverride(t *testing.T) {
	c := meta.New[Cluster](ClusterName)
	db, camera := meta.Key{Kind: "Secret", Name: "db"}, meta.CustomKey("Camera", "front")
	want := func(set string, keys ...meta.Key) {
		t.Helper()
		if got := OverriddenIn(c, set); !slices.Equal(got, keys) {
			t.Errorf("overridden in %s: %v, want %v", set, got, keys)
		}
	}
	SetOverride(c, KioskSet, db)
	SetOverride(c, KioskSet, camera)
	SetOverride(c, KioskSet, db)
	want(KioskSet, db, camera)

	SetOverride(c, "git.site", db)
	want(KioskSet, camera)
	want("git.site", db)

	SetOverride(c, "", db)
	SetOverride(c, "", camera)
	if len(c.Metadata.Annotations) > 0 {
		t.Errorf("annotations are left: %v", c.Metadata.Annotations)
	}
}
