package proxy

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestRoutes(t *testing.T) {
	var routes []host.Route
	for _, rule := range []string{"shop.test/", "shop.test/api", "shop.test/api/admin/", "shop.test/api/me=", "*.shop.test/", "only.shop.test/a", "only.shop.test/=", "/any"} {
		name, p, _ := strings.Cut(strings.TrimSuffix(rule, "="), "/")
		b := startTask(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, rule, " ", r.RequestURI) })
		routes = append(routes, host.Route{Host: name, Path: "/" + p, Exact: strings.HasSuffix(rule, "="), Backends: []netip.AddrPort{b.address}})
	}
	p := startProxy(t, defaultLimits, append(routes, host.Route{Host: "empty.test", Path: "/"})...)
	const dots, ambiguous = "400 400 Bad Request: the path has a dot", "400 400 Bad Request: the path could be read"
	for _, c := range [][3]string{
		{"shop.test", "/", "200 shop.test/ /"},
		{"SHOP.test.:8080", "/apis", "200 shop.test/ /apis"},
		{"shop.test", "/api", "200 shop.test/api /api"},
		{"shop.test", "/%61pi/x?a=1;b=%zz", "200 shop.test/api /%61pi/x?a=1;b=%zz"},
		{"shop.test", "/api/admin", "200 shop.test/api/admin/ "},
		{"shop.test", "/api/admin/a/b/c/d", "200 shop.test/api/admin/ "},
		{"shop.test", "/api/administrator", "200 shop.test/api "},
		{"shop.test", "/api/me", "200 shop.test/api/me= "},
		{"shop.test", "/api/me/", "200 shop.test/api "},
		{"a.shop.test", "/api", "200 *.shop.test/ "},
		{"a.b.shop.test", "/", "404 404 Not Found: no ingress"},
		{"a.b.shop.test", "/any/x", "200 /any "},
		{"[::1]:80", "/any", "200 /any "},
		{"only.shop.test", "/", "200 only.shop.test/= "},
		{"only.shop.test", "/any", "404 "},
		{"other.test", "http://shop.test/api", "200 shop.test/api /api"},
		{"empty.test", "/", "503 503 Service Unavailable: the service has no ready task\n"},
		{"shop.test:evil.test", "/", "400 "},
		{"shop.test,evil.test", "/any", "400 "},
		{"shop.test", "*", "400 "},
		{"shop.test", "/" + strings.Repeat("a", maxPathBytes), "414 "},

		{"shop.test", "/api/group%2Fproject//x;v=1", "200 shop.test/api /api/group%2Fproject//x;v=1"},
		{"shop.test", "/api/group%2Fproject|%3Bx", "200 shop.test/api /api/group%2Fproject%7C%3Bx"},
		{"shop.test", "/api%2Fadmin/|", ambiguous},
		{"shop.test", "/.git/..a", "200 shop.test/ /.git/..a"},
		{"shop.test", "/api/../x", "200 shop.test/ /x"},
		{"shop.test", "/api/./admin", "200 shop.test/api/admin/ /api/admin"},
		{"shop.test", "/api/%2e%2E", "200 shop.test/ /"},
		{"shop.test", "/api/..%2fx", dots},
		{"shop.test", "/api/..;a/x", dots},
		{"shop.test", `/api/..\x`, dots},
		{"shop.test", "/api%2Fadmin", ambiguous},
		{"shop.test", "/api//admin", "200 shop.test/api/admin/ /api/admin"},
		{"shop.test", "//api", "200 shop.test/api /api"},
		{"shop.test", "/api/admin;x/y", "200 shop.test/api/admin/ /api/admin;x/y"},
		{"shop.test", "/api/;x%2Fy/admin", ambiguous},
		{"shop.test", "/api%5Cadmin", ambiguous},
		{"shop.test", "/x/../api/a%2Fb/?q", "200 shop.test/api /api/a%2Fb/?q"},
		{"only.shop.test", "/a;jsessionid=AB", "200 only.shop.test/a /a;jsessionid=AB"},
		{"only.shop.test", "/a/../secret", "404 "},
		{"only.shop.test", "/a;/../secret", "404 "},
		{"only.shop.test", "/a;%2F..%2Fsecret", dots},
		{"shop.test", "/api%00", "400 "},
	} {
		expect(t, c[0]+" "+c[1][:min(40, len(c[1]))], summary(rawGet(t, p.plain, c[0], c[1])), c[2])
	}
	expect(t, "CONNECT", summary(must(dialRaw(t, p.plain).send("CONNECT shop.test:80 HTTP/1.1\r\nHost: shop.test\r\n\r\n"))), "405 ")
}

func TestRouteElsewhereHidesPath(t *testing.T) {
	web, login := startTask(t, says("web")).address, startTask(t, says("login")).address
	admin, actuator, app := to(login), to(), to(web)
	admin.Path, actuator.Path, app.Path = "/admin", "/actuator", "/app"
	p := startProxy(t, defaultLimits, to(web), admin, actuator, app)
	for want, targets := range map[string]string{
		"400":       "/admin%2Fx /%2Fadmin /;/admin /admin%5Cx /actuator%2Fenv /;/actuator/env",
		"503":       "//actuator /actuator;x/env",
		"200 login": "/admin;jsessionid=AB //admin /admin/a%2Fb",
		"200 web":   "/app%2Fx /app;jsessionid=AB /a%2Fb",
	} {
		for target := range strings.FieldsSeq(targets) {
			p.answers(t, target, want)
		}
	}
}

