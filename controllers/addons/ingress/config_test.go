package ingress

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestClosedPort(t *testing.T) {
	plain, secure := meta.New[v1.Ingress]("plain"), meta.New[v1.Ingress]("secure")
	plain.Spec.Rules = []v1.IngressRule{{Host: "a.test"}}
	secure.Spec = v1.IngressSpec{Rules: []v1.IngressRule{{Host: "b.test"}}, TLS: []v1.IngressTLS{{Secret: "b"}}}
	for _, c := range []struct {
		listen host.IngressListen
		all    []*v1.Ingress
		want   string
	}{
		{host.IngressListen{HTTPPort: 80}, []*v1.Ingress{plain}, ""},
		{host.IngressListen{HTTPSPort: 443}, []*v1.Ingress{secure}, ""},
		{host.IngressListen{HTTPPort: 80}, []*v1.Ingress{plain, secure}, "ingress secure has TLS"},
		{host.IngressListen{HTTPSPort: 443}, []*v1.Ingress{secure, plain}, "ingress plain has a rule without TLS"},
	} {
		if got, _, _ := strings.Cut(missingPort(c.listen, c.all), ","); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.listen, got, c.want)
		}
	}
}

// A host with TLS is redirected also if its requests take the rules of a wildcard, or those without a host.
func TestRedirectsOfHostsWithoutRules(t *testing.T) {
	routes := []host.Route{
		{Ingress: "a", Host: "*.shop.test", Path: "/"}, {Ingress: "open", Host: "*.shop.test", Path: "/open"},
		{Ingress: "a", Host: "own.shop.test", Path: "/", RedirectHTTP: true}, {Ingress: "a", Path: "/any"},
		{Ingress: "a", Host: "*.safe.test", Path: "/", RedirectHTTP: true}, {Ingress: "open", Host: "*.open.test", Path: "/"},
	}
	for tls, want := range map[string]string{
		"a.shop.test":  "a.shop.test/ true, a.shop.test/open false",
		"other.test":   "other.test/any true",
		"*.other.test": "*.other.test/any true",
		"2001:db8::1":  "[2001:db8::1]/any true",
		// These are redirected already, or exempt.
		"own.shop.test": "", "a.safe.test": "", "a.open.test": "",
	} {
		var got []string
		for _, r := range (hostSet{tls: true}).redirects(routes, map[string]bool{"open": true}) {
			got = append(got, fmt.Sprint(r.Host, r.Path, " ", r.RedirectHTTP))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("TLS for %s adds %q, want %q", tls, got, want)
		}
	}
}

func TestProtectedRulesOfOtherNodesAreClosed(t *testing.T) {
	other := meta.New[v1.Ingress]("other")
	other.Spec.Rules = []v1.IngressRule{
		{Host: "a.test", Path: "/admin", Service: "web", BasicAuth: &v1.IngressBasicAuth{Secret: "staff"}},
		{Host: "a.test", Path: "/open", Service: "web"},
	}
	const closed, inherited = "a.test/admin web true", ", a.test/ web false"
	for served, want := range map[string]string{
		"a.test": closed, "b.test": "", "*.test": closed + inherited, "": closed + inherited,
	} {
		routes := []host.Route{{Host: served, Path: "/", Service: "web"}, {Host: served, Path: "/admin/x", Service: "web"}}
		var got []string
		for _, r := range closedRoutes(routes, []*v1.Ingress{other}, func(host.Route) bool { return false }) {
			isClosed := r.Steps != nil && r.Steps.Rule.IsProtected() && r.Backends == nil
			got = append(got, fmt.Sprint(r.Host, r.Path, " ", r.Service, " ", isClosed))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("serving %q: got %q, want %q", served, got, want)
		}
	}
}
