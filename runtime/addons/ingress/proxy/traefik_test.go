//go:build e2e

package proxy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/routing"
)

const traefikUser = "cy:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" // the password is secret

// router is a router of Traefik. Its rule has a P in place of the path.
type router struct{ path, rule, service, middleware string }

func (r router) ruleFor(name string) string {
	return "Host(`" + name + "`) && (" + strings.ReplaceAll(r.rule, "`P", "`"+r.path) + ")"
}

func (r router) isProtected() bool { return r.middleware == "password" || r.middleware == "office" }

func randomRouters(random *rand.Rand) (all []router) {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	if random.IntN(4) > 0 {
		all = append(all, router{"/", "PathPrefix(`P`)", "web", pick("", "", "", "password")})
	}
	for _, path := range []string{"/app", "/admin"} {
		rule := pick("PathPrefix(`P`)", "Path(`P`)", "Path(`P`) || PathPrefix(`P/`)")
		all = append(all, router{path, rule, pick("web", "api"), pick("", "", "password", "office", "strip"+path[1:])})
	}
	return all
}

// convertRouters returns the routes for routers that are written as labels, or nil if Warren refuses them.
func convertRouters(t *testing.T, name string, routers []router, tasks map[string]*task) (routes []host.Route) {
	labels := map[string][]string{"api": {}, "web": {}}
	for i, r := range routers {
		at := fmt.Sprint("traefik.http.routers.r", i)
		labels[r.service] = append(labels[r.service], "traefik.enable=true", at+".rule="+r.ruleFor(name))
		if r.middleware == "" {
			continue
		}
		option := map[string]string{"password": "basicauth.users=" + traefikUser, "office": "ipallowlist.sourcerange=192.0.2.0/24",
			"stripapp": "stripprefix.prefixes=/app", "stripadmin": "stripprefix.prefixes=/admin"}[r.middleware]
		labels[r.service] = append(labels[r.service], at+".middlewares="+r.middleware, "traefik.http.middlewares."+r.middleware+"."+option)
	}
	text := "name: shop\nx-warren: {traefik: true}\nservices:\n"
	for service, list := range labels {
		slices.Sort(list)
		text += fmt.Sprintf("  %s: {image: a, expose: [80], labels: %s}\n", service, must(json.Marshal(slices.Compact(list))))
	}
	project, err := compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, compose.Options{})
	if err != nil {
		isOutranked := strings.Contains(err.Error(), "which Traefik gives to the router")
		if !isOutranked && !strings.Contains(err.Error(), "without that protection") {
			t.Errorf("%v: %v", routers, err)
		}
		return nil
	}
	for _, o := range project.Objects {
		ing, ok := o.(*v1.Ingress)
		if !ok {
			continue
		}
		ing.SetDefaults()
		for _, r := range ing.Spec.Rules {
			routes = append(routes, host.Route{Ingress: ing.Metadata.Name, Service: r.Service, Host: r.Host, Path: r.Path,
				Exact: r.PathType == v1.PathExact, Steps: &host.RouteSteps{Rule: r, Passwords: host.Source{Sealed: traefikUser}},
				Backends: []netip.AddrPort{tasks[strings.TrimPrefix(r.Service, "shop-")].address}})
		}
	}
	return routes
}

// startTraefik serves the routers of some hosts, and returns its address.
func startTraefik(t *testing.T, sites map[string][]router, tasks map[string]*task) string {
	text := `http:
  middlewares:
    password: {basicAuth: {users: ["` + traefikUser + `"]}}
    office: {ipAllowList: {sourceRange: [192.0.2.0/24]}}
    stripapp: {stripPrefix: {prefixes: [/app]}}
    stripadmin: {stripPrefix: {prefixes: [/admin]}}
  services:
`
	for name, b := range tasks {
		text += fmt.Sprintf("    %s: {loadBalancer: {servers: [{url: %q}]}}\n", name, b.URL)
	}
	text += "  routers:\n    ready: {rule: \"Host(`127.0.0.1`)\", service: web}\n"
	for name, routers := range sites {
		for i, r := range routers {
			text += fmt.Sprintf("    %s-%d: {rule: %q, service: %s, middlewares: [%s]}\n", name, i, r.ruleFor(name), r.service, r.middleware)
		}
	}
	file := filepath.Join(t.TempDir(), "routers.yaml")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, ", middlewares: []", "")), 0o600); err != nil {
		t.Fatal(err)
	}
	install := exec.Command("../../../../hack/fixtures/traefik")
	install.Stderr = t.Output()
	program, err := install.Output()
	if err != nil {
		t.Fatalf("hack/fixtures/traefik: %v", err)
	}
	free := listenTCP()
	address := free.Addr().String()
	_ = free.Close()
	cmd := exec.CommandContext(t.Context(), strings.TrimSpace(string(program)), "--entrypoints.web.address="+address,
		"--providers.file.filename="+file, "--global.checknewversion=false", "--global.sendanonymoususage=false")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	c := newClient(t, "http", address, "")
	eventually(t, "Traefik serves", func() bool { return strings.HasPrefix(c.do("GET", "/", nil), "200") })
	return address
}