// A backend that decodes and cleans the path that it gets finds a protected route only if the proxy has taken it.
func FuzzRoute(f *testing.F) {
	for _, seed := range []string{"/a/b", "/a%2Fb", "/a/{%2Fb", "/x/../a", "//a", "/a/b/", "/a/%2e"} {
		f.Add(seed)
	}
	closed := &host.RouteSteps{Rule: v1.IngressRule{Allow: &v1.IngressAllow{}}}
	all := newTable(&config{Routes: []host.Route{{Path: "/"}, {Path: "/a", Steps: closed}, {Path: "/a/b"}}}, &table{})
	f.Fuzz(func(t *testing.T, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		if r, _ := all.route("", u); r != nil && r.steps == nil {
			if seen := path.Clean(must(url.ParseRequestURI(u.RequestURI())).Path); all.find("", seen).steps != nil {
				t.Errorf("%q took the route %q, but is read as %q", target, r.key.path, seen)
			}
		}
	})
}

func TestForwardingHeadersCannotBeForged(t *testing.T) {
	got := make(chan http.Header, 1)
	b := startTask(t, func(_ http.ResponseWriter, r *http.Request) {
		r.Header.Set("Host", r.Host)
		got <- r.Header
	})
	p := startProxy(t, defaultLimits, to(b.address))
	headers := []string{"Connection: X-Real-IP, X-Forwarded-For, Upgrade", "Upgrade: h2c", "X-Kept: yes"}
	for name := range strings.FieldsSeq("X-Forwarded-For x_forwarded_for X.Forwarded_Host X-Forwarded-Proto X-Forwarded-Port X-Forwarded-Ssl X-Real-IP X_REAL_IP Forwarded Proxy") {
		headers = append(headers, name+": forged")
	}
	rawGet(t, p.plain, "shop.test:81", "/", headers...)
	want := http.Header{"Host": {"shop.test:81"}, "X-Kept": {"yes"}, "X-Forwarded-For": {"127.0.0.1"}, "X-Real-Ip": {"127.0.0.1"}, "X-Forwarded-Proto": {"http"},
		"X-Forwarded-Host": {"shop.test:81"}, "X-Forwarded-Port": {strings.Split(p.plain, ":")[1]}, "Forwarded": {`for=127.0.0.1;host="shop.test:81";proto=http`}}
	expect(t, "headers", fmt.Sprint(await(t, "the request arrives", got)), fmt.Sprint(want))
	p.client(t, "h2").do("GET", "/", nil)
	expect(t, "with TLS", await(t, "the request arrives", got).Get("X-Forwarded-Proto"), "https")
}

func TestResponseGetsNoContentType(t *testing.T) {
	b := startTask(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = nil
		_, _ = io.WriteString(w, "<html>")
	})
	if h := rawGet(t, startProxy(t, defaultLimits, to(b.address)).plain, "a", "/").Header; h["Content-Type"] != nil {
		t.Errorf("got %v", h)
	}
}

func TestRedirectAndChallenge(t *testing.T) {
	r := to(startTask(t, says("task")).address)
	r.RedirectHTTP = true
	p := startProxy(t, defaultLimits)
	const token = "abcdefghijklmnopqrstuvwxyz-_0123"
	for port, want := range map[int]string{443: "https://shop.test", 8443: "https://shop.test:8443"} {
		p.configure(&config{Routes: []host.Route{r}, Certificates: []certificate{p.certificate}, HTTPSPort: port, Challenges: map[string]string{"shop.test": "print"}})
		res := rawGet(t, p.plain, "shop.test:8080", "/a%2Fb?c=d")
		expect(t, "redirect", fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location")), "308 "+want+"/a%2Fb?c=d")
	}
	expect(t, "HTTPS", p.client(t, "https").do("GET", "/", nil), "200 task")
	expect(t, "challenge", summary(rawGet(t, p.plain, "shop.test", challengePath+token)), "200 "+token+".print")
	expect(t, "another host", summary(rawGet(t, p.plain, "other.test", challengePath+token)), "308 ")
	expect(t, "markup", summary(rawGet(t, p.plain, "shop.test", challengePath+token+"%3Cb%3E")), "308 ")
	expect(t, "short token", summary(rawGet(t, p.plain, "shop.test", challengePath+"a")), "308 ")
}

func TestCertificates(t *testing.T) {
	p := startProxy(t, defaultLimits)
	exact, wild := newCertificate("exact", "a.shop.test"), newCertificate("wild", "*.shop.test")
	p.configure(&config{Certificates: []certificate{wild, exact, newCertificate("address", "127.0.0.1")}})
	for name, want := range map[string]string{"A.shop.test": "exact", "b.shop.test": "wild", "": "address", "shop.test": "remote error: tls: unrecognized name"} {
		expect(t, name, served(p.secure, name), want)
	}
	mismatched := newCertificate("bad", "a.shop.test")
	mismatched.Key, wild.Chain, wild.Key = wild.Key, nil, nil
	bad := p.configure(&config{Certificates: []certificate{wild, mismatched, p.certificate}})
	expect(t, "problem", fmt.Sprint(bad), "map[bad:tls.crt and tls.key are not a certificate and its key: private key does not match")
	for name, want := range map[string]string{"a.shop.test": "exact", "b.shop.test": "wild", "": "default", "shop.test": "default"} {
		expect(t, name, served(p.secure, name), want)
	}
	p.configure(&config{Certificates: []certificate{newCertificate("renewed", "a.shop.test")}})
	expect(t, "renewed", served(p.secure, "a.shop.test"), "renewed")
	expect(t, "removed", served(p.secure, "b.shop.test"), "remote error")
}
