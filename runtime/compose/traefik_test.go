package compose_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

const askForTraefik = "x-warren: {traefik: true}\n"

// routed returns the refusals of a project whose service has labels, or else its warnings, ports and Ingresses. In the labels R stands for
// the prefix of routers, S of services, M of middlewares, and an apostrophe for a backtick.
func routed(t *testing.T, top, labels string) string {
	t.Helper()
	long := strings.NewReplacer("R.", "traefik.http.routers.", "S.", "traefik.http.services.", "M.", "traefik.http.middlewares.", "'", "`")
	list, _ := json.Marshal(strings.Split(long.Replace(labels), "; "))
	text := fmt.Sprintf("name: shop\n%sservices:\n  web:\n    image: a\n    expose: [80]\n    labels: %s\n", top, list)
	return summary(compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, compose.Options{}))
}

func summary(p *compose.Project, err error) string {
	if err != nil {
		return "refused: " + err.Error()
	}
	out := fmt.Sprint("kept: ", p.Warnings)
	for _, o := range p.Objects {
		data, _ := json.Marshal(o.SpecOf())
		if s, ok := o.(*v1.Service); ok {
			data, _ = json.Marshal(s.Spec.Ports)
		}
		out += fmt.Sprintf(" %s%s", o.Key(), strings.ReplaceAll(string(data), `"`, ""))
	}
	return out
}

func TestTraefik(t *testing.T) {
	const (
		host     = "R.a.rule=Host('a.org')"
		secure   = "R.s.rule=Host('a.org'); R.s.tls.certresolver=le"
		redirect = "; R.a.middlewares=up@docker; M.up.redirectscheme.scheme=https"
		open     = "could be open to everybody"
	)
	for _, c := range []struct{ labels, verdict, want string }{
		{host, "kept", "Service/shop-web[{port:80}] Ingress/shop-web{rules:[{host:a.org,path:/,service:shop-web,port:80}]}"},
		{"R.a.rule=(Host('a.org') || Host('B.org')) && PathPrefix('/api/'); S.x.loadBalancer.server.port=81; S.x.loadbalancer.server.scheme=h2c", "kept",
			"{host:a.org,path:/api,service:shop-web,port:81,protocol:H2C},{host:b.org,path:/api,"},
		{"R.a.rule=Host('a.org'); S.x.loadbalancer.server.port=81; S.x.loadbalancer.server.scheme=https", "kept",
			"port:81,protocol:HTTPS}"},
		{"R.a.rule=Host('a.org','b.org') && Path('/x')", "kept", "{host:b.org,path:/x,pathType:Exact"},
		{secure, "kept", "port:80}],tls:[{hosts:[a.org],issuer:ACME}]}"},
		{host + "; R.a.entrypoints=websecure", "kept", "port:80}],tls:[{hosts:[a.org],issuer:Internal}]}"},
		{host + "; R.a.tls", "kept", "port:80}],tls:[{hosts:[a.org],issuer:Internal}]}"},
		{host + "; R.a.tls=false", "kept", "port:80}]}"},
		{host + "; R.a.tls=true; R.b.rule=Host('a.org') && Path('/b'); R.b.tls.certresolver=le", "kept", "tls:[{hosts:[a.org],issuer:ACME}]}"},
		{host + "; " + secure, "kept", "allowHTTP:true"},
		{"R.a.rule=Host('a.org') && PathPrefix('/login'); R.p.rule=Host('a.org')" + redirect + "; " + secure, "refused", "another router serves that by HTTP"},
		{host + "; R.p.rule=Host('a.org') && PathPrefix('/open')" + redirect + "; " + secure, "kept", "Ingress/shop-web.http{rules:[{host:a.org,path:/open"},
		{host + redirect + "; " + secure, "kept", "port:80}],tls:[{hosts:[a.org],issuer:ACME}]}"},
		{"R.a.rule=Host('b.org'); " + secure, "kept", "issuer:ACME}]} Ingress/shop-web.http{rules:[{host:b.org"},
		{host + redirect, "refused", "no router with TLS serves it"},
		{host + "; R.a.middlewares=login; M.login.basicauth.users=a:b", "refused", "write each $ as $$"},
		{host + redirect + "; M.up.ipallowlist.sourcerange=192.0.2.0/24; " + secure, "refused", "several kinds"},
		{host + "; R.a.middlewares=login@file", "refused", open},
		{host + "; R.a.MiddleWares=login", "refused", open},
		{host + "; R.a.middlewares[0]=login", "refused", open},
		{host + "; R.a.tls.options=mutual", "refused", open},
		{host + "; traefik.frontend.auth.basic=a:b", "refused", open},
		{host + "; R.a.entrypoints=lan", "refused", "with restricted access"},
		{host + "; R.a.service=api@internal", "refused", "not api@internal"},
		{"R.a.rule=Host('a.org') && ClientIP('192.0.2.1')", "refused", "ClientIP has no equivalent"},
		{"R.a.rule=Host('a.org') && !PathPrefix('/admin')", "refused", "joined by && and ||"},
		{"R.a.rule=Host('')", "refused", "empty argument"},
		{"R.a.rule=Host(", "refused", "is not a valid rule"},
		{"traefik.tcp.routers.a.rule=HostSNI('*')", "refused", "only routes HTTP"},
		{host + "; S.x.loadbalancer.sticky.cookie=true", "kept", "stickyCookie:{name:_shop-web}"},
	} {
		if got := routed(t, askForTraefik, "traefik.enable=true; "+c.labels); !strings.HasPrefix(got, c.verdict) || !strings.Contains(got, c.want) {
			t.Errorf("%s\ngives %s\nwant %s with %s", c.labels, got, c.verdict, c.want)
		}
	}
	for _, c := range []struct{ top, labels, want string }{
		{"", "traefik.enable=true; " + host, "add x-warren: {traefik: true}"},
		{askForTraefik, host, "add traefik.enable=true"},
		{askForTraefik, "traefik.enable=false; " + host, "kept"},
		{"x-warren: {trafik: true}\n", host, "refused: stdin:2: x-warren: needs the key"},
		{"x-warren: {traefik: true, accessLog: 1}\n", host, "x-warren: needs the key"},
		{"x-warren: {traefik: true, trustedProxies: a}\n", host, "x-warren: needs the key"},
	} {
		if got := routed(t, c.top, c.labels); strings.Contains(got, "Ingress/") || !strings.Contains(got, c.want) {
			t.Errorf("%s%s\ngives %s\nwant no Ingress, and %s", c.top, c.labels, got, c.want)
		}
	}
	if !new(compose.Project).KeepsPruned(meta.Key{Kind: "Volume"}) || new(compose.Project).KeepsPruned(meta.Key{Kind: "Ingress", Name: "a"}) {
		t.Error("pruning keeps routes that the files do not have")
	}
}

