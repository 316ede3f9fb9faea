package proxy

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"warren.io/warren/runtime/host"
)

// stepsTo returns a route with the steps of a rule in JSON. Its task answers with the request, and accepts upgrades.
func stepsTo(t *testing.T, rule string) host.Route {
	r := to(startTask(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "task")
		if r.Header.Get("Upgrade") != "" {
			copyHeaders(w.Header(), r.Header, []string{"Connection", "Upgrade"})
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
		_, _ = fmt.Fprint(w, r.Host, r.RequestURI, " ", r.Header)
	}).address)
	r.Steps = &host.RouteSteps{}
	if err := json.Unmarshal([]byte(rule), &r.Steps.Rule); err != nil {
		t.Fatal(err)
	}
	return r
}

// answers requires a status and texts in the response to a GET. A text after ! must not be there.
func (p *proxy) answers(t *testing.T, target, want string, headers ...string) {
	t.Helper()
	res := rawGet(t, p.plain, "a.test", target, headers...)
	got, texts := fmt.Sprint(summary(res), " ", res.Header), strings.Fields(want)
	expect(t, fmt.Sprint(target, headers), got, texts[0])
	for _, text := range texts[1:] {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(got, text) == absent {
			t.Errorf("%s %q: got %q, want %q", target, headers, got, want)
		}
	}
}

const upgradeHeaders = "Connection: Upgrade\r\nUpgrade: websocket"

func login(text string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(text))
}

func TestStepsBasicAuth(t *testing.T) {
	r := stepsTo(t, `{"basicAuth": {"secret": "staff", "userHeader": "X-User"}}`)
	p := startProxy(t, defaultLimits, r)
	p.answers(t, "/", "503", login("ann:secret"))
	s := &Supervisor{Decrypt: func(s host.Source) (map[string][]byte, error) {
		return map[string][]byte{"auth": []byte(s.Sealed)}, nil
	}}
	deliver := func(file string) string {
		r.Steps.Passwords.Sealed = file
		files, bad := s.readPasswords([]host.Route{r})
		p.configure(&config{Routes: []host.Route{r}, Passwords: files})
		return bad["staff/auth"]
	}
	const bob = "bob:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/\r\n" // by openssl passwd
	slow := string(must(bcrypt.GenerateFromPassword([]byte("secret"), 4)))
	expect(t, "problem", deliver(bob+"ann:"+slow+"\ncy:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\nplain:secret\n"+
		"costly:"+strings.Replace(slow, "$04$", "$31$", 1)), "line 4 is ignored")
	for _, name := range []string{"ann", "bob", "cy"} {
		p.answers(t, "/", "200 !root X-User:["+name+"]", login(name+":secret"), "X_User: root", "Connection: X-User")
		p.answers(t, "/", "401 Restricted", login(name+":wrong"))
		p.answers(t, "/", "401", login(name+":"))
	}
	for _, name := range []string{"plain", "costly", "stranger", "stranger", ""} {
		p.answers(t, "/", "401", login(name+":secret"))
	}
	p.answers(t, "/", "401", upgradeHeaders)
	p.answers(t, "/", "101", upgradeHeaders, login("ann:secret"))
	deliver(bob)
	p.answers(t, "/", "401", login("ann:secret"))
	p.answers(t, "/", "200", login("bob:secret"))

	// A user who has logged in needs no turn, even after a change of the routes.
	for range cap(p.hashes.running) {
		p.hashes.running <- struct{}{}
	}
	deliver(bob)
	p.answers(t, "/", "200", login("bob:secret"))
	expect(t, "problem", deliver("# nobody"), "it is missing or has no users")
	p.answers(t, "/", "503", login("bob:secret"))
}

