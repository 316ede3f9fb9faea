package v1

import (
	"cmp"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
)

// IngressAllow limits who may use a rule.
type IngressAllow struct {
	// Addresses are IP addresses and networks, like 192.168.1.0/24. Other clients get 403.
	Addresses []string `json:"addresses" project:"confined"`
}

// IngressRedirect answers requests with a redirect.
type IngressRedirect struct {
	// Regex is a regular expression (RE2) for the URL, with scheme, host and query. Requests that do not match go on
	// to the service. Default: all are redirected.
	Regex string `json:"regex,omitempty" project:"confined"`
	// To is the new URL. With regex it replaces each match, and ${1} stands for the first group.
	To string `json:"to" project:"confined"`
	// Status is 301, 302, 303, 307 or 308. Default: 302 for GET and HEAD, and 307 for other methods.
	Status int `json:"status,omitempty" project:"confined"`
	// Permanent changes the default of status to 301 and 308.
	Permanent bool `json:"permanent,omitempty" project:"confined"`
}

// IngressBasicAuth asks for a user name and a password.
type IngressBasicAuth struct {
	// Secret is the name of a Secret with an htpasswd file. Its hashes are bcrypt, MD5 ($apr1$, $1$) or {SHA}.
	Secret string `json:"secret"`
	// Key is the key of the file in the Secret. Default: auth.
	Key string `json:"key,omitempty" project:"confined"`
	// Realm is the name under which browsers remember the password. Default: Restricted.
	Realm string `json:"realm,omitempty" project:"confined"`
	// UserHeader is a header in which the service gets the name of the user. Default: none.
	UserHeader string `json:"userHeader,omitempty" project:"confined"`
}

// FileKey returns the key of the htpasswd file in the Secret.
func (a *IngressBasicAuth) FileKey() string { return cmp.Or(a.Key, "auth") }

// IngressForwardAuth asks a service about each request.
type IngressForwardAuth struct {
	// Service gets a GET with the headers of each request. 2xx admits the request; other answers go to the client.
	Service string `json:"service"`
	// Port is one of the ports of that service. Default: its only TCP port.
	Port int `json:"port,omitempty" project:"confined"`
	// Path is the path of the GET, and may have a query. Default: /.
	Path string `json:"path,omitempty" project:"confined"`
	// SendHeaders are the headers of the client that are sent with it. Default: all.
	SendHeaders []string `json:"sendHeaders,omitempty" project:"confined"`
	// CopyHeaders are copied from its answer to the request, like Remote-User. Clients cannot send them.
	CopyHeaders []string `json:"copyHeaders,omitempty" project:"confined"`
	// SignIn is a URL to which the client is redirected in place of a 401. In it, {url} stands for the escaped URL of
	// the request, {uri} for its escaped path and query, and {host} for its host.
	SignIn string `json:"signIn,omitempty" project:"confined"`
}

// IngressRewrite changes the path, in the order of the fields. The query stays.
type IngressRewrite struct {
	// StripPrefix is removed from paths that begin with these segments, and is sent as X-Forwarded-Prefix.
	StripPrefix string `json:"stripPrefix,omitempty" project:"confined"`
	// Regex is a regular expression (RE2) for the path, with its escapes.
	Regex string `json:"regex,omitempty" project:"confined"`
	// Replacement replaces each match of regex. ${1} stands for the first group.
	Replacement string `json:"replacement,omitempty" project:"confined"`
	// AddPrefix is put before the path.
	AddPrefix string `json:"addPrefix,omitempty" project:"confined"`
}

// IngressHeaders changes the headers of requests or responses.
type IngressHeaders struct {
	// Remove are the names of headers that are removed.
	Remove []string `json:"remove,omitempty" project:"confined"`
	// Set has headers by name. They replace those of the same name.
	Set map[string]string `json:"set,omitempty" project:"confined"`
}

