package boundary

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

// change writes an object as a controller would.
func change[P meta.Object](s site, kind, name string, f func(P)) {
	s.Helper()
	o := s.get(kind, name).Clone().(P)
	f(o)
	_, err := s.raw.Commit(s.Context(), store.UpdateOp(o))
	must(s.T, err)
}

func TestNamesOfOthersAreHidden(t *testing.T) {
	s := newSite(t, "shop:Service shop-web {image: a}\nshop:Volume shop-data {}\nSet shop {}")
	writers := provenance.Writers{{Service: "blog-web", Image: "blog"}, {Service: "shop-web", Image: "a"}}.String()
	checks := routing.History{{Rules: []v1.IngressRule{{Host: "blog.example.org"}}}}.String()
	change(s, "Cluster", v1.ClusterName, func(c *v1.Cluster) {
		c.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.0.2.0/24",
			Except: []string{"service/blog-web", "cronjob/blog-later", "service/shop-web", "job/shop-later", "service/central"}}}
	})
	change(s, "Volume", "shop-data", func(v *v1.Volume) {
		v.Metadata.Annotate(provenance.WrittenBy, writers)
		v.Status.Checkpoint.Service, v.Status.Restored.Jobs = "blog-web", "blog-migrate"
	})
	change(s, "Service", "shop-web", func(svc *v1.Service) {
		svc.Metadata.Annotate(routing.Annotation, checks)
		svc.Status.Dependencies = &v1.DependencyStatus{AwaitedJobs: []string{"blog-migrate"}, StoppedFor: "blog-migrate"}
	})
	change(s, "Set", "shop", func(set *v1.Set) {
		set.Metadata.Annotate("warren.io/members", `{"services":{"blog-web":"1"}}`)
		set.Status.Changed = map[string]string{"blog-web": "1", "ingress/blog": "1", "shop-web": "1"}
		set.Status.Applied.Steps = []v1.UndoStep{{Object: meta.Key{Kind: "Service", Name: "blog-web"}}}
	})
	all, _, err := s.shop.List(t.Context())
	must(t, err)
	for _, o := range all {
		data, err := meta.Encode(o)
		must(t, err)
		if strings.Contains(string(data), "blog") || strings.Contains(string(data), "central") {
			t.Errorf("the shop reads %s", data)
		}
		switch o := o.(type) {
		case *v1.Cluster:
			if got := o.Spec.ClosedRanges[0].Except; !slices.Equal(got, []string{"service/shop-web", "job/shop-later"}) {
				t.Errorf("exceptions = %q, want the shop's own", got)
			}
		case *v1.Service, *v1.Volume:
			_, err := s.shop.Commit(t.Context(), store.UpdateOp(o))
			must(t, err)
		}
	}
	if s.get("Volume", "shop-data").Meta().Annotations[provenance.WrittenBy] != writers ||
		s.get("Service", "shop-web").Meta().Annotations[routing.Annotation] != checks {
		t.Error("a write of what the shop has read has changed a record")
	}
}

func TestUndoOfABuildThatOthersRun(t *testing.T) {
	digest := "sha256:" + strings.Repeat("1", 64)
	for image, isAllowed := range map[string]bool{"shop/web:1": true, "central:latest": false} { // the latter by a former grant
		s := newSite(t, "shop:Service shop-web {image: 'shop/web:2'}\n"+
			"Revision shop-web-1 {service: shop-web, template: {image: '"+image+"@"+digest+"'}}")
		change(s, "Service", "blog-web", func(svc *v1.Service) { svc.Status.Image.Digest = digest })
		undo := "Service shop-web {image: 'shop/web:1@" + digest + "'}"
		s.refuses(s.put(s.shop, undo), "the digest is not that of an image of the project") // it has only asked for it
		change(s, "Revision", "shop-web-1", func(r *v1.Revision) { r.Status.Good = true })
		if err := s.put(s.shop, undo); (err == nil) != isAllowed {
			t.Errorf("having run it as %s: %v", image, err)
		}
	}
}