func TestStepsForwardAuth(t *testing.T) {
	auth := startTask(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Cookie") {
		case "good":
			w.Header().Set("Remote-User", "ann")
			w.Header().Set("Set-Cookie", "renewed=1")
		case "":
			w.WriteHeader(http.StatusUnauthorized)
		default:
			http.Error(w, fmt.Sprint(r.RequestURI, r.Header), http.StatusForbidden)
		}
	})
	r := stepsTo(t, `{"rewrite": {"stripPrefix": "/app"}, "forwardAuth": {"service": "auth", "path": "/verify?a",
		"copyHeaders": ["remote-user", "Remote-Groups"], "signIn": "//{host}/in?rd={uri}"}}`)
	p := startProxy(t, defaultLimits, r)
	p.answers(t, "/", "503", "Cookie: good")
	r.Steps.AuthBackends = []netip.AddrPort{auth.address}
	p.set(r)
	const forged = "Remote_User: forged\r\nRemote-Groups: forged\r\nX-Forwarded-Uri: forged"
	p.answers(t, "/app/x", "200 a.test/x Remote-User:[ann] renewed=1 !forged", "Cookie: good", forged)
	p.answers(t, "/app/x?y", "403 /verify?a X-Forwarded-Uri:[/app/x?y] [http://a.test/app/x?y] !forged !websocket",
		"Cookie: bad", forged, "X_Original_URL: forged", upgradeHeaders)
	p.answers(t, "/x", "302 [//a.test/in?rd=%2Fx]")
	p.answers(t, "/", "101 renewed=1", "Cookie: good", upgradeHeaders)
	for _, protocol := range []string{"http", "https", "h2", "h2c"} {
		expect(t, protocol, p.client(t, protocol).do("POST", "/", strings.NewReader("body")), "302")
	}
	auth.kill()
	p.answers(t, "/", "503", "Cookie: good")
}

func TestStepsClientAddress(t *testing.T) {
	const from, https = "X-Forwarded-For: ", "X-Forwarded-Proto: https"
	r := stepsTo(t, `{"allow": {"addresses": ["192.0.2.0/24", "2001:db8::1"]}}`)
	r.RedirectHTTP = true
	p := startProxy(t, defaultLimits, r)
	p.answers(t, "/", "403", from+"192.0.2.1", https)
	r.Steps.TrustedProxies = []string{"127.0.0.0/8"}
	p.set(r)
	p.answers(t, "/", "308", from+"192.0.2.1")
	for chain, want := range map[string]string{
		"junk, 192.0.2.1, 127.0.0.9": "200 For:[192.0.2.1] Proto:[https] Port:[443] !junk",
		"192.0.2.1, 198.51.100.1":    "403", "192.0.2.1\r\n" + from + "198.51.100.1": "403", "": "403",
		"192.0.2.1, unknown": "400", "::ffff:192.0.2.1": "200", "[2001:db8::1]:99": "200",
	} {
		p.answers(t, "/", want, from+chain, https)
	}
}

func TestStepsChangeRequests(t *testing.T) {
	for rule, cases := range map[string]map[string]string{
		`{"rewrite": {"stripPrefix": "/api/"}}`: {
			"/api?q": "200 a.test/?q Prefix:[/api]", "/%61pi/a%2Fb": "200 a.test/a%2Fb", "/apis": "200 /apis !Prefix",
			"/api;jsessionid=AB": "200 a.test/;jsessionid=AB",
		},
		`{"rewrite": {"regex": "^/f(.*)", "replacement": "${1}", "addPrefix": "/pub"}}`: {
			"/f/a": "200 a.test/pub/a", "/f../secret": "400", "/f%2e%2e%2fsecret": "400", "/f..;/secret": "400",
		},
		`{"redirect": {"regex": "^http://a.test/old/(.*)", "to": "https://b.test/${1}", "permanent": true}}`: {
			"/old/x?y": "301 [https://b.test/x?y]", "/new": "200",
		},
		`{"redirect": {"to": "/in"}, "basicAuth": {}}`: {"/": "302 [/in]", "/in": "503"},
		`{"redirect": {"regex": "("}}`:                 {"/": "503"},
		`{"requestHeaders": {"set": {"host": "b.test", "X-Forwarded-Proto": "wss"}, "remove": ["x-real-ip"]}}`: {
			"/": "200 b.test/ Proto:[wss] !X-Real-Ip",
		},
		`{"responseHeaders": {"set": {"x-a": "1"}, "remove": ["server"]}}`: {"/": "200 X-A:[1] !Server"},
	} {
		p := startProxy(t, defaultLimits, stepsTo(t, rule))
		for target, want := range cases {
			p.answers(t, target, want)
		}
	}
}