func TestTraefikBackends(t *testing.T) {
	const route = `traefik.enable=true, 'traefik.http.routers.a.rule=Host("a.org")'`
	const backend = "traefik.http.services.x.loadbalancer.server.port=80"
	for services, want := range map[string]string{
		"a: {image: a, ports: ['8080:3000'], labels: [" + route + "]}":                                                           "Ingress/shop-a",
		"a: {image: a, expose: [80, 443], labels: [" + route + "]}":                                                              "service:shop-a,port:80}",
		"a: {image: a, expose: [8443, 9000], labels: [" + route + "]}":                                                           "refused: stdin:3: services.a.labels: do not say which port",
		"a: {image: a, labels: [" + route + ", " + backend + "]}, b: {image: b, labels: [traefik.enable=true, " + backend + "]}": "give each its own name",
	} {
		text := askForTraefik + "name: shop\nservices: {" + services + "}"
		got := summary(compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, compose.Options{}))
		if !strings.Contains(got, want) {
			t.Errorf("%s\ngives %s\nwant %s", services, got, want)
		}
	}
}

// Whatever a rule consists of, one that asks for more than hosts and paths opens nothing.
func TestTraefikRules(t *testing.T) {
	words := strings.Fields("Host('a.org') Host('b.org') PathPrefix('/x') Path('/y') Header('a','b') && && || || ! ( ) & , '")
	random, kept := rand.New(rand.NewPCG(1, 2)), 0
	for range 300 {
		rule := words[random.IntN(5)]
		for range random.IntN(3) {
			rule += " " + words[5+random.IntN(len(words)-5)] + " " + words[random.IntN(5)]
		}
		got := routed(t, askForTraefik, "traefik.enable=true; R.a.rule="+rule)
		if strings.HasPrefix(got, "kept") {
			if kept++; strings.Contains(rule, "Header") || strings.Contains(rule, "!") || !strings.Contains(got, "Ingress/") {
				t.Errorf("%s gives %s", rule, got)
			}
		}
	}
	if kept == 0 {
		t.Error("all were refused")
	}
}
