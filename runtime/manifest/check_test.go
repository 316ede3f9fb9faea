package manifest_test

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
)

func TestRenameWithoutPruneWarns(t *testing.T) {
	writer := func(name, path string) *v1.Service {
		s := meta.New[v1.Service](name)
		s.Metadata.Labels = map[string]string{manifest.SetLabel: "shop"}
		s.Spec.Image, s.Spec.Mounts = "db:1", []v1.Mount{{Path: "/data", HostPath: path}}
		s.SetDefaults()
		return s
	}
	for _, c := range []struct {
		path        string
		prune, want bool
	}{
		{"/srv/db", false, true},
		{"/srv/db/17", false, true},
		{"/srv/", false, true},
		{"/srv/db2", false, false},
		{"/srv/db", true, false},
	} {
		o := manifest.Options{Set: "shop", Prune: c.prune, Guard: manifest.GuardNone, Check: true}
		plan, err := manifest.Compare(t.Context(), memstore.New(writer("db", "/srv/db")), []meta.Object{writer("pg", c.path)}, o)
		if err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(plan.Findings, func(f manifest.Finding) bool { return f.Reason == manifest.SecondWriter })
		if got != c.want {
			t.Errorf("%s with prune %t: warns = %t, want %t", c.path, c.prune, got, c.want)
		}
	}
}
