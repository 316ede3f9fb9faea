package kubernetes_test

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
)

// nginxIngress returns an Ingress in whose annotations N/ stands for the prefix of ingress-nginx.
func nginxIngress(annotations, path string) string {
	return ingress("prod", strings.ReplaceAll(annotations, "N/", "nginx.ingress.kubernetes.io/"),
		rules(path, "web", "number: 80"))
}

func TestIngressNginx(t *testing.T) {
	const (
		basic = "N/auth-type: basic, N/auth-secret: users,"
		sso   = "N/auth-url: 'http://sso.auth.svc.cluster.local:4180/check',"
		api   = "path: '/api(/|$)(.*)',"
	)
	with := nginxIngress
	open := strings.Replace(with("", ""), "door", "open", 1)
	pattern := with(basic+"N/rewrite-target: /$2", api)
	below := func(annotations, path string) string {
		return strings.Replace(with(annotations, "pathType: Prefix, path: "+path+","), "door", "below", 1)
	}
	check(t, []conversion{
		{pattern + below("", "/api/v1"), "refused", "longer pattern"},
		{below("", "/api/v1") + pattern, "refused", "longer pattern"},
		{pattern + below(basic, "/api/v1"), "refused", "longer pattern"},
		{with("N/rewrite-target: /", "path: /a, pathType: Exact,"), "refused", "takes Exact for a prefix"},
		{with("N/temporal-redirect: 'https://b', N/temporal-redirect-code: '308'", ""), "kept", "status:302"},
		{with("N/permanent-redirect: 'https://b', N/permanent-redirect-code: '308'", ""), "kept", "status:308"},
		{with("N/temporal-redirect: /b", ""), "refused", "has no effect"},
		{with("N/temporal-redirect: 'https://b', N/allowlist-source-range: '::1'", ""), "refused", "all clients"},
		{with("N/ssl-redirect: 'False'", ""), "warned", "write false"},
		{pattern + below("", "/api/documentation"), "kept", "path:/api/documentation"},
		{pattern + below("", "/apis"), "kept", "path:/apis"},
		{with("N/whitelist-source-range: '192.0.2.0/24, ::1'", ""), "kept", "allow:{addresses:[192.0.2.0/24,::1]}"},
		{with("N/allowlist-source-range: ''", ""), "refused", "allowlist-source-range"},
		{with("N/allowlist-source-range: lan", ""), "refused", "allowlist-source-range"},
		{with(basic, ""), "kept", "basicAuth:{secret:prod-users},requestHeaders:{remove:[Authorization]}"},
		{with(basic+"N/auth-secret-type: auth-map", ""), "refused", "except for auth-file"},
		{with("N/auth-type: basic", ""), "refused", "auth-secret"},
		{with("N/auth-type: basic, N/auth-secret: other/users", ""), "refused", "in the namespace"},
		{with(basic, "path: /admin,"), "refused", "write Prefix"},
		{with(basic, "path: /admin, pathType: Prefix,") + open, "kept", "basicAuth"},
		{with(basic+"N/rewrite-target: /api/$2", api) + open, "refused", "in capitals"},
		{with(sso+"N/auth-response-headers: 'A, B'", ""), "kept", "service:auth-sso,port:4180,path:/check,copyHeaders:[A,B]"},
		{with(sso+"N/auth-signin: 'https://$host/in'", ""), "kept", "signIn:https://{host}/in?rd={url}"},
		{with(sso+"N/auth-signin: 'https://a/?rd=$escaped_request_uri'", ""), "kept", "signIn:https://a/?rd={uri}}"},
		{with(sso+"N/auth-signin: 'https://a/$cookie_a'", ""), "refused", "has a variable"},
		{with("N/auth-url: 'https://$host/auth'", ""), "refused", "has to name a Service"},
		{with("N/rewrite-target: /$2, N/use-regex: 'true'", api), "kept",
			"path:/api,service:prod-web,port:80,rewrite:{stripPrefix:/api}"},
		{with("N/rewrite-target: /v1/$1", "path: '/(.*)',"), "kept", "rewrite:{addPrefix:/v1}"},
		{with("N/rewrite-target: /", "path: /,"), "kept", "port:80}"},
		{with("N/rewrite-target: /", "path: /a,"), "kept", "rewrite:{regex:^.*$,replacement:/}"},
		{with("N/rewrite-target: /$1", api), "refused", "rewrite-target"},
		{with("N/rewrite-target: /$2", "path: /a,"), "refused", "rewrite-target"},
		{with("N/permanent-redirect: 'https://b$request_uri'", ""), "kept", "to:https://b${1},status:301"},
		{with("N/temporal-redirect: 'https://b'", ""), "kept", "redirect:{to:https://b,status:302}"},
		{with("N/affinity: cookie", "path: /a,"), "kept", "stickyCookie:{name:INGRESSCOOKIE,path:/a,httpOnly:true}"},
		{with("N/upstream-vhost: b", ""), "kept", "set:{Host:b}"},
	})
}

func TestIngressAuthenticationFollowsKeptNames(t *testing.T) {
	app := object("Secret", "prod", "users", "stringData: {auth: a}") +
		workload("Deployment", "prod", "web", "", "", "envFrom: [{secretRef: {name: users}}],") +
		object("Service", "prod", "web", "spec: {selector: {app: web}, ports: [{port: 80}]}")
	c := newCluster(t)
	c.applyEarlier(app)
	c.mark("Service", "web", "prod")
	objects, _, err := convert(app +
		nginxIngress("N/auth-type: basic, N/auth-secret: users, N/auth-url: 'http://web.prod.svc'", ""))
	if err == nil {
		objects, _, err = kubernetes.KeepNames(t.Context(), c.Store, objects)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, o := range objects {
		if in, ok := o.(*v1.Ingress); ok {
			got = in.Spec.Rules[0].BasicAuth.Secret + " " + in.Spec.Rules[0].ForwardAuth.Service
		}
	}
	if got != "users web" {
		t.Errorf("the Ingress refers to %q, want users and web", got)
	}
}
