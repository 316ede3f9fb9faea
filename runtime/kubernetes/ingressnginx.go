package kubernetes

import (
	"cmp"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// patternCharacters tell a regular expression from a path.
const patternCharacters = `*()[]{}|$^?+\`

// nginx converts the annotations of ingress-nginx that become steps of all rules of an Ingress.
type nginx struct {
	*converter
	node  *yaml.Node // the annotations
	taken fields     // those that were converted; an option of a step that is not asked for is not among them
	steps v1.IngressRule
	// target, host and prefix are rewrite-target, upstream-vhost and x-forwarded-prefix.
	target, host, prefix string
}

// take returns the value of an annotation. An empty one may be a gap in a template, and is left to be refused.
func (x *nginx) take(name string) string {
	value := strings.TrimSpace(text(x.node, nginxPrefix+name))
	if value == "" || isNull(manifest.Child(x.node, nginxPrefix+name)) {
		return ""
	}
	x.taken[nginxPrefix+name] = readBefore
	return value
}

func (x *nginx) reject(name, format string, args ...any) {
	n := cmp.Or(manifest.Child(x.node, nginxPrefix+name), x.node)
	x.refuse(n, "metadata.annotations."+nginxPrefix+name, format, args...)
}

// constant refuses a value with variables of nginx.
func (x *nginx) constant(name, value string) string {
	if strings.Contains(value, "$") {
		x.reject(name, "has a variable that has no equivalent here")
	}
	return value
}

func (x *nginx) number(name string) int {
	n, err := strconv.Atoi(cmp.Or(x.take(name), "0"))
	if err != nil || n < 0 || n > math.MaxInt32 {
		x.reject(name, "is not a valid number")
	}
	return n
}

func commaList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// readSteps converts annotations, and adds them to the known ones.
func (x *nginx) readSteps(n *yaml.Node, known fields) {
	x.node, x.taken = n, known
	x.allow()
	x.redirect("temporal-redirect", 302, 307)
	x.redirect("permanent-redirect", 301, 308)
	x.basicAuth()
	x.forwardAuth()
	x.affinity()
	x.host = x.constant("upstream-vhost", x.take("upstream-vhost"))
	if x.target = x.take("rewrite-target"); x.target != "" {
		x.prefix = x.constant("x-forwarded-prefix", x.take("x-forwarded-prefix"))
		if strings.Contains(x.target, "$") {
			x.take("use-regex") // such a target implies it
		}
	}
}

func (x *nginx) allow() {
	for _, name := range []string{"allowlist-source-range", "whitelist-source-range"} {
		if value := x.take(name); value != "" {
			x.steps.Allow = &v1.IngressAllow{Addresses: commaList(value)}
			for _, address := range x.steps.Allow.Addresses {
				if !v1.ParseClientNetwork(address).IsValid() {
					x.reject(name, "%q is not an IP address or a network like 192.168.1.0/24", address)
				}
			}
			return
		}
	}
}

// redirect converts a redirect with a default status, which also replaces a code that is out of range.
func (x *nginx) redirect(name string, status, highest int) {
	value := x.take(name)
	if value == "" || x.steps.Redirect != nil {
		return
	}
	if code := x.number(name + "-code"); code >= 300 && code <= highest {
		status = code
	}
	if name == "temporal-redirect" && !strings.HasPrefix(strings.ToLower(value), "http") {
		x.reject(name, "has no effect in ingress-nginx unless it begins with http:// or https://")
	}
	if x.steps.Allow != nil {
		x.reject(name, "redirects all clients in ingress-nginx, but here only the allowed ones; remove the allowlist")
	}
	to, keepsPath := strings.CutSuffix(value, "$request_uri")
	r := &v1.IngressRedirect{To: x.constant(name, to), Status: status}
	if keepsPath {
		r.Regex, r.To = "^https?://[^/]*(.*)$", to+"${1}"
	}
	x.steps.Redirect = r
}

func (x *nginx) basicAuth() {
	if text(x.node, nginxPrefix+"auth-type") != "basic" {
		return
	}
	x.take("auth-type")
	x.taken[nginxPrefix+"auth-secret-type"] = x.only("auth-file")
	secret := strings.TrimPrefix(x.take("auth-secret"), x.at.namespace+"/")
	if secret == "" || strings.Contains(secret, "/") {
		x.reject("auth-secret", "has to name a Secret in the namespace of the Ingress")
	}
	x.steps.BasicAuth = &v1.IngressBasicAuth{Secret: qualify(x.at.namespace, secret), Realm: x.take("auth-realm")}
}

// serviceURL matches the URL of a Service. Its groups are the name, the namespace, the port, and the path.
var serviceURL = meta.Pattern(`^http://([-a-z0-9]+)\.([-a-z0-9]+)\.svc(?:\.cluster\.local\.?)?(?::([1-9]\d*))?(/.*)?$`)

func (x *nginx) forwardAuth() {
	address := x.take("auth-url")
	if address == "" {
		return
	}
	x.taken[nginxPrefix+"auth-method"] = x.only("GET")
	auth := &v1.IngressForwardAuth{CopyHeaders: commaList(x.take("auth-response-headers")), SignIn: x.signIn()}
	parts := serviceURL().FindStringSubmatch(address)
	if parts == nil {
		x.reject("auth-url", "has to name a Service, like http://NAME.NAMESPACE.svc.cluster.local:4180/oauth2/auth")
		return
	}
	name, namespace := parts[1], parts[2]
	auth.Service, auth.Path = serviceName(namespace, name), x.constant("auth-url", parts[4])
	auth.Port, _ = strconv.Atoi(cmp.Or(parts[3], "80")) // its range is checked with the rule
	if f, here := x.frontends[origin{namespace, "Service", name}]; here {
		auth.Service = f.service.Metadata.Name
	}
	x.steps.ForwardAuth = auth
}

// signIn converts auth-signin, to which ingress-nginx adds the URL of the request unless it has that parameter.
func (x *nginx) signIn() string {
	to := x.take("auth-signin")
	if to == "" {
		return ""
	}
	parameter := cmp.Or(x.take("auth-signin-redirect-param"), "rd")
	_, query, hasQuery := strings.Cut(to, "?")
	switch values, _ := url.ParseQuery(query); {
	case !hasQuery:
		to += "?" + parameter + "={url}"
	case values.Get(parameter) == "":
		to += "&" + parameter + "={url}"
	}
	to = strings.NewReplacer("$http_host", "{host}", "$host", "{host}", "$escaped_request_uri", "{uri}").Replace(to)
	return x.constant("auth-signin", strings.ReplaceAll(to, "=$scheme://{host}{uri}", "={url}"))
}

func (x *nginx) affinity() {
	if text(x.node, nginxPrefix+"affinity") != "cookie" {
		return
	}
	x.take("affinity")
	x.taken[nginxPrefix+"affinity-mode"] = x.ignored("a browser stays with its task while that is ready", "persistent")
	age := cmp.Or(x.number("session-cookie-max-age"), x.number("session-cookie-expires"))
	secure, _ := strconv.ParseBool(x.take("session-cookie-secure"))
	x.steps.StickyCookie = &v1.IngressStickyCookie{
		Name:     cmp.Or(x.take("session-cookie-name"), "INGRESSCOOKIE"),
		Path:     x.take("session-cookie-path"),
		MaxAge:   meta.Duration(time.Duration(age) * time.Second),
		Secure:   secure,
		HTTPOnly: true,
		SameSite: x.take("session-cookie-samesite"),
	}
}

// rewrite converts rewrite-target for a rule, and reports whether it has replaced a pattern by the prefix that it
// stands for.
func (x *nginx) rewrite(r *v1.IngressRule) (wasPattern bool) {
	if x.target == "" || x.target == cmp.Or(r.Path, "/") {
		return false
	}
	prefix, wasPattern := strings.CutSuffix(r.Path, "(/|$)(.*)")
	rest := "/$2"
	if r.Path == "/(.*)" || r.Path == "/?(.*)" {
		prefix, rest, wasPattern = "", "/$1", true
	}
	added, keepsRest := strings.CutSuffix(x.target, rest)
	isPlain := x.target[0] == '/' && !strings.ContainsAny(prefix+added, patternCharacters)
	switch {
	case !isPlain, keepsRest != wasPattern, wasPattern && strings.HasSuffix(prefix, "/"):
		x.reject("rewrite-target", "has no equivalent here for the path %q; "+
			"a path like /api(/|$)(.*) with a target like /$2 has one", r.Path)
	case wasPattern:
		r.Rewrite = &v1.IngressRewrite{StripPrefix: prefix, AddPrefix: added}
	default: // nginx replaces the whole path
		r.Rewrite = &v1.IngressRewrite{Regex: "^.*$", Replacement: x.target}
	}
	r.Path = prefix
	return wasPattern
}

// addSteps gives a rule the other steps. It gets copies of those that differ between rules, or are renamed later.
func (x *nginx) addSteps(r *v1.IngressRule, httpsOnly bool) {
	r.Allow, r.Redirect = x.steps.Allow, x.steps.Redirect
	headers := v1.IngressHeaders{Set: map[string]string{}}
	if auth := x.steps.BasicAuth; auth != nil {
		r.BasicAuth = new(*auth)
		headers.Remove = []string{"Authorization"} // as ingress-nginx does
	}
	if auth := x.steps.ForwardAuth; auth != nil {
		r.ForwardAuth = new(*auth)
	}
	if cookie := x.steps.StickyCookie; cookie != nil {
		r.StickyCookie = new(*cookie)
		r.StickyCookie.Path = cmp.Or(cookie.Path, r.Path)
		r.StickyCookie.Secure = cookie.Secure || httpsOnly
	}
	if x.host != "" {
		headers.Set["Host"] = x.host
	}
	switch {
	case r.Rewrite == nil:
	case x.prefix != "":
		headers.Set["X-Forwarded-Prefix"] = x.prefix
	case r.Rewrite.StripPrefix != "":
		headers.Remove = append(headers.Remove, "X-Forwarded-Prefix")
	}
	if len(headers.Set) == 0 {
		headers.Set = nil
	}
	if headers.Set != nil || headers.Remove != nil {
		r.RequestHeaders = &headers
	}
}

// checkRewrittenHosts refuses a protected path whose service another rule opens. With one rewrite-target,
// ingress-nginx matches all paths of the host as patterns in any case, so /admin also protects /ADMIN.
func (in *ingress) checkRewrittenHosts() {
	for _, host := range append(in.spec.Hosts(), "") {
		rules := in.rulesOf(host)
		if !slices.ContainsFunc(rules, func(r v1.IngressRule) bool { return r.Rewrite != nil }) {
			continue
		}
		for _, r := range rules {
			bypasses := func(other v1.IngressRule) bool {
				above := other.PathType != v1.PathExact && strings.HasPrefix(r.Path, other.Path+"/")
				return above && other.Service == r.Service && !reflect.DeepEqual(guards(r), guards(other))
			}
			if r.IsProtected() && slices.ContainsFunc(rules, bypasses) {
				in.refuse(in.at.node, "spec.rules", "with %srewrite-target on its host, %s is also protected in "+
					"capitals, which here would reach the service by a shorter path", nginxPrefix, r.Route())
				return
			}
			if i := slices.IndexFunc(rules, func(other v1.IngressRule) bool { return in.shadows(r, other) }); i >= 0 {
				in.refuse(in.at.node, "spec.rules", "in ingress-nginx the longer pattern %q gets the requests for %s, "+
					"which here would get them itself; remove that rule, or write it as a pattern, too",
					in.writtenPaths[r.Route()], rules[i].Route())
				return
			}
		}
	}
}

// shadows reports whether r takes the requests of a rule below it in ingress-nginx, which tries the
// longest written path first, and of two equally long ones the later in the alphabet.
func (in *ingress) shadows(r, other v1.IngressRule) bool {
	a, b := in.writtenPaths[r.Route()], in.writtenPaths[other.Route()]
	isFirst := cmp.Or(len(a)-len(b), strings.Compare(a, b)) > 0
	isAbove := strings.HasSuffix(a, "(.*)") && strings.HasPrefix(other.Path+"/", r.Path+"/")
	return isFirst && isAbove
}

func guards(r v1.IngressRule) []any { return []any{r.Allow, r.BasicAuth, r.ForwardAuth} }

// rulesOf returns the rules for a host in this Ingress and those before it.
func (in *ingress) rulesOf(host string) (all []v1.IngressRule) {
	add := func(spec *v1.IngressSpec) {
		for _, r := range spec.Rules {
			if r.Host == host {
				all = append(all, r)
			}
		}
	}
	add(in.spec)
	for _, o := range in.objects {
		if other, ok := o.(*v1.Ingress); ok {
			add(&other.Spec)
		}
	}
	return all
}

// nameAuthentication makes a rule authenticate with the names that objects have in the cluster.
func (k *keeper) nameAuthentication(namespace string, r *v1.IngressRule, renamed map[string]*v1.Service) {
	if auth := r.BasicAuth; auth != nil {
		auth.Secret = k.dataName(namespace, v1.SecretKind.Name, auth.Secret)
	}
	switch auth := r.ForwardAuth; {
	case auth == nil:
	case renamed[auth.Service] != nil:
		auth.Service = renamed[auth.Service].Metadata.Name
	case namespace == defaultNamespace || strings.HasPrefix(auth.Service, namespace+"-"): // it may be in another one
		auth.Service = k.backendName(namespace, auth.Service)
	}
}
