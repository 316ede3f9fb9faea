package sets

import (
	"context"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func newStore() Store {
	return Store{Store: memstore.New(), Admit: func(s store.Store) store.Store { return store.Admit(s, v1.Kinds, time.Now) }, Now: time.Now,
		OpenSecrets: func(context.Context, meta.Object) error { return nil }}
}

func requestOf(t *testing.T, set, text string) Request {
	t.Helper()
	read, err := loader.Read(t.Context(), loader.Options{FS: fstest.MapFS{"a.yaml": {Data: []byte(text)}}, Name: "shop"}, ".")
	if err != nil {
		t.Fatal(err)
	}
	return Request{Source: Source{Set: set}, Version: v1.SetVersion{Prune: true}, Objects: read.Objects(), Files: read.Listing}
}

func put(t *testing.T, s Store, o meta.Object) {
	t.Helper()
	o.SetDefaults()
	if _, err := s.Store.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
}

// runs applies a request, and gives all volumes data.
func runs(t *testing.T, s Store, r Request) {
	t.Helper()
	plan, err := manifest.Apply(t.Context(), s.Admit(s.Store), r.Objects, manifest.Options{Set: r.Set})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range plan.Steps {
		switch o := step.To.Clone().(type) {
		case *v1.Volume:
			if o.Spec.PerSlot {
				o.Metadata.Name, o.Spec = o.Metadata.Name+"-1", v1.VolumeSpec{SlotOf: o.Metadata.Name}
			}
			o.Status.Made = true
			put(t, s, o)
		case *v1.Service:
			if len(o.Spec.Mounts) == 0 {
				v := meta.New[v1.Volume]("of-image")
				v.Metadata.Annotations = map[string]string{v1.AnnotationImageVolumeOf: o.Metadata.Name, v1.AnnotationImageVolumePath: "/data"}
				v.Status.Made, o.Status.ImageVolumes = true, []string{"/data"}
				put(t, s, v)
				put(t, s, o)
			}
		}
	}
}

func TestAbandonedVolumes(t *testing.T) {
	const (
		project = "name: shop\nservices: {web: {image: 'web:1', volumes: ['./uploads:/data']}}"
		claims  = "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db, namespace: shop}\nspec: {selector: {matchLabels: {a: b}}, " +
			"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: db, volumeMounts: [{name: data, mountPath: /data}]}]}}, " +
			"volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}]}"
		own = "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: uploads}\n---\napiVersion: warren.io/v1\nkind: Service\n" +
			"metadata: {name: web, annotations: {compose.warren.io/mode: compose}}\nspec: {image: web, mounts: [{volume: uploads, path: /data}]}"
	)
	keeps := meta.New[v1.Node]("n1")
	keeps.Status.Kept = []v1.KeptData{{ID: "shop-dir-media-7"}}
	for _, c := range []struct {
		name, text string
		change     []string
		there      meta.Object
		want       string
	}{
		{"a directory", project, []string{"uploads", "media"}, nil, "export shop-dir-uploads | warrenctl volume import shop-dir-media -"},
		{"a project and a tag", project, []string{"shop", "store", ":1", ":2"}, nil, "without the data: warrenctl delete service/shop-web"},
		{"a namespace", claims, []string{"shop", "store"}, nil, "copy each slot"},
		{"a volume of the image", "name: shop\nservices: {db: {image: db}}", []string{"shop", "store"}, nil, "volume of-image behind"},
		{"nothing", project, nil, nil, ""},
		{"another program", project, []string{"shop", "store", "web:1", "db:1"}, nil, ""},
		{"another path", project, []string{"uploads:/data", "media:/media"}, nil, ""},
		{"still mounted", project, []string{"uploads:/data'", "media:/data', './uploads:/old'"}, nil, ""},
		{"imported", project, []string{"uploads", "media"}, meta.New[v1.Volume]("shop-dir-media"), ""},
		{"kept on a node", project, []string{"uploads", "media"}, keeps, ""},
		{"written by hand", own, []string{"uploads", "media"}, nil, "leaves the data in volume uploads behind"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStore()
			if runs(t, s, requestOf(t, v1.KioskSet, c.text)); c.there != nil {
				put(t, s, c.there.Clone())
			}
			_, err := s.Preview(t.Context(), requestOf(t, v1.KioskSet, strings.NewReplacer(c.change...).Replace(c.text)))
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestTakeOver(t *testing.T) {
	const project = "services: {a: {image: a, volumes: [/a]}, b: {image: b, volumes: [/b]}}"
	for set, source := range map[string]meta.Object{
		"bundle.site": meta.New[v1.Bundle]("site"), "git.site": meta.New[v1.GitSource]("site"), v1.KioskSet: meta.New[v1.Set](v1.KioskSet),
	} {
		for _, next := range []string{"bundle.next", "git.next", v1.KioskSet} {
			if next == set {
				continue
			}
			s := newStore()
			put(t, s, source.Clone())
			runs(t, s, requestOf(t, set, project))
			_, err := s.Preview(t.Context(), requestOf(t, next, project))
			advice := "warrenctl delete " + strings.ToLower(source.Key().String())
			if err == nil || !strings.Contains(err.Error(), advice) || strings.Count(err.Error(), "another set") != 1 {
				t.Errorf("from %s to %s: %v", set, next, err)
			}
			if _, err := s.Store.Commit(t.Context(), store.Op{Verb: store.Delete, Key: source.Key(), Guard: store.Any}); err != nil {
				t.Fatal(err)
			}
			if _, err := s.Preview(t.Context(), requestOf(t, next, project)); err != nil {
				t.Errorf("from %s, which is gone, to %s: %v", set, next, err)
			}
		}
	}
}
