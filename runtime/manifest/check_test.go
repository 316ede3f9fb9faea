package manifest_test

import (
	"cmp"
	"errors"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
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
		{path: "/srv/db", image: "db:1", set: "store", prune: true, refused: true},
		{path: "/srv/db", image: "db:2", set: git, refused: true},
		{path: "/srv/db", image: "db:1", secret: "other", set: "store"},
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

func TestRenameWithoutASet(t *testing.T) {
	old, next := meta.New[v1.Service]("db"), meta.New[v1.Service]("pg")
	for _, s := range []*v1.Service{old, next} {
		s.Spec.Image, s.Spec.Mounts = "db:1", []v1.Mount{{Path: "/data", HostPath: "/srv/db"}}
		s.SetDefaults()
	}
	_, err := manifest.Compare(t.Context(), memstore.New(old), []meta.Object{next}, manifest.Options{Check: true})
	if !errors.Is(err, manifest.ErrRenamed) {
		t.Errorf("error = %v, want %v", err, manifest.ErrRenamed)
	}
}

func composeService(project, name, image string, mount v1.Mount) *v1.Service {
	s := meta.New[v1.Service](project + "-" + name)
	s.Metadata.Labels = map[string]string{manifest.SetLabel: project}
	s.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
	s.Spec.Image, s.Spec.Mounts = image, []v1.Mount{mount}
	s.SetDefaults()
	return s
}

func TestRenameOfBuiltService(t *testing.T) {
	data := v1.Mount{Path: "/data", HostPath: "/srv/db"}
	for image, want := range map[string]error{"shop-pg": manifest.ErrRenamed, "shop-db": manifest.ErrRenamed, "other": nil} {
		old, next := composeService("shop", "db", "shop-db", data), composeService("shop", "pg", image, data)
		_, err := manifest.Compare(t.Context(), memstore.New(old), []meta.Object{next}, manifest.Options{Set: "shop"})
		if !errors.Is(err, want) {
			t.Errorf("with the image %s: error = %v, want %v", image, err, want)
		}
	}
}

func TestRenamedProjectWritesHostPath(t *testing.T) {
	for name, c := range map[string]struct {
		change func(old, next *v1.Service)
		want   error
	}{
		"nothing else": {func(_, _ *v1.Service) {}, manifest.ErrRenamed},
		"built image":  {func(old, next *v1.Service) { old.Spec.Image, next.Spec.Image = "shop-db", "store-db" }, manifest.ErrRenamed},
		"another built image": {func(old, next *v1.Service) {
			old.Spec.Image, next.Spec.Image, next.Metadata.Name = "shop-db", "store-web", "store-web"
		}, nil},
		"another service": {func(_, next *v1.Service) { next.Metadata.Name = "store-web" }, nil},
		"backups of two volumes": {func(old, next *v1.Service) {
			old.Spec.Mounts = append(old.Spec.Mounts, v1.Mount{Path: "/from", Volume: "shop-data", ReadOnly: true})
			next.Spec.Mounts = append(next.Spec.Mounts, v1.Mount{Path: "/from", Volume: "store-data", ReadOnly: true})
		}, nil},
		"scaled to zero": {func(old, _ *v1.Service) { old.Spec.Replicas = new(0) }, nil},
		"reader":         {func(_, next *v1.Service) { next.Spec.Mounts[0].ReadOnly = true }, nil},
		"cache": {func(old, next *v1.Service) {
			old.Spec.Mounts[0].SameOnAllNodes, next.Spec.Mounts[0].SameOnAllNodes = true, true
		}, nil},
	} {
		data := v1.Mount{Path: "/data", HostPath: "/srv/db"}
		old, next := composeService("shop", "db", "db:1", data), composeService("store", "db", "db:1", data)
		c.change(old, next)
		_, err := manifest.Compare(t.Context(), memstore.New(old), []meta.Object{next}, manifest.Options{Set: "store"})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: error = %v, want %v", name, err, c.want)
		}
	}
}

func TestRenamedProjectLeavesVolume(t *testing.T) {
	project := func(name, database string, hasData bool) []meta.Object {
		v := meta.New[v1.Volume](name + "-data")
		v.SetDefaults()
		v.Status.Made = hasData
		s := composeService(name, "db", "db:1", v1.Mount{Path: "/data", Volume: v.Metadata.Name})
		s.Spec.Args = []string{database}
		return []meta.Object{v, s}
	}
	for database, want := range map[string]bool{"sales": true, "wiki": false} {
		cluster, next := memstore.New(project("shop", "sales", true)...), project("store", database, false)
		o := manifest.Options{Set: "store", Check: true}
		plan, err := manifest.Compare(t.Context(), cluster, next, o)
		if err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(plan.Findings, func(f manifest.Finding) bool { return f.Reason == manifest.DataAbandoned })
		if got != want {
			t.Errorf("a project for %s: warns = %t, want %t", database, got, want)
		}
		refused, err := manifest.FindAbandoned(t.Context(), cluster, next, o)
		if err != nil || len(refused) > 0 {
			t.Errorf("a source would refuse a second project: %v, %v", refused, err)
		}
	}
}

func TestProjectsDifferInSecret(t *testing.T) {
	project := func(name, token string) []meta.Object {
		secret := meta.New[v1.Secret](name + "-token")
		secret.Spec.StringData.Values = map[string]string{"token": token}
		svc := composeService(name, "sync", "sync:1", v1.Mount{Path: "/data", HostPath: "/srv/in"})
		svc.Spec.Mounts = append(svc.Spec.Mounts, v1.Mount{Path: "/run/secrets/token", Secret: name + "-token", Key: "token"})
		svc.SetDefaults()
		return []meta.Object{secret, svc}
	}
	in := store.Admit(memstore.New(), v1.Kinds, time.Now)
	first, err := manifest.Compare(t.Context(), in, project("shop", "one"), manifest.Options{Set: "shop"})
	if err == nil {
		_, err = first.Commit(t.Context(), in)
	}
	if err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]error{"one": manifest.ErrRenamed, "two": nil} {
		plan, err := manifest.Compare(t.Context(), in, project("store", token), manifest.Options{Set: "store", Check: true})
		warns := slices.ContainsFunc(plan.Findings, func(f manifest.Finding) bool { return f.Reason == manifest.SecondWriter })
		if !errors.Is(err, want) || warns != (want == nil) {
			t.Errorf("token %s: error = %v with findings %v, want %v, or else a warning", token, err, plan.Findings, want)
		}
	}
}