// IngressStickyCookie keeps a browser with one task.
type IngressStickyCookie struct {
	// Name is the name of the cookie. Each service of a host needs its own.
	Name string `json:"name" project:"confined"`
	// Path is its attribute Path. Default: /.
	Path string `json:"path,omitempty" project:"confined"`
	// MaxAge is how long a browser keeps it. Default: until the browser is closed.
	MaxAge meta.Duration `json:"maxAge,omitempty" project:"confined"`
	// Secure keeps browsers from sending it without TLS.
	Secure bool `json:"secure,omitempty" project:"confined"`
	// HTTPOnly hides it from scripts.
	HTTPOnly bool `json:"httpOnly,omitempty" project:"confined"`
	// SameSite is Lax, Strict or None. Default: the browser decides.
	SameSite string `json:"sameSite,omitempty" project:"confined"`
}

// IsProtected reports whether a rule admits only some clients.
func (r IngressRule) IsProtected() bool {
	hasLogin := r.BasicAuth != nil || r.ForwardAuth != nil || r.UI != nil
	return r.Allow != nil || hasLogin
}

// HasSteps reports whether a rule does more than pass requests on.
func (r IngressRule) HasSteps() bool {
	changes := r.Rewrite != nil || r.RequestHeaders != nil || r.ResponseHeaders != nil
	return r.IsProtected() || changes || r.Redirect != nil || r.StickyCookie != nil
}

// Targets returns the rule and, with forwardAuth, a rule for the same route that leads to that service.
// A rule with ui has none.
func (r IngressRule) Targets() []IngressRule {
	if r.UI != nil {
		return nil
	}
	if a := r.ForwardAuth; a != nil {
		return []IngressRule{r, {Host: r.Host, Path: r.Path, PathType: r.PathType, Service: a.Service, Port: a.Port}}
	}
	return []IngressRule{r}
}

