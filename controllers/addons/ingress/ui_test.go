package ingress

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The other Ingress is older, and would win any other conflict.
func TestPageHasItsHostAlone(t *testing.T) {
	other, page := meta.New[v1.Ingress]("other"), meta.New[v1.Ingress]("ui")
	page.Spec.Rules = []v1.IngressRule{{Host: "ui.test", Path: "/", UI: &v1.IngressUI{}}}
	routes := []host.Route{
		{Ingress: "other", Host: "ui.test", Path: "/"}, {Ingress: "other", Host: "ui.test", Path: "/-/app.js"},
		{Ingress: "other", Host: "*.test", Path: "/"}, {Ingress: "ui", Host: "ui.test", Path: "/"},
	}
	var got []string
	for _, r := range withoutIntruders(routes, []*v1.Ingress{other, page}, []string{"ui.test"}) {
		got = append(got, r.Ingress+" "+r.Host+r.Path)
	}
	if want := []string{"other *.test/", "ui ui.test/"}; !slices.Equal(got, want) {
		t.Errorf("routes = %q, want %q", got, want)
	}
	if v1.CompareIngresses(page, other) >= 0 {
		t.Error("the certificate of the other Ingress would be served")
	}
}

func TestClosedHostLeadsNowhere(t *testing.T) {
	routes := []host.Route{{Ingress: "other", Host: "sites.test", Path: "/-/app.js"}, {Ingress: "other", Host: "*.test", Path: "/"}}
	var got []string
	for _, r := range withoutIntruders(routes, nil, []string{"sites.test"}) {
		got = append(got, r.Ingress+" "+r.Host+r.Path)
	}
	if want := []string{"other *.test/", "(closed) sites.test/"}; !slices.Equal(got, want) {
		t.Errorf("routes = %q, want %q", got, want)
	}
}