func TestStepsLookalikePaths(t *testing.T) {
	admin := stepsTo(t, `{"allow": {}}`)
	exact, public := admin, to(admin.Backends...)
	admin.Path, exact.Path, exact.Exact, public.Path = "/admin", "/metrics", true, "/admin/public"
	p := startProxy(t, defaultLimits, admin, exact, public, to(admin.Backends...))
	for want, targets := range map[string]string{
		"403": "/admin /%61dmin/x /metrics /admin/PUBLIC /admin/public/../x //admin /admin;x /x/%2e%2e/metrics",
		"400": "/ADMIN/x //Admin /Admin;x /admin%2Fx /metrics/ /metrics;x /;x/admin /admin%5Cx /admin%3Bx /admin/public;x /x/../ADMIN",
		"200": "/ /Admins /metrics/x /admin/public/X",
	} {
		for target := range strings.FieldsSeq(targets) {
			p.answers(t, target, want)
		}
	}
}

func TestStepsRefuseOnlyBypasses(t *testing.T) {
	const local, nobody = `{"allow": {"addresses": ["127.0.0.1"]}}`, `{"allow": {}}`
	const asks = `{"forwardAuth": {"service": "auth"}}` // answers 503
	for _, c := range []struct{ root, prefix, exact, target, want string }{
		{`{}`, local, local, "/admin/", "200"},
		{`{}`, nobody, nobody, "/admin/", "403"},
		{`{}`, asks, asks, "/admin/", "503"},
		{`{}`, local, nobody, "/admin/", "400"},
		{`{}`, local, nobody, "/admin;x", "400"},
		{`{}`, asks, asks, "/admin;x/y", "400"},
		{local, local, local, "/ADMIN", "200"},
		{local, nobody, nobody, "/ADMIN", "400"},
		{asks, asks, asks, "/ADMIN", "400"},
		{`{}`, `{"redirect": {"to": "/"}}`, `{}`, "/admin%2Fx", "400"},
		{`{}`, `{"requestHeaders": {"remove": ["Remote-User"]}}`, `{}`, "/admin%2Fx", "400"},
		{`{}`, `{"responseHeaders": {"remove": ["Server"]}}`, `{}`, "/admin%2Fx", "200"},
	} {
		root, prefix, exact := stepsTo(t, c.root), stepsTo(t, c.prefix), stepsTo(t, c.exact)
		prefix.Backends, exact.Backends = root.Backends, root.Backends
		prefix.Path, exact.Path, exact.Exact = "/admin", "/admin", true
		startProxy(t, defaultLimits, root, prefix, exact).answers(t, c.target, c.want)
	}
}

func TestStepsStickyCookie(t *testing.T) {
	tasks := map[string]*task{"200 a": startTask(t, says("a")), "200 b": startTask(t, says("b"))}
	r := stepsTo(t, `{"stickyCookie": {"name": "task", "httpOnly": true}}`)
	r.Backends = []netip.AddrPort{tasks["200 a"].address, tasks["200 b"].address}
	res := rawGet(t, startProxy(t, defaultLimits, r).plain, "a.test", "/")
	first, cookie, other := summary(res), "Cookie: task="+res.Cookies()[0].Value, startProxy(t, defaultLimits, r)
	for range 4 {
		expect(t, "another node", summary(rawGet(t, other.plain, "a.test", "/", cookie)), first)
	}
	other.answers(t, "/", "200 !task=", cookie)
	tasks[first].kill()
	other.answers(t, "/", "200 task= HttpOnly", cookie)
}

func TestStepsAccessLog(t *testing.T) {
	r := stepsTo(t, `{}`)
	r.Steps.AccessLog = true
	p := startProxy(t, defaultLimits, r)
	q, followed := &logQuery{Ingress: "shop", Tail: -1, Wait: true}, make(chan *logPage)
	go func() { followed <- p.readLog(q) }()
	p.answers(t, "/a%0Ab?token=secret", "200", login("secret:secret"))
	page := await(t, "the request is logged", followed)
	_, line, _ := strings.Cut(page.Lines[0], " ")
	expect(t, "line", line, `client=127.0.0.1 user="" method="GET" host="a.test" path="/a%0Ab" status=200 `)
	p.set(r)
	for range accessLogLines + 3 {
		p.table.Load().logs["shop"].add("more")
	}
	q.After = page.Cursor
	page = p.readLog(q)
	expect(t, "overflow", fmt.Sprint(len(page.Lines), ", ", page.Notice), "2000, 3 requests")
}
