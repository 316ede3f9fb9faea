package manifest_test

import (
	"errors"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
)

func TestPruneKeepsServicesInUse(t *testing.T) {
	type objects = []meta.Object
	service := func(name string) *v1.Service {
		return composeService("shop", name, "a:1", v1.Mount{Path: "/tmp", Tmpfs: &v1.Tmpfs{}})
	}
	routeTo := func(service string) *v1.Ingress {
		i := meta.New[v1.Ingress]("front")
		i.Spec.Rules = []v1.IngressRule{{Service: service}}
		return i
	}
	pruned, stays, client := service("old"), service("web"), service("web")
	client.Spec.DependsOn = []v1.Dependency{{Service: "shop-old"}}
	address := meta.New[v1.FloatingAddress]("door")
	address.Spec.Service = "shop-old"
	locker := meta.New[v1.Task]("shop-old-1-1")
	locker.Spec.Service, locker.Spec.UpdateLock, locker.Status.Ready = "shop-old", &v1.UpdateLock{}, true

	for name, c := range map[string]struct {
		there, files objects
		want         string // in the refusal
	}{
		"a route":      {objects{routeTo("shop-old")}, objects{stays}, "ingress/front: "},
		"an address":   {objects{address}, objects{stays}, "floatingaddress/door: "},
		"a dependency": {nil, objects{client}, "no new task starts without service shop-old"},
		"a lock":       {objects{locker}, objects{stays}, "stops task shop-old-1-1"},

		"unused":                  {nil, objects{stays}, ""},
		"a route that moves":      {objects{routeTo("shop-old")}, objects{stays, routeTo("shop-web")}, ""},
		"a route that was astray": {nil, objects{stays, routeTo("elsewhere")}, ""},
	} {
		in := memstore.New(append(c.there, pruned, stays)...)
		o := manifest.Options{Set: "shop", Prune: true, Check: true}
		_, err := manifest.Compare(t.Context(), in, c.files, o)
		isRefused := errors.Is(err, manifest.ErrPruneBreaks) && strings.Contains(err.Error(), c.want)
		if isRefused != (c.want != "") || err != nil && !isRefused {
			t.Errorf("%s: error = %v, want a refusal with %q, or none for that", name, err, c.want)
		}
		o.Guard = manifest.GuardNone
		if _, err := manifest.Compare(t.Context(), in, c.files, o); err != nil {
			t.Errorf("%s, forced: %v", name, err)
		}
	}
}
