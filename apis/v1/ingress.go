package v1

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
)

// Ingress routes HTTP and HTTPS requests to services by host name and path.
type Ingress = meta.Resource[IngressSpec, IngressStatus]

// IngressSpec says which requests go to which service, and on which nodes.
type IngressSpec struct {
	// Rules are the routes. A request matches the rule with the most specific host and, among those, the longest path.
	Rules []IngressRule `json:"rules" project:"confined"`
	// TLS configures where the certificates of hosts come from. Default: none, and the hosts are served over HTTP only.
	TLS []IngressTLS `json:"tls,omitempty" project:"confined"`
	// AllowHTTP serves the rules over plain HTTP too, even if their host has TLS settings in this or another Ingress. Default: such requests are
	// redirected to HTTPS.
	AllowHTTP bool `json:"allowHTTP,omitempty" project:"confined"`
	// Nodes selects the nodes that serve the rules. Default: all.
	Nodes NodeSelector `json:"nodes,omitzero" project:"confined"`
	// TrustedProxies are the addresses and networks of proxies in front of the nodes. Their X-Forwarded-For and
	// X-Forwarded-Proto name the client and its scheme. Default: none.
	TrustedProxies []string `json:"trustedProxies,omitempty" project:"confined"`
	// AccessLog makes each node keep the latest requests in memory.
	AccessLog bool `json:"accessLog,omitempty" project:"confined"`
}

// IngressRule routes the requests for a host and a path to a port of a service.
// The fields from Allow on are steps, which a request passes in that order.
type IngressRule struct {
	// Host is a name such as shop.example.org, or a wildcard such as *.example.org, which matches one additional label. Default: any host that no
	// other rule names.
	Host string `json:"host,omitempty" project:"confined"`
	// Path is the URL path, matched segment by segment: /api matches /api and /api/orders, but not /apis. Default /.
	Path string `json:"path,omitempty" project:"confined"`
	// PathType is how the path is matched: Prefix or Exact. Default Prefix.
	PathType PathType `json:"pathType,omitempty" project:"confined"`
	// Service is the name of the service whose ready tasks get the requests. It is required without ui.
	Service string `json:"service,omitempty"`
	// UI serves the page of warrenctl ui in place of a service, at the whole host and only on managers. Only admins
	// may write an Ingress that has it.
	UI *IngressUI `json:"ui,omitempty"`
	// Port is one of the ports of the service. Default: its only TCP port, which the rule keeps if the service gets others.
	Port int `json:"port,omitempty" project:"confined"`
	// Protocol is the protocol between the ingress and the tasks: HTTP, H2C for HTTP/2 without TLS, or HTTPS, which
	// accepts any certificate. Default HTTP, with H2C for gRPC requests.
	Protocol BackendProtocol `json:"protocol,omitempty" project:"confined"`

	// Allow admits only clients with certain addresses.
	Allow *IngressAllow `json:"allow,omitempty" project:"confined"`
	// Redirect answers with a redirect, before any authentication.
	Redirect *IngressRedirect `json:"redirect,omitempty" project:"confined"`
	// BasicAuth asks for a user name and a password.
	BasicAuth *IngressBasicAuth `json:"basicAuth,omitempty" project:"confined"`
	// ForwardAuth asks another service whether to admit each request.
	ForwardAuth *IngressForwardAuth `json:"forwardAuth,omitempty" project:"confined"`
	// Rewrite changes the path that the service gets.
	Rewrite *IngressRewrite `json:"rewrite,omitempty" project:"confined"`
	// RequestHeaders changes the headers that the service gets, including Host.
	RequestHeaders *IngressHeaders `json:"requestHeaders,omitempty" project:"confined"`
	// StickyCookie sends all requests of a browser to one task.
	StickyCookie *IngressStickyCookie `json:"stickyCookie,omitempty" project:"confined"`
	// ResponseHeaders changes the headers of all responses.
	ResponseHeaders *IngressHeaders `json:"responseHeaders,omitempty" project:"confined"`
}

// PathType says how the path of a rule is matched.
type PathType string

// The values of PathType.
const (
	PathPrefix PathType = "Prefix"
	PathExact  PathType = "Exact"
)

// BackendProtocol is the protocol between the ingress and tasks.
type BackendProtocol string

// The values of BackendProtocol.
const (
	BackendHTTP BackendProtocol = "HTTP"
	BackendH2C  BackendProtocol = "H2C"
	// BackendHTTPS does not verify the certificates of the tasks.
	BackendHTTPS BackendProtocol = "HTTPS"
)

// Kind implements meta.Spec.
func (*IngressSpec) Kind() string { return "Ingress" }

// Default implements meta.Spec.
func (s *IngressSpec) Default() {
	for i := range s.Rules {
		r := &s.Rules[i]
		r.Path, r.PathType, r.Protocol = cmp.Or(r.Path, "/"), cmp.Or(r.PathType, PathPrefix), cmp.Or(r.Protocol, BackendHTTP)
	}
	s.defaultTLS()
	s.defaultUI()
}

