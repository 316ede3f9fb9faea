package manifest_test

import (
	"cmp"
	"errors"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
)

func TestRenameWithoutPrune(t *testing.T) {
	const git = v1.GitSetPrefix + "shop"
	writer := func(name, path string) *v1.Service {
		s := meta.New[v1.Service](name)
		s.Metadata.Labels = map[string]string{manifest.SetLabel: "shop"}
		s.Spec.Image, s.Spec.Mounts = "db:1", []v1.Mount{{Path: "/data", HostPath: path}}
		s.SetDefaults()
		return s
	}
	for _, c := range []struct {
		path, image, secret  string
		oldSet, set          string
		prune, want, refused bool
	}{
		{path: "/srv/db", image: "db:1", refused: true},
		{path: "/srv/db", image: "example.org:5000/db:2", refused: true},
		{path: "/srv/db", image: "backup:1", want: true},
		{path: "/srv/db", image: "db:1", secret: "other", want: true},
		{path: "/srv/db/17", image: "db:1", want: true},
		{path: "/srv/", image: "db:1", want: true},
		{path: "/srv/db", image: "other:1", oldSet: git, set: git, want: true},
		{path: "/srv/db", image: "db:2", secret: "other", oldSet: git, set: git, refused: true},
		{path: "/srv/db", image: "db:1", set: "store", prune: true, want: true},
		{path: "/srv/db", image: "backup:1", set: "store"},
		{path: "/srv/db2", image: "db:1"},
		{path: "/srv/db", image: "db:1", prune: true},
	} {
		old, next := writer("db", "/srv/db"), writer("pg", c.path)
		old.Metadata.Labels[manifest.SetLabel] = cmp.Or(c.oldSet, "shop")
		next.Spec.Image = c.image
		if c.secret != "" {
			next.Spec.Env = v1.Env{{Name: "URL", Secret: c.secret, Key: "url"}}
		}
		o := manifest.Options{Set: cmp.Or(c.set, "shop"), Prune: c.prune, Guard: manifest.GuardNone, Check: true}
		plan, err := manifest.Compare(t.Context(), memstore.New(old), []meta.Object{next}, o)
		if errors.Is(err, manifest.ErrRenamed) != c.refused || err != nil && !c.refused {
			t.Fatalf("%+v: %v", c, err)
		}
		got := slices.ContainsFunc(plan.Findings, func(f manifest.Finding) bool { return f.Reason == manifest.SecondWriter })
		if got != c.want {
			t.Errorf("%s with prune %t: warns = %t, want %t", c.path, c.prune, got, c.want)
		}
	}
}