// traefikTargets are the requests for each router, with a P in place of its path, and an upper-case one in place of U.
const traefikTargets = `P P/ P/x P/x/ P?a=1;b=%2F P/a%20b P/caf%C3%A9 P/a+b,c=d@e:f P/100%25 P/.hidden P/a..b P/group%2Fproject
	P;jsessionid=AB P/;jsessionid=AB P/x;jsessionid=AB P/a%5Cb P//x /P P/./x P/x/../y /x/..P P/%2e%2e/x /otherP
	U Ps P.css P%2Fx P/..%2Fx`

// explainDifference returns why Warren's answer may differ from Traefik's, or "".
func explainDifference(r router, routers []router, form, ours string) string {
	refused := strings.HasPrefix(ours, "400")
	switch {
	case refused && form == "P/..%2Fx":
		return "a hidden dot segment is refused"
	case refused && r.isProtected() && (form == "U" || form == "P%2Fx" || r.rule == "Path(`P`)"),
		refused && form == "P;jsessionid=AB" && routers[0].isProtected() && routers[0].service == r.service:
		return "the service could take the path for a protected one"
	case refused && r.service != routers[0].service && (form == "P%2Fx" || r.rule == "Path(`P`)" && form == "P;jsessionid=AB"):
		return "the service could take the path for one that is routed elsewhere"
	case refused:
		return ""
	case r.rule == "PathPrefix(`P`)" && slices.Contains([]string{"Ps", "P.css", "P%2Fx"}, form):
		return "a prefix matches whole segments"
	case strings.Contains(r.rule, "||") && form == "P;jsessionid=AB":
		return "a parameter belongs to its segment"
	case len(r.ruleFor("")) < len(routers[0].ruleFor("")) && routers[0].path == "/":
		return "Traefik prefers the longer rule for /, of which the conversion warns"
	}
	return ""
}

// Generated routers give each request the same status and the same service here as in Traefik, but for known reasons.
func TestSameAsTraefik(t *testing.T) {
	tasks := map[string]*task{"web": startTask(t, says("web")), "api": startTask(t, says("api"))}
	random, sites := rand.New(rand.NewPCG(1, 1)), map[string][]router{}
	var routes []host.Route
	for i := range 60 {
		name, routers := fmt.Sprint("site", i), randomRouters(random)
		if more := convertRouters(t, name, routers, tasks); more != nil {
			sites[name], routes = routers, append(routes, more...)
		}
	}
	if len(sites) < 40 {
		t.Fatalf("%d hosts were converted, want at least 40", len(sites))
	}
	passwords := map[string]map[string]string{}
	for _, r := range routes {
		if r.Steps.Rule.BasicAuth != nil {
			passwords[passwordsID(r.Steps)] = must(routing.ParsePasswords(traefikUser))
		}
	}
	p := startProxy(t, defaultLimits)
	p.configure(&config{Routes: routes, Passwords: passwords})
	traefik, warren := newClient(t, "http", startTraefik(t, sites, tasks), ""), p.client(t, "http")

	counts := map[string]int{}
	for name, routers := range sites {
		for _, r := range routers[len(routers)-2:] {
			for form := range strings.FieldsSeq(traefikTargets) {
				target := strings.NewReplacer("P", r.path, "U", strings.ToUpper(r.path)).Replace(form)
				for _, password := range []string{"", "secret"} {
					ours, theirs := warren.outcome(name, target, password), traefik.outcome(name, target, password)
					why := explainDifference(r, routers, form, ours)
					if ours != theirs && why == "" {
						t.Errorf("%v: %s with password %q = %s, want %s", routers, target, password, ours, theirs)
					}
					if ours[:3] == theirs[:3] {
						why = "the same status"
					}
					counts[why]++
				}
			}
		}
	}
	for _, why := range meta.SortedKeys(counts) {
		t.Logf("%d requests to %d hosts: %s", counts[why], len(sites), why)
	}
}

// outcome returns the status of a request, and the service if one has answered.
func (c client) outcome(name, target, password string) string {
	r := must(http.NewRequest(http.MethodGet, c.url+target, nil))
	if r.Host = name; password != "" {
		r.SetBasicAuth("cy", password)
	}
	got := summary(must(c.Do(r)))
	if !strings.HasPrefix(got, "200") {
		return got[:3]
	}
	return got
}