// Limits of an Ingress.
const (
	MaxIngressRules = 1000
	MaxIngressPath  = 1024
)

// Validate implements meta.Spec.
func (s *IngressSpec) Validate(p *meta.Problems, at string) {
	switch n := len(s.Rules); {
	case n == 0:
		p.Add(at+".rules", "is required, like [{host: shop.example.org, service: web}]")
	case n > MaxIngressRules:
		p.Add(at+".rules", "has %d rules; at most %d are allowed, so put the others into another Ingress", n, MaxIngressRules)
		return
	}
	first := map[string]int{}
	for i, r := range s.Rules {
		here := at + ".rules" + index(i)
		r.check(p, here)
		if j, twice := first[r.Route()]; twice {
			p.Add(here, "%s is also in rules[%d]; leave out one of them", r.Route(), j)
		} else {
			first[r.Route()] = i
		}
	}
	s.checkTLS(p, at+".tls")
	s.checkUI(p, at)
	checkClientNetworks(p, at+".trustedProxies", s.TrustedProxies)
	s.Nodes.check(p, at+".nodes")
}

func (r IngressRule) check(p *meta.Problems, at string) {
	if r.Host != "" && !isRuleHost(r.Host) {
		p.Add(at+".host", "%q is not a valid host; write a name in lower case without scheme and port, like shop.example.org or *.example.org", r.Host)
	}
	checkRulePath(p, at+".path", r.Path)
	r.checkSteps(p, at)
	if types := []string{string(PathPrefix), string(PathExact)}; !slices.Contains(types, string(r.PathType)) {
		p.Add(at+".pathType", "%s", notAllowed(string(r.PathType), types))
	}
	switch why := meta.CheckName(r.Service); {
	case r.UI != nil:
	case r.Service == "":
		p.Add(at+".service", "is required: the name of the service that gets the requests")
	case why != "":
		p.Add(at+".service", "%s", why)
	}
	if r.Port != 0 {
		checkPort(p, at+".port", r.Port)
	}
	protocols := []string{string(BackendHTTP), string(BackendH2C), string(BackendHTTPS)}
	if !slices.Contains(protocols, string(r.Protocol)) {
		p.Add(at+".protocol", "%s", notAllowed(string(r.Protocol), protocols))
	}
}

