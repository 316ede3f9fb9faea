package v1

import "testing"

func TestMarkRules(t *testing.T) {
	admin := IngressRule{Host: "a.test", Path: "/shop/admin", Service: "web", Allow: &IngressAllow{}}
	lost := IngressRule{Host: "a.test", Path: "/shop/admin", Service: "steps:web"}
	for _, c := range []struct {
		rule IngressRule
		want string
	}{
		{admin, "steps:web"},
		{lost, "steps:web"},
		{IngressRule{Path: "/", Service: "web", Rewrite: &IngressRewrite{}}, "steps:web"},
		{IngressRule{Host: "a.test", Path: "/", Service: "web"}, "above:web"},
		{IngressRule{Host: "a.test", Path: "/Shop/", Service: "web"}, "above:web"},
		{IngressRule{Host: "a.test", Path: "/", PathType: PathExact, Service: "web"}, "web"},
		{IngressRule{Host: "a.test", Path: "/sho", Service: "web"}, "web"},
		{IngressRule{Host: "a.test", Path: "/shop/admin/logo", Service: "web"}, "web"},
		{IngressRule{Host: "a.test", Path: "/", Service: "other"}, "other"},
		{IngressRule{Host: "b.test", Path: "/", Service: "web"}, "web"},
	} {
		for _, beside := range []IngressRule{admin, lost} {
			spec := IngressSpec{Rules: []IngressRule{c.rule, beside}}
			got := MarkRules(MarkRules(spec.Rules, spec.ProtectedRules()), spec.ProtectedRules())[0]
			if got.Service != c.want {
				t.Errorf("%s is marked as %s, want %s", c.rule.Route(), got.Service, c.want)
			}
			if got.Unmarked() != c.rule || spec.Rules[0] != c.rule {
				t.Errorf("%+v is unmarked as %+v, and left as %+v", c.rule, got.Unmarked(), spec.Rules[0])
			}
		}
	}
}
