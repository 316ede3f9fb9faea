package compose

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// warrenKey is the key of a Compose file under which it asks something of Warren. A flag would not reach git, a bundle or a kiosk, and the
// next apply without it would remove the routes.
const warrenKey = "x-warren"

// readTraefikOptions reads whether Traefik's labels become Ingresses, and what replaces Traefik's own configuration.
func (c *converter) readTraefikOptions() {
	value, given := c.project.Extensions[warrenKey]
	if !given {
		return
	}
	options, _ := value.(map[string]any)
	var valid bool
	c.traefik, valid = options["traefik"].(bool)
	for key, option := range options {
		ok := key == "traefik"
		switch key {
		case "accessLog":
			c.accessLog, ok = option.(bool)
		case "trustedProxies":
			var list []any
			list, ok = option.([]any)
			for _, network := range list {
				c.trustedProxies = append(c.trustedProxies, fmt.Sprint(network))
			}
		}
		valid = valid && ok
	}
	if !valid {
		c.refuse(at(warrenKey), "needs the key traefik and may have two more, "+
			"like {traefik: true, accessLog: true, trustedProxies: [10.0.0.1]}")
	}
}

// traefikLabel is a label of a service that begins with "traefik.".
type traefikLabel struct {
	value     string
	here      []string
	ambiguous bool // it is given twice, with different values
}

// traefikLabels are labels by the rest of their keys, in lower case.
type traefikLabels map[string]traefikLabel

func labelsOf(s *types.ServiceConfig) traefikLabels {
	all := traefikLabels{}
	add := func(labels types.Labels, here ...string) {
		for _, key := range meta.SortedKeys(labels) {
			if rest, ok := strings.CutPrefix(strings.ToLower(key), "traefik."); ok {
				earlier, twice := all[rest]
				ambiguous := earlier.ambiguous || twice && earlier.value != labels[key]
				all[rest] = traefikLabel{labels[key], slices.Concat(at("services", s.Name), here, at(key)), ambiguous}
			}
		}
	}
	if add(s.Labels, "labels"); s.Deploy != nil {
		add(s.Deploy.Labels, "deploy", "labels")
	}
	return all
}

// named groups the labels below a prefix like "http.routers." by the name that follows it.
func (all traefikLabels) named(prefix string) map[string]traefikLabels {
	groups := map[string]traefikLabels{}
	for key, l := range all {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			name, option, _ := strings.Cut(rest, ".")
			if groups[name] == nil {
				groups[name] = traefikLabels{}
			}
			groups[name][option] = l
		}
	}
	return groups
}

func (l traefikLabel) isTrue() bool { on, _ := strconv.ParseBool(l.value); return on }