func checkRulePath(p *meta.Problems, at, text string) {
	switch {
	case len(text) > MaxIngressPath:
		p.Add(at, "has %d bytes; at most %d are allowed", len(text), MaxIngressPath)
	case !strings.HasPrefix(text, "/"):
		p.Add(at, "%q must begin with /", text)
	case strings.ContainsAny(text, `*?#%\`) || strings.ContainsFunc(text, unicode.IsControl):
		p.Add(at, "%q is not a plain path; patterns, queries and escapes are not supported, and /api also matches everything below it", text)
	case strings.Contains(text, "//") || strings.Contains(text+"/", "/./") || strings.Contains(text+"/", "/../"):
		p.Add(at, "%q has an empty segment, . or ..; write %s", text, path.Clean(text))
	}
}

// isRuleHost reports whether a text is a DNS name in lower case, perhaps after "*.", or an IPv4 address.
func isRuleHost(host string) bool {
	for label := range strings.SplitSeq(strings.TrimPrefix(host, "*."), ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || strings.Trim(label, "-") != label {
			return false
		}
	}
	return len(host) <= 253
}

// Route names the requests that a rule matches, like shop.example.org/api. Two rules match the same ones only if it is equal.
func (r IngressRule) Route() string {
	host := cmp.Or(r.Host, "*")
	if r.PathType == PathExact {
		return host + r.Path + " (exact)"
	}
	return host + cmp.Or(strings.TrimSuffix(r.Path, "/"), "/")
}

// TargetPort returns the port of the tasks that get the requests of a rule, given the VIP of its service.
func (r IngressRule) TargetPort(v *VIPSpec) (int, error) {
	targets := map[int]int{} // by port
	for _, n := range v.NodePorts {
		if n.Protocol == TCP && (n.Count == 1 || r.Port >= n.TargetPort && r.Port < n.TargetPort+n.Count) {
			port := min(max(r.Port, n.TargetPort), n.TargetPort+n.Count-1)
			targets[port] = port
		}
	}
	for _, p := range v.Ports {
		if p.Protocol == TCP {
			delete(targets, p.TargetPort) // it is only published, and has this port besides
		}
	}
	for _, p := range v.Ports {
		if p.Protocol == TCP {
			targets[p.Port] = p.TargetPort
		}
	}
	ports := slices.Sorted(maps.Keys(targets))
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ", ")
	switch target, ok := targets[cmp.Or(r.Port, v.DefaultPort)]; {
	case ok:
		return target, nil
	case r.Port != 0 && v.AllPortsAddress != "":
		return r.Port, nil
	case r.Port == 0 && len(ports) == 1:
		return targets[ports[0]], nil
	case len(ports) == 0 && v.AllPortsAddress != "":
		return 0, fmt.Errorf("service %s declares no TCP port; name one in the rule", r.Service)
	case len(ports) == 0:
		return 0, fmt.Errorf("service %s has no TCP port; add one to its ports", r.Service)
	case r.Port == 0:
		return 0, fmt.Errorf("service %s has the TCP ports %s; name one in the rule", r.Service, list)
	}
	return 0, fmt.Errorf("service %s has no TCP port %d, only %s", r.Service, r.Port, list)
}

// References implements meta.Referrer. Services are not among them: a rule without its service answers 503.
func (s *IngressSpec) References() []meta.Key {
	keys := s.tlsReferences()
	for _, name := range s.PasswordSecrets() {
		if key := (meta.Key{Kind: "Secret", Name: name}); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Hosts returns the hosts that the rules name, sorted.
func (s *IngressSpec) Hosts() (hosts []string) {
	for _, r := range s.Rules {
		if r.Host != "" {
			hosts = append(hosts, r.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// Services returns the services that the rules name, sorted.
func (s *IngressSpec) Services() (names []string) {
	for _, r := range s.Rules {
		for _, t := range r.Targets() {
			names = append(names, t.Service)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// CompareIngresses orders Ingresses by age, but those with ui first. Of two that have the same route, or a certificate
// for the same host, the first one counts.
func CompareIngresses(a, b *Ingress) int {
	return cmp.Or(uiRank(a)-uiRank(b), cmp.Compare(a.Metadata.UID, b.Metadata.UID), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
}

func ingressClaims(o meta.Object) []meta.Claim {
	rules := o.(*Ingress).Spec.Rules
	all := make([]meta.Claim, len(rules))
	for i, r := range rules {
		all[i] = meta.Claim{At: "spec.rules" + index(i), What: "the route " + r.Route()}
	}
	return append(all, o.(*Ingress).Spec.hostClaims()...)
}

// Indexes of Ingresses, beside ByService and BySource.
const (
	ByRoute  = "route"  // IngressRule.Route of each rule
	ByReason = "reason" // of the condition Ready
	ByServed = "served" // status.served: true or false
)

func ingressIndex(o meta.Object) []meta.IndexEntry {
	i := o.(*Ingress)
	all, seen := []meta.IndexEntry{{Index: ByReason, Value: i.Status.Conditions.Find(ConditionReady).Reason}}, map[meta.IndexEntry]bool{}
	add := func(index, value string) {
		if e := (meta.IndexEntry{Index: index, Value: value}); !seen[e] {
			seen[e], all = true, append(all, e)
		}
	}
	add(ByServed, strconv.FormatBool(i.Status.Served))
	for _, r := range i.Spec.Rules {
		add(ByRoute, r.Route())
		for _, t := range r.Targets() {
			add(ByService, t.Service)
		}
	}
	for _, name := range i.Spec.PasswordSecrets() {
		add(BySource, meta.Key{Kind: "Secret", Name: name}.String())
	}
	for _, t := range TLSSources(i) {
		add(BySource, t.Source.String())
	}
	return all
}

// abbreviate joins the first few names, for tables.
func abbreviate(names []string) string {
	const shown = 3
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ","), len(names)-shown)
	}
	return strings.Join(names, ",")
}

var ingressColumns = []meta.Column{
	column("STATE", func(i *Ingress, _ time.Time) string {
		if c := IngressReady(i); c.Status != meta.True {
			return c.Reason
		}
		return ConditionReady
	}),
	column("HOSTS", func(i *Ingress, _ time.Time) string { return cmp.Or(abbreviate(i.Spec.Hosts()), "*") }),
	column("SERVICES", func(i *Ingress, _ time.Time) string {
		if i.Spec.UIHost() != "" {
			return "(ui)"
		}
		return abbreviate(i.Spec.Services())
	}),
	column("TLS", func(i *Ingress, _ time.Time) string {
		var from []string
		for _, t := range i.Spec.TLS {
			from = append(from, cmp.Or(t.Secret, string(t.Issuer)))
		}
		slices.Sort(from)
		return cmp.Or(abbreviate(slices.Compact(from)), "-")
	}),
	column("AGE", func(i *Ingress, now time.Time) string { return Age(i.Metadata.Created, now) }),
	wideColumn("NODES", func(i *Ingress, _ time.Time) string {
		return cmp.Or(strings.Join(i.Spec.Nodes.Constraints, ","), "all")
	}),
}

// IngressKind describes the kind Ingress.
var IngressKind = meta.Define[IngressSpec, IngressStatus](meta.Kind{Plural: "ingresses", Short: []string{"ing"}, Columns: ingressColumns,
	UserWrites: true, Claims: ingressClaims, Index: ingressIndex, CheckPermissions: ingressPermit})
