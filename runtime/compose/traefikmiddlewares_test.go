package compose_test

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func TestTraefikMiddlewares(t *testing.T) {
	const (
		defined = "traefik.enable=true; M.login.basicAuth.users=ann:$$apr1$$12345678$$0123456789012345678901; " +
			"M.lan.ipWhiteList.sourceRange=192.0.2.0/24, ::1; M.sso.forwardauth.address=http://web:90/check?a=b; " +
			"M.strip.stripprefix.prefixes=/x,/api/; M.add.addprefix.prefix=/v1; M.up.redirectscheme.scheme=https; " +
			"M.go.redirectregex.regex=/a(.*); M.go.redirectregex.replacement=/b$${1}; " +
			"M.set.headers.customrequestheaders.X-A=B; "
		root   = "R.a.rule=Host('a.org'); R.a.middlewares="
		api    = "R.b.rule=Host('a.org') && PathPrefix('/api'); R.b.middlewares="
		below  = "R.b.rule=Host('a.org') && PathPrefix('/api/'); R.b.middlewares="
		secure = "; R.s.rule=Host('a.org'); R.s.tls=true; R.s.middlewares="
		login  = "basicAuth:{secret:shop-login-htpasswd,realm:traefik}"
	)
	for _, c := range []struct{ labels, verdict, want string }{
		{root + "Login@docker", "kept", login},
		{root + "login; M.login.basicauth.removeheader=true", "kept", "requestHeaders:{remove:[Authorization]}"},
		{root + "login; M.login.basicauth.usersfile=/users", "refused", "basicauth.usersfile"},
		{root + "login; M.login.basicauth.users=bob:x", "refused", "defined twice"},
		{root + "c; M.c.chain.middlewares=login, lan@docker", "kept", "allow:{addresses:[192.0.2.0/24,::1]}," + login},
		{root + "c; M.c.chain.middlewares=c,c", "refused", "contains itself"},
		{root + "c; M.c.chain.middlewares=lan@file", "refused", "lan@file is not in the labels"},
		{root + "c; M.c.chain.middlewares=", "refused", "needs a value"},
		{root + "m; M.m.ipallowlist.sourcerange=", "refused", "needs a value"},
		{root + "m; M.m.ipallowlist.sourcerange=lan", "refused", "ipallowlist.sourcerange"},
		{root + "lan,m; M.m.ipallowlist.sourcerange=::/0", "refused", "cannot follow ipwhitelist"},
		{root + "lan; M.lan.ipwhitelist.ipstrategy.depth=1", "refused", "ipstrategy.depth"},
		{root + "m; M.m.ratelimit.average=1", "refused", "ratelimit.average"},
		{root + "m; M.m=x", "refused", "could be open"},
		{root + "sso,set", "kept", "forwardAuth:{service:shop-web,port:90,path:/check?a=b},requestHeaders:{set:{X-A:B}}"},
		{root + "set,sso", "refused", "put it first"},
		{root + "add,sso", "refused", "cannot follow addprefix"},
		{root + "m; M.m.forwardauth.address=https://web", "refused", "one service of this project"},
		{root + "m; M.m.forwardauth.address=http://other", "refused", "one service of this project"},
		{root + "go,login", "kept", "redirect:{regex:/a(.*),to:/b${1}}"},
		{root + "go,lan", "refused", "cannot follow redirectregex"},
		{root + "m; M.m.retry.attempts=2; R.a.tls.options=default", "kept", "retries by its own rules"},
		{root + "m@file; M.m@file.ipallowlist.sourcerange=::1", "kept", "allow:{addresses:[::1]}"},
		{root + "; R.b.rule=PathPrefix('/long'); R.b.middlewares=add", "refused", "Traefik gives to the router b"},
		{root + "; R.a.priority=99; " + api + "add", "refused", "Traefik gives to the router a"},
		{root + "; R.a.priority=1; " + api + "add", "kept", "addPrefix:/v1"},
		{root + "login,go", "refused", "cannot follow basicauth"},
		{api + "strip,add,login", "kept", "rewrite:{stripPrefix:/api,addPrefix:/v1}"},
		{below + "set,strip", "kept", "set:{X-A:B,X-Forwarded-Prefix:/api/}"},
		{api + "add,strip", "refused", "cannot follow addprefix"},
		{api + "m; M.m.stripprefix.prefixes=/ap", "refused", "within a segment"},
		{root + "strip", "refused", "several prefixes"},
		{root + "m; M.m.replacepath.path=/p", "kept", "rewrite:{regex:^.*$,replacement:/p}"},
		{root + "m,n; M.m.headers.framedeny=true; M.n.headers.customframeoptionsvalue=x", "kept", "Options:DENY"},
		{root + "m; M.m.headers.stsseconds=9; M.m.headers.stspreload=true", "kept", "Security:max-age=9; preload"},
		{root + "m; M.m.headers.framedeny=yes", "refused", "neither true nor false"},
		{root + "m; M.m.headers.allowedhosts=a.org", "refused", "allowedhosts"},
		{root + "; S.x.loadbalancer.sticky.cookie.sameSite=lax", "kept", "{name:_shop-web,sameSite:Lax}"},
		{root + "; S.x.loadbalancer.sticky.cookie.domain=a.org", "refused", "cookie.domain"},

		{root + "up" + secure + "login", "kept", login + "}],tls:[{hosts:[a.org],issuer:Internal}]}"},
		{root + "login,up" + secure + "login", "kept", login},
		{root + "login" + secure + "login", "kept", "allowHTTP:true"},
		{root + secure + "login", "refused", "other middlewares"},
		{root + "up,login" + secure, "refused", "without that protection"},
		{root + "login; " + api, "kept", "path:/api,service:shop-web,port:80}"},
		{root + "login; R.a.priority=99; " + api, "refused", "give b a higher priority"},
		{root + "login; " + below, "refused", "end the prefix of b without /"},
		{root + "; " + api + "login", "refused", "protects a.org/api*"},
		{root + "; R.b.rule=Host('a.org') && (Path('/b') || PathPrefix('/b/')); R.b.middlewares=login", "kept", login},
		{root + "; R.b.rule=PathPrefix('/admin/'); R.b.middlewares=lan", "refused", "protects a.org/admin/"},
	} {
		got := routed(t, askForTraefik, defined+c.labels)
		if !strings.HasPrefix(got, c.verdict) || !strings.Contains(got, c.want) {
			t.Errorf("%s\ngives %s\nwant %s with %s", c.labels, got, c.verdict, c.want)
		}
	}
}