// list returns the names in a label, without the providers that mean labels.
func (l traefikLabel) list() (names []string) {
	for name := range strings.SplitSeq(strings.ToLower(l.value), ",") {
		if name = strings.TrimSuffix(strings.TrimSuffix(strings.TrimSpace(name), "@docker"), "@swarm"); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// route is what the routers of a service say about one host and path.
type route struct {
	rule   v1.IngressRule // the service, its port, the protocol and the steps
	plain  bool           // served without TLS
	issuer v1.IssuerType  // "" if it is not served with TLS
}

// traefik converts the labels of one service.
type traefik struct {
	*converter
	*traefikProject
	in     *types.ServiceConfig
	spec   *v1.ServiceSpec
	labels traefikLabels
	routes map[match]route
}

// traefikProject is what the services of a project share.
type traefikProject struct {
	services    []*traefik
	middlewares map[string]traefikLabels
	backends    map[string][]*traefik // by the services of Traefik that they define
	redirects   map[match][]string    // the places of the routers that only redirect to HTTPS
	candidates  []candidate
}

const notOpened = "has no equivalent here, and without it the route could be open to everybody"

// ingresses converts the routers of all services, which are in the order of their names in the files.
func (c *converter) ingresses(services []meta.Object) (all []meta.Object) {
	redirects := map[match][]string{}
	p := &traefikProject{middlewares: map[string]traefikLabels{}, backends: map[string][]*traefik{},
		redirects: redirects}
	for i, name := range meta.SortedKeys(c.project.Services) {
		s := c.project.Services[name]
		t := &traefik{c, p, &s, &services[i].(*v1.Service).Spec, labelsOf(&s), map[match]route{}}
		defineMiddlewares(p.middlewares, t.labels)
		p.services = append(p.services, t)
		if t.labels["enable"].isTrue() {
			for backend := range t.labels.named("http.services.") {
				p.backends[backend] = append(p.backends[backend], t)
			}
		}
	}
	issuers, plain := map[string]v1.IssuerType{}, map[string][]match{} // by host
	secureOnly := map[match]bool{}
	for _, t := range p.services {
		t.convert()
		for m, r := range t.routes {
			if r.issuer != "" && issuers[m.host] != v1.IssuerACME { // Traefik serves the certificate of a resolver to all routers of its host
				issuers[m.host] = r.issuer
			}
			if secureOnly[m] = !r.plain; r.plain {
				plain[m.host] = append(plain[m.host], m)
			}
		}
	}
	c.checkOverlaps(p.candidates)
	for _, t := range p.services {
		all = append(all, t.objects(issuers)...)
	}
	for _, m := range slices.SortedFunc(maps.Keys(redirects), compareMatches) {
		switch host := cmp.Or(m.host, "all hosts"); {
		case issuers[m.host] == "":
			c.refuse(redirects[m], "redirects %s to HTTPS, but no router with TLS serves it", host)
		case !secureOnly[m] && slices.ContainsFunc(plain[m.host], m.within):
			c.refuse(redirects[m], "redirects %s%s to HTTPS, but another router serves that by HTTP; add a router with TLS and the same rule, or leave one out", m.host, m.path)
		}
	}
	return all
}

func (t *traefik) convert() {
	routers := t.labels.named("http.routers.")
	switch enable, given := t.labels["enable"]; {
	case !given && len(routers) > 0:
		t.warn(at("services", t.in.Name, "labels"), "the routers are left out: add traefik.enable=true")
		return
	case !enable.isTrue():
		return
	case len(routers) == 0:
		t.warn(enable.here, "has no effect without a router that has a rule")
	}
	for _, key := range meta.SortedKeys(t.labels) {
		switch section, _, _ := strings.Cut(strings.TrimPrefix(key, "http."), "."); section {
		case "enable", "docker", "swarm", "routers", "services", "middlewares":
		case "tcp", "udp":
			t.refuse(t.labels[key].here, "has no equivalent here: the ingress only routes HTTP; publish a port instead")
		default:
			t.refuse(t.labels[key].here, notOpened)
		}
	}
	for _, name := range meta.SortedKeys(routers) {
		t.router(name, routers[name])
	}
}

func (t *traefik) router(name string, options traefikLabels) {
	for _, key := range meta.SortedKeys(options) {
		switch {
		case options[key].ambiguous:
			t.refuse(options[key].here, "is given twice, with different values; keep one")
		case slices.Contains([]string{"rule", "entrypoints", "service", "middlewares", "tls", "tls.certresolver", "rulesyntax"}, key):
		case key == "priority": // checkOverlaps refuses one that would make a difference
		case key == "tls.options" && options[key].value == "default": // as without the label
		case strings.HasPrefix(key, "observability."):
			t.warnMinor(options[key].here, "is left out: warrenctl help ingress")
		case strings.HasPrefix(key, "tls.domains"):
			t.warnMinor(options[key].here, "is left out: certificates are for the hosts of the rule")
		default:
			t.refuse(options[key].here, notOpened)
		}
	}
	rule, given := options["rule"]
	if !given {
		t.refuse(at("services", t.in.Name, "labels"), "the router %s has no rule", name)
		return
	}
	all, err := parseRule(rule.value)
	if err != nil {
		t.refuse(rule.here, "%v", err)
	}
	r := t.schemes(options)
	used, c := options["middlewares"], &chain{traefik: t}
	c.add(used)
	addCandidate := func(m match, served bool) {
		t.candidates = append(t.candidates, candidate{written: m, route: m.asRoute(), served: served,
			router: name, service: cmp.Or(c.steps.Service, t.name(t.in.Name)), priority: priorityOf(options), steps: c.steps, here: rule.here})
	}
	if c.toHTTPS {
		if r.plain = false; r.issuer == "" { // the ingress redirects every host that has a certificate
			if c.steps.Redirect != nil {
				t.refuse(used.here, "a router without TLS can only redirect to HTTPS here; "+
					"move its redirectregex to the router with TLS")
			}
			for _, m := range all {
				t.redirects[m.asRoute()] = rule.here
				// Without entry points it also serves HTTPS, if Traefik's own configuration turns on TLS.
				if c.steps.IsProtected() && options["entrypoints"].value == "" {
					addCandidate(m, false)
				}
			}
			return
		}
	}
	t.backend(options["service"], &c.steps)
	for _, written := range all {
		m := written.asRoute()
		steps := c.stepsFor(m)
		other, twice := t.routes[m]
		switch {
		case !twice:
		case other.rule.Service != steps.Service || other.rule.Port != steps.Port || other.rule.Protocol != steps.Protocol:
			t.refuse(rule.here, "another router routes %s%s to another port", m.host, m.path)
		case !reflect.DeepEqual(other.rule, steps):
			t.refuse(rule.here, "another router routes %s%s with other middlewares or cookies; give both the same, "+
				"or let the one without TLS redirect to HTTPS", m.host, m.path)
		}
		t.routes[m] = route{steps, r.plain || other.plain, cmp.Or(r.issuer, other.issuer)}
		addCandidate(written, true)
	}
}

// schemes returns whether a router serves HTTP or HTTPS. Traefik's own configuration is not known, so the names of entry points decide.
func (t *traefik) schemes(options traefikLabels) (r route) {
	entry := options["entrypoints"]
	resolver, acme := options["tls.certresolver"]
	tls, secure := options["tls"]
	secure = secure && (tls.value == "" || tls.isTrue()) // to Traefik the label alone is enough
	secure = secure || slices.ContainsFunc(meta.SortedKeys(options), func(key string) bool { return strings.HasPrefix(key, "tls.") })
	onlySecure := secure
	r.plain = entry.value == ""
	for _, name := range entry.list() {
		switch name {
		case "web", "http":
			r.plain = true
		case "websecure", "web-secure", "https":
			secure = true
		default:
			t.refuse(entry.here, "%s may be a port with restricted access; here there are web and websecure, or http and https", name)
		}
	}
	switch r.plain = r.plain && !onlySecure; {
	case acme:
		r.issuer = v1.IssuerACME
		t.warnMinor(resolver.here, "is Let's Encrypt here, with the HTTP challenge: warrenctl help certificates")
	case secure:
		r.issuer = v1.IssuerInternal
		t.warn(options["rule"].here, "gets a certificate from the cluster's own authority, unless a router of its host has a tls.certresolver")
	}
	return r
}

// backend gives a rule the port of the service that a router names, and says how it is spoken to.
func (t *traefik) backend(named traefikLabel, rule *v1.IngressRule) {
	all := t.labels.named("http.services.")
	names := named.list()
	if len(names) == 0 {
		names = meta.SortedKeys(all)
	}
	if len(names) == 1 {
		switch others := t.othersDefining(names[0]); {
		case all[names[0]] == nil && len(others) == 1:
			others[0].backend(named, rule)
			return
		case all[names[0]] != nil && len(others) > 0:
			t.refuse(all[names[0]].place(), "Traefik would also send requests to %s, which defines the same service; "+
				"here a route has one service, so give each its own name, or use replicas", others[0].in.Name)
		}
	}
	rule.Service = t.name(t.in.Name)
	if len(names) > 1 || len(names) == 1 && all[names[0]] == nil {
		t.refuse(at("services", t.in.Name, "labels"), "a router has to name one service of Traefik that this project defines, not %s", strings.Join(names, " and "))
		return
	}
	options := all[strings.Join(names, "")]
	rule.StickyCookie = t.stickyCookie(options)
	port := 0
	for _, key := range meta.SortedKeys(options) {
		switch l := options[key]; {
		case key == "loadbalancer.server.port":
			if port, _ = strconv.Atoi(l.value); port < 1 || port > 65535 {
				t.refuse(l.here, "%q is not a valid port; 1 to 65535 are allowed", l.value)
				return
			}
		case key == "loadbalancer.server.scheme" && l.value == "h2c":
			rule.Protocol = v1.BackendH2C
		case key == "loadbalancer.server.scheme" && l.value == "https":
			rule.Protocol = v1.BackendHTTPS
		case key == "loadbalancer.serverstransport" && options["loadbalancer.server.scheme"].value == "https":
			t.warn(l.here, "is left out: the ingress accepts any certificate of a task, and presents none itself")
		case key == "loadbalancer.server.scheme" && l.value == "http", key == "loadbalancer.passhostheader" && l.isTrue():
		case key == "loadbalancer.responseforwarding.flushinterval":
			t.warnMinor(l.here, "is left out: the ingress passes streams on at once")
		case strings.HasPrefix(key, "loadbalancer.healthcheck."):
			t.warnMinor(l.here, "is left out: requests go to the tasks that pass the healthcheck of the service")
		default:
			t.refuse(l.here, "has no equivalent here; leave it out if nothing depends on it")
		}
	}
	if port == 0 {
		port = t.defaultPort()
	}
	rule.Port = t.servicePort(port)
}

// othersDefining returns the other enabled services whose labels define a service of Traefik.
func (t *traefik) othersDefining(name string) []*traefik {
	return slices.DeleteFunc(slices.Clone(t.backends[name]), func(other *traefik) bool { return other == t })
}

// httpPort is the lowest port on which images serve HTTP.
const httpPort = 80

// defaultPort returns the port that Traefik takes without a label, or 0 if the file leaves that open. Traefik takes the
// lowest, and also sees those of the image.
func (t *traefik) defaultPort() int {
	var all []int
	for _, text := range t.in.Expose {
		n, _ := strconv.Atoi(strings.TrimSuffix(text, "/tcp"))
		all = append(all, n)
	}
	for _, p := range t.in.Ports {
		all = append(all, int(p.Target))
	}
	if len(all) == 0 {
		return 0
	}
	if lowest := slices.Min(all); lowest == httpPort || lowest == slices.Max(all) {
		return lowest
	}
	return 0
}

// servicePort returns the port of the service that leads to a port of its tasks, and adds it if necessary.
func (t *traefik) servicePort(target int) int {
	if target == 0 {
		t.refuse(at("services", t.in.Name, "labels"), "do not say which port gets the requests; add traefik.http.services.%s.loadbalancer.server.port", label(t.in.Name))
		return 0
	}
	for _, p := range t.spec.Ports {
		if p.Protocol != v1.UDP && cmp.Or(p.TargetPort, p.Port) == target {
			return p.Port
		}
	}
	p := v1.ServicePort{Port: target}
	for taken(t.spec.Ports, p) {
		p.Port, p.TargetPort = p.Port+1, target
	}
	t.spec.Ports, t.spec.VIP = append(t.spec.Ports, p), v1.VIPNone // as in ports
	return p.Port
}

// objects returns the Ingress of the service. Since allowHTTP is for a whole Ingress, routes that need it while others must not have it go
// into a second one.
func (t *traefik) objects(issuers map[string]v1.IssuerType) (all []meta.Object) {
	order := slices.SortedFunc(maps.Keys(t.routes), compareMatches)
	for _, plain := range []bool{false, true} {
		o := meta.New[v1.Ingress](t.name(t.in.Name))
		o.Spec.AccessLog, o.Spec.TrustedProxies = t.accessLog, slices.Clone(t.trustedProxies)
		if len(all) > 0 {
			o.Metadata.Name += plainSuffix
		}
		for _, m := range order {
			if r := t.routes[m]; r.plain == plain {
				if r.issuer != "" {
					r.issuer = issuers[m.host]
				}
				addRoute(&o.Spec, m, r)
			}
		}
		if len(o.Spec.Rules) > 0 && len(t.problems) == 0 {
			t.check(o, at("services", t.in.Name, "labels"))
			all = append(all, o)
		}
	}
	return all
}

// plainSuffix ends the name of the second Ingress of a service. No name of a service has a dot.
const plainSuffix = ".http"

func addRoute(spec *v1.IngressSpec, m match, r route) {
	rule := r.rule
	rule.Host, rule.Path = m.host, m.path
	if m.exact {
		rule.PathType = v1.PathExact
	}
	spec.Rules = append(spec.Rules, rule)
	if r.issuer == "" {
		return
	}
	spec.AllowHTTP = r.plain
	if !slices.ContainsFunc(spec.TLS, func(t v1.IngressTLS) bool { return t.Hosts[0] == m.host }) {
		spec.TLS = append(spec.TLS, v1.IngressTLS{Hosts: []string{m.host}, Issuer: r.issuer})
	}
}