// PasswordSecrets returns the Secrets of basicAuth, sorted.
func (s *IngressSpec) PasswordSecrets() (names []string) {
	for _, r := range s.Rules {
		if r.BasicAuth != nil {
			names = append(names, r.BasicAuth.Secret)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ParseClientNetwork parses an item of allow.addresses or trustedProxies. The result is invalid if the text is.
func ParseClientNetwork(text string) netip.Prefix {
	network, _ := netip.ParsePrefix(text)
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		network = netip.PrefixFrom(a, a.BitLen())
	}
	if network.Addr().Is4In6() {
		return netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
	}
	return network
}

func checkClientNetworks(p *meta.Problems, at string, all []string) {
	for i, text := range all {
		if !ParseClientNetwork(text).IsValid() {
			p.Add(at+index(i), "%q is not an IP address or a network like 192.168.1.0/24", text)
		}
	}
}

func (r IngressRule) checkSteps(p *meta.Problems, at string) {
	r.Allow.check(p, at+".allow")
	r.Redirect.check(p, at+".redirect")
	r.BasicAuth.check(p, at+".basicAuth")
	r.ForwardAuth.check(p, at+".forwardAuth")
	r.Rewrite.check(p, at+".rewrite")
	r.RequestHeaders.check(p, at+".requestHeaders")
	r.StickyCookie.check(p, at+".stickyCookie")
	r.ResponseHeaders.check(p, at+".responseHeaders")
}

func (a *IngressAllow) check(p *meta.Problems, at string) {
	if a == nil {
		return
	}
	if len(a.Addresses) == 0 {
		p.Add(at+".addresses", "is required, like [192.168.1.0/24]")
	}
	checkClientNetworks(p, at+".addresses", a.Addresses)
}

func (r *IngressRedirect) check(p *meta.Problems, at string) {
	if r == nil {
		return
	}
	checkRuleRegex(p, at+".regex", r.Regex)
	if r.To == "" {
		p.Add(at+".to", "is required, like https://example.org/")
	}
	checkRuleText(p, at+".to", r.To)
	if !slices.Contains([]int{0, 301, 302, 303, 307, 308}, r.Status) {
		p.Add(at+".status", "%d is not a redirect; write 301, 302, 303, 307 or 308", r.Status)
	}
}

func (a *IngressBasicAuth) check(p *meta.Problems, at string) {
	if a == nil {
		return
	}
	if why := meta.CheckName(a.Secret); why != "" {
		p.Add(at+".secret", "%s", why)
	}
	checkRuleText(p, at+".realm", a.Realm)
	if a.UserHeader != "" {
		checkRuleHeader(p, at+".userHeader", a.UserHeader)
	}
}

func (a *IngressForwardAuth) check(p *meta.Problems, at string) {
	if a == nil {
		return
	}
	if why := meta.CheckName(a.Service); why != "" {
		p.Add(at+".service", "%s", why)
	}
	if a.Port != 0 {
		checkPort(p, at+".port", a.Port)
	}
	path := cmp.Or(a.Path, "/")
	if _, err := url.ParseRequestURI(path); err != nil || path[0] != '/' || strings.ContainsAny(path, " #") {
		p.Add(at+".path", "%q is not a path like /api/verify", path)
	}
	for i, name := range a.SendHeaders {
		checkRuleHeader(p, at+".sendHeaders"+index(i), name)
	}
	for i, name := range a.CopyHeaders {
		checkRuleHeader(p, at+".copyHeaders"+index(i), name)
	}
	checkRuleText(p, at+".signIn", a.SignIn)
}

func (r *IngressRewrite) check(p *meta.Problems, at string) {
	if r == nil {
		return
	}
	checkRulePath(p, at+".stripPrefix", cmp.Or(r.StripPrefix, "/"))
	checkRulePath(p, at+".addPrefix", cmp.Or(r.AddPrefix, "/"))
	checkRuleRegex(p, at+".regex", r.Regex)
	checkRuleText(p, at+".replacement", r.Replacement)
	if _, err := url.PathUnescape(r.Replacement); err != nil || strings.ContainsAny(r.Replacement, "?#") {
		p.Add(at+".replacement", "%q is not a path; a query cannot be added", r.Replacement)
	}
	if r.Regex == "" && r.Replacement != "" {
		p.Add(at+".regex", "is required with replacement; ^.*$ matches the whole path")
	}
}

func (h *IngressHeaders) check(p *meta.Problems, at string) {
	if h == nil {
		return
	}
	for i, name := range h.Remove {
		checkRuleHeader(p, at+".remove"+index(i), name)
	}
	seen := map[string]bool{}
	for _, name := range meta.SortedKeys(h.Set) {
		checkRuleHeader(p, at+".set."+name, name)
		checkRuleText(p, at+".set."+name, h.Set[name])
		if seen[strings.ToLower(name)] {
			p.Add(at+".set."+name, "is set twice; the case of a name makes no difference")
		}
		seen[strings.ToLower(name)] = true
	}
}

func (c *IngressStickyCookie) check(p *meta.Problems, at string) {
	if c == nil {
		return
	}
	if !isHTTPToken(c.Name) {
		p.Add(at+".name", "%q is not the name of a cookie, like shop-task", c.Name)
	}
	checkRulePath(p, at+".path", cmp.Or(c.Path, "/"))
	if strings.ContainsFunc(c.Path, func(c rune) bool { return c == ';' || c > '~' }) {
		p.Add(at+".path", "%q is not the path of a cookie, which is ASCII without a semicolon; use a shorter one", c.Path)
	}
	if c.MaxAge != 0 && time.Duration(c.MaxAge) < time.Second {
		p.Add(at+".maxAge", "must be at least 1s")
	}
	if modes := []string{"Lax", "Strict", "None"}; c.SameSite != "" && !slices.Contains(modes, c.SameSite) {
		p.Add(at+".sameSite", "%s", notAllowed(c.SameSite, modes))
	}
}

func checkRuleRegex(p *meta.Problems, at, text string) {
	if len(text) > MaxIngressPath {
		p.Add(at, "has %d bytes; at most %d are allowed", len(text), MaxIngressPath)
	} else if _, err := regexp.Compile(text); err != nil {
		p.Add(at, "%v", err)
	}
}

func checkRuleText(p *meta.Problems, at, text string) {
	if strings.ContainsFunc(text, unicode.IsControl) {
		p.Add(at, "must be one line without control characters")
	}
}

func checkRuleHeader(p *meta.Problems, at, name string) {
	framing := []string{"connection", "content-length", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"}
	if !isHTTPToken(name) {
		p.Add(at, "%q is not the name of a header", name)
	} else if slices.Contains(framing, strings.ToLower(name)) {
		p.Add(at, "the ingress handles %s itself, also for WebSockets; leave it out", name)
	}
}

func isHTTPToken(text string) bool {
	isOther := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c) }
	return text != "" && !strings.ContainsFunc(text, isOther)
}
