package undo

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRollbackOpensNoRoute(t *testing.T) {
	type rule = v1.IngressRule
	type all = []meta.Object
	in := func(name string, rules ...rule) *v1.Ingress {
		ing := meta.New[v1.Ingress](name)
		ing.Spec.Rules = rules
		return ing
	}
	sso := func(port int) rule {
		return rule{Host: "a.test", Path: "/admin", ForwardAuth: &v1.IngressForwardAuth{Service: "sso", Port: port}}
	}
	allow := func(network string) rule { return rule{Allow: &v1.IngressAllow{Addresses: []string{network}}} }
	login := func(secret string) rule { return rule{BasicAuth: &v1.IngressBasicAuth{Secret: secret}} }
	open := func(path string) rule { return rule{Host: "a.test", Path: path} }
	wide, narrow := all{in("a", allow("10.0.0.0/8"))}, all{in("a", allow("10.0.0.0/24"))}
	guarded := all{in("a", sso(1))}
	foreign := in("foreign", rule{Host: "b.test"})
	for name, c := range map[string]struct {
		earlier, later all
		kept           string
	}{
		"added":        {all{in("a", open("/admin"))}, guarded, "ingress/a"},
		"shorter path": {all{in("b", open("/"))}, guarded, "ingress/a"},
		"longer path":  {all{in("b", open("/admin/x"))}, guarded, "ingress/a ingress/b"},
		"any host":     {all{in("b", rule{})}, guarded, "ingress/a"},
		"renamed":      {all{in("b", open("/admin"))}, guarded, "ingress/a ingress/b"},
		"new route":    {all{in("a", open("/adm"))}, guarded, ""},
		"wrong port":   {all{in("a", open("/"), sso(2))}, guarded, ""},
		"removed":      {guarded, all{in("a", open("/admin"))}, ""},
		"narrowed":     {wide, narrow, "ingress/a"},
		"mistyped":     {wide, all{in("a", allow("11.0.0.0/8"))}, "ingress/a"},
		"widened":      {narrow, wide, ""},
		"other set":    {nil, all{in("a", rule{Host: "b.test", Path: "/x", ForwardAuth: sso(1).ForwardAuth})}, "ingress/a"},
		"passwords":    {all{in("a", login("x"))}, all{in("a", login("y")), meta.New[v1.Secret]("y")}, "ingress/a secret/y"},
	} {
		later := Index(c.later)
		in := Input{Good: Index(c.earlier), Failed: later, Wanted: later, Faulty: []meta.Key{c.later[0].Key()}}
		in.Cluster = Index(all{foreign})
		got := New(in).Objects
		kept := Diff(in.Good, got)
		if strings.Join(kept, " ") != c.kept {
			t.Errorf("%s: kept = %q, want %q", name, kept, c.kept)
		}
		for key, o := range got {
			if slices.Contains(kept, Ref(key)) != sameManifest(later[key], o) {
				t.Errorf("%s: %s is from the wrong revision", name, o.Key())
			}
		}
		in.Unconfirmed = true
		if name == "narrowed" || name == "mistyped" {
			kept = nil
		}
		if got := Diff(in.Good, New(in).Objects); !slices.Equal(got, kept) {
			t.Errorf("%s, on trial: kept = %q, want %q", name, got, kept)
		}
	}
}

func TestRollbackRestoresNoRevokedPassword(t *testing.T) {
	door := meta.New[v1.Ingress]("door")
	door.Spec.Rules = []v1.IngressRule{{BasicAuth: &v1.IngressBasicAuth{Secret: "staff"}}}
	door.Spec.TLS = []v1.IngressTLS{{Secret: "certificate"}}
	in := Input{Cluster: Index([]meta.Object{door}), Faulty: []meta.Key{door.Key()}}
	in.Wanted = Index([]meta.Object{door, meta.New[v1.Secret]("staff"), meta.New[v1.Secret]("certificate")})
	if got := in.accessKeys(); !got[secretKey("staff")] || got[secretKey("certificate")] {
		t.Errorf("access = %v, want only the passwords", got)
	}
}

func TestRollbackLeavesThePageAlone(t *testing.T) {
	in := func(rule v1.IngressRule) Objects {
		ing := meta.New[v1.Ingress]("ui")
		ing.Spec.Rules = []v1.IngressRule{rule}
		return Index([]meta.Object{ing})
	}
	page := in(v1.IngressRule{Host: "a.test", UI: &v1.IngressUI{}})
	others := []Objects{{}, in(v1.IngressRule{Host: "b.test", UI: &v1.IngressUI{}}), in(v1.IngressRule{Host: "a.test", Service: "web"})}
	for _, other := range others {
		for _, c := range [][2]Objects{{page, other}, {other, page}} {
			for _, isTrial := range []bool{false, true} {
				got := New(Input{Good: c[0], Failed: c[1], Wanted: c[1], Unconfirmed: isTrial}).Objects
				if changed := Diff(c[1], got); len(changed) > 0 {
					t.Errorf("undoing %v to %v changes %q", c[1], c[0], changed)
				}
			}
		}
	}
}
