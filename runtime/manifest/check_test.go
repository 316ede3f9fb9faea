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
		path, at, image, secret string
		oldSet, set             string
		prune, want, refused    bool
	}{
		{path: "/srv/db", image: "db:1", refused: true},
		{path: "/srv/db", image: "example.org:5000/db:2", refused: true},
		{path: "/srv/db", image: "fork:1", refused: true},
		{path: "/srv/db", at: "/from", image: "backup:1", want: true},
		{path: "/srv/db", at: "/var/db", image: "db:2", refused: true},
		{path: "/srv/db", image: "db:1", secret: "other", refused: true},
		{path: "/srv/db/17", image: "db:1", refused: true},
		{path: "/srv/", image: "db:1", refused: true},
		{path: "/srv/db", image: "fork:1", oldSet: git, set: git, refused: true},
		{path: "/srv/db", image: "db:2", secret: "other", oldSet: git, set: git, refused: true},
		{path: "/srv/db", image: "db:1", set: "store", prune: true, refused: true},
		{path: "/srv/db", image: "db:2", set: git, refused: true},
		{path: "/srv/db", image: "db:1", secret: "other", set: "store", refused: true},
		{path: "/srv/db", image: "backup:1", set: "store"},
		{path: "/srv/db2", image: "db:1"},
		{path: "/srv/db", image: "db:1", prune: true},
	} {
		old, next := writer("db", "/srv/db"), writer("pg", c.path)
		old.Metadata.Labels[manifest.SetLabel] = cmp.Or(c.oldSet, "shop")
		next.Spec.Image, next.Spec.Mounts[0].Path = c.image, cmp.Or(c.at, "/data")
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
	next.Spec.Env = v1.Env{{Name: "LOG", Value: "debug"}}
	_, err := manifest.Compare(t.Context(), memstore.New(old), []meta.Object{next}, manifest.Options{Check: true})
	if !errors.Is(err, manifest.ErrRenamed) {
		t.Errorf("error = %v, want %v", err, manifest.ErrRenamed)
	}
}

func composeService(project, name, image string, mounts ...v1.Mount) *v1.Service {
	s := meta.New[v1.Service](project + "-" + name)
	s.Metadata.Labels = map[string]string{manifest.SetLabel: project}
	s.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
	s.Spec.Image, s.Spec.Mounts = image, mounts
	s.SetDefaults()
	return s
}

func TestRenameOfBuiltService(t *testing.T) {
	data := v1.Mount{Path: "/data", HostPath: "/srv/db"}
	for image, want := range map[string]error{"shop-pg": manifest.ErrRenamed, "shop-db": manifest.ErrRenamed, "other": nil} {
		old, next := composeService("shop", "db", "shop-db", data), composeService("shop", "pg", image, data)
		next.Spec.Mounts[0].Path = "/var/db"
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
		"other arguments":   {func(_, next *v1.Service) { next.Spec.Args = []string{"-v"} }, manifest.ErrRenamed},
		"the service, too":  {func(_, next *v1.Service) { next.Metadata.Name = "store-pg" }, manifest.ErrRenamed},
		"another program":   {func(_, next *v1.Service) { next.Metadata.Name, next.Spec.Args = "store-dump", []string{"dump"} }, nil},
		"shared on purpose": {func(_, next *v1.Service) { next.Metadata.Annotate("io.warren.shares-data", "true") }, nil},
		"on two nodes": {func(old, next *v1.Service) {
			old.Spec.Placement.Constraints, next.Spec.Placement.Constraints = []string{"node.name == a"}, []string{"node.name == b"}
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