func TestTraefikMiddlewareOfAnotherService(t *testing.T) {
	const text = askForTraefik + `name: shop
services:
  sso:
    image: a
    container_name: door
    labels: ["traefik.http.middlewares.sso.forwardauth.address=http://door:9091"]
  app:
    image: a
    expose: [80]
    labels:
      - traefik.enable=true
      - traefik.http.routers.a.rule=Host("a.org")
      - traefik.http.routers.a.middlewares=sso@docker
`
	got := summary(compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, compose.Options{}))
	for _, want := range []string{"Service/shop-sso[{port:9091}]", "forwardAuth:{service:shop-sso,port:9091,path:/}"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
	twice := text + "      - traefik.http.middlewares.SSO.forwardauth.address=http://app\n"
	got = summary(compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(twice)}}, compose.Options{}))
	if !strings.Contains(got, "defined twice") {
		t.Errorf("got %s, want a refusal", got)
	}
}

func TestTraefikLabelGivenTwice(t *testing.T) {
	const text = askForTraefik + `name: shop
services:
  app:
    image: a
    expose: [80]
    labels:
      - traefik.enable=true
      - traefik.http.middlewares.lan.ipallowlist.sourcerange=192.0.2.0/24
      - traefik.http.routers.a.rule=Host("a.org")
      - traefik.http.routers.a.middlewares=lan
    deploy:
      labels:
        - traefik.http.routers.a.middlewares=`
	for value, want := range map[string]string{"lan": "allow:", "": "given twice"} {
		files := []manifest.Text{{Name: "stdin", Data: []byte(text + value)}}
		if got := summary(compose.Load(t.Context(), files, compose.Options{})); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestTraefikRouterUsesTheWholeProject(t *testing.T) {
	const text = askForTraefik + `name: shop
secrets: {users: {environment: USERS}}
services:
  app:
    image: a
    expose: [90, 80]
    labels: [traefik.enable=true, traefik.http.services.app.loadbalancer.passhostheader=true]
  door:
    image: a
    labels:
      - traefik.enable=true
      - traefik.http.routers.a.rule=Host("a.org")
      - traefik.http.routers.a.service=app
      - traefik.http.routers.a.middlewares=login
      - traefik.http.middlewares.login.basicauth.usersfile=/run/secrets/users
`
	ann := func(digit string) string { return "ann:{SHA}" + strings.Repeat(digit, 28) + "\n" }
	o := compose.Options{Env: []string{"USERS=# staff\r\n\n" + ann("1") + ann("2")}}
	p, err := compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, o)
	if got, want := summary(p, err), "service:shop-app,port:80,basicAuth:"; !strings.Contains(got, want) {
		t.Fatalf("got %s\nwant %s", got, want)
	}
	got := ""
	for _, o := range p.Objects {
		if s, ok := o.(*v1.Secret); ok {
			key := new(v1.IngressBasicAuth).FileKey()
			got += s.Spec.StringData.Values[key] + string(s.Spec.Data.Values[key])
		}
	}
	if got != ann("2") {
		t.Errorf("the users are %q, want %q", got, ann("2"))
	}
}
