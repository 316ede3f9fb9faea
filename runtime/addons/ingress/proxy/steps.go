package proxy

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// steps is host.RouteSteps, prepared for requests.
type steps struct {
	v1.IngressRule
	allowed, trusted         networks
	redirectRegex, pathRegex *regexp.Regexp
	invalid                  bool
	users                    *users   // nil if there are none
	auth                     route    // has the backends of ForwardAuth
	replaced                 []string // headers that the client cannot send to the service
	log                      *accessLog
}

// passage is what the steps have found out about a request.
type passage struct {
	*steps
	client   netip.Addr
	scheme   string
	proxied  bool // a trusted proxy has named the scheme
	user     string
	granted  http.Header // the answer of ForwardAuth
	path     *url.URL    // nil unless it is rewritten
	stripped string
}

func (t *table) newSteps(r host.Route, c *config, old *table) *steps {
	from := r.Steps
	if from == nil {
		return nil
	}
	s := &steps{IngressRule: from.Rule, trusted: parseNetworks(from.TrustedProxies)}
	if s.Allow != nil {
		s.allowed = parseNetworks(s.Allow.Addresses)
	}
	if s.Redirect != nil {
		s.redirectRegex = s.compile(s.Redirect.Regex)
	}
	if a := s.BasicAuth; a != nil {
		id := passwordsID(from)
		s.users = carryOver(t.users, old.users, id, func() *users { return newUsers(c.Passwords[id]) })
		s.replaced = append(s.replaced, a.UserHeader)
	}
	if a := s.ForwardAuth; a != nil {
		s.auth.backends = t.backendsAt(from.AuthBackends, backendKey{}, old)
		s.auth.backendURL = backendURL(a.Service, s.auth.backends)
		s.replaced = append(s.replaced, a.CopyHeaders...)
	}
	if s.Rewrite != nil {
		s.pathRegex = s.compile(s.Rewrite.Regex)
	}
	if from.AccessLog {
		s.log = carryOver(t.logs, old.logs, r.Ingress, newAccessLog)
	}
	return s
}

func (s *steps) compile(text string) *regexp.Regexp {
	if text == "" {
		return nil
	}
	compiled, err := regexp.Compile(text)
	s.invalid = s.invalid || err != nil
	return compiled
}

// serveSteps is the order of the steps. Each reports whether the request goes on, and has answered it otherwise.
func (x *exchange) serveSteps(name string, httpsPort int) {
	p := &passage{steps: x.route.steps, scheme: x.port.scheme}
	p.client, _ = netip.ParseAddr(x.client())
	x.passage = p
	switch err := p.followProxies(x.in.Header); {
	case err != nil:
		x.fail(http.StatusBadRequest, err.Error())
	case p.invalid:
		x.fail(http.StatusServiceUnavailable, "the rule is invalid")
	case p.Allow != nil && !p.allowed.contain(p.client):
		x.fail(http.StatusForbidden, "the address "+p.client.String()+" is not allowed")
	case x.route.redirect && p.scheme != "https":
		if p.proxied {
			httpsPort = 0 // the client does not connect to this node
		}
		x.redirect(name, httpsPort)
	case x.passRedirect() && x.passBasicAuth() && x.passForwardAuth() && x.passRewrite():
		x.forward()
	}
}

type networks []netip.Prefix

func parseNetworks(texts []string) (all networks) {
	for _, text := range texts {
		all = append(all, v1.ParseClientNetwork(text))
	}
	return all
}

func (all networks) contain(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(n netip.Prefix) bool { return n.Contains(a) })
}

// followProxies finds the client behind trusted proxies. Each appends its peer, so all that is left of the last
// untrusted address is the client's own claim.
func (p *passage) followProxies(h http.Header) error {
	if !p.trusted.contain(p.client) {
		return nil
	}
	if schemes := headerItems(h, "X-Forwarded-Proto"); len(schemes) > 0 {
		if last := strings.ToLower(schemes[len(schemes)-1]); last == "http" || last == "https" {
			p.scheme, p.proxied = last, true
		}
	}
	for _, item := range slices.Backward(headerItems(h, "X-Forwarded-For")) {
		a, err := netip.ParseAddr(item)
		if err != nil {
			withPort, err := netip.ParseAddrPort(item)
			if err != nil {
				return errors.New("the header X-Forwarded-For is malformed")
			}
			a = withPort.Addr()
		}
		if p.client = a.Unmap().WithZone(""); !p.trusted.contain(p.client) {
			break
		}
	}
	return nil
}

func headerItems(h http.Header, name string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(h[name], ","), ",", " "))
}

// origin returns the scheme and the port that the client has used.
func (x *exchange) origin() (scheme, port string) {
	p := x.passage
	if p == nil || !p.proxied {
		return x.port.scheme, x.port.number
	}
	port = "80"
	if p.scheme == "https" {
		port = "443"
	}
	return p.scheme, cmp.Or((&url.URL{Host: x.in.Host}).Port(), port)
}

func (x *exchange) url() string { return x.passage.scheme + "://" + x.in.Host + x.in.URL.RequestURI() }

func (x *exchange) passRedirect() bool {
	r := x.passage.Redirect
	if r == nil {
		return true
	}
	from, to := x.url(), r.To
	if regex := x.passage.redirectRegex; regex != nil {
		to = regex.ReplaceAllString(from, r.To)
	}
	if to == from || to == x.in.URL.RequestURI() {
		return true
	}
	status, keepingMethod := http.StatusFound, http.StatusTemporaryRedirect
	if r.Permanent {
		status, keepingMethod = http.StatusMovedPermanently, http.StatusPermanentRedirect
	}
	if x.in.Method != http.MethodGet && x.in.Method != http.MethodHead {
		status = keepingMethod
	}
	x.Header().Set("Location", to)
	x.fail(cmp.Or(r.Status, status), "see the Location header")
	return false
}

// passRewrite works on the escaped path, so that %2F never becomes a slash.
func (x *exchange) passRewrite() bool {
	p := x.passage
	if p.Rewrite == nil {
		return true
	}
	escaped := x.in.URL.EscapedPath()
	if rest, ok := cutSegments(escaped, p.Rewrite.StripPrefix); ok {
		escaped, p.stripped = cmp.Or(rest, "/"), escapePrefix(p.Rewrite.StripPrefix)
	}
	if p.pathRegex != nil {
		escaped = p.pathRegex.ReplaceAllString(escaped, p.Rewrite.Replacement)
	}
	escaped = escapePrefix(p.Rewrite.AddPrefix) + "/" + strings.TrimPrefix(escaped, "/")
	path, err := url.PathUnescape(escaped)
	// A regex can make /files/../secret of /files../secret.
	if err != nil || strings.Contains(path, "\x00") || slices.ContainsFunc(readings(decodePath(escaped)), hasDotSegment) {
		x.fail(http.StatusBadRequest, "the rewritten path is malformed or has a dot segment")
		return false
	}
	p.path = &url.URL{Path: path, RawPath: escaped}
	keepEscapes(p.path)
	return true
}

func escapePrefix(prefix string) string {
	return (&url.URL{Path: strings.TrimSuffix(prefix, "/")}).EscapedPath()
}

// cutSegments removes the segments of a decoded prefix from an escaped path, however they are escaped there.
func cutSegments(escaped, prefix string) (rest string, ok bool) {
	prefix = strings.TrimSuffix(prefix, "/")
	n := strings.Count(prefix, "/") + 1
	segments := strings.SplitN(escaped, "/", n+1)
	if len(segments) < n {
		return "", false
	}
	if !strings.Contains(prefix, ";") { // parameters are for the service
		segments[n-1], _, _ = strings.Cut(segments[n-1], ";")
	}
	head := strings.Join(segments[:n], "/")
	decoded, err := url.PathUnescape(head)
	return escaped[len(head):], err == nil && decoded == prefix
}

// changeRequest runs after the headers named in Connection are gone, so a client cannot remove what it sets.
func (p *passage) changeRequest(out *http.Request) {
	h := out.Header
	if p.path != nil {
		out.URL.Path, out.URL.RawPath = p.path.Path, p.path.RawPath
	}
	removeHeaders(h, p.replaced...)
	if p.stripped != "" {
		h.Set("X-Forwarded-Prefix", p.stripped)
	}
	if a := p.BasicAuth; a != nil && a.UserHeader != "" {
		h.Set(a.UserHeader, p.user)
	}
	if a := p.ForwardAuth; a != nil {
		copyHeaders(h, p.granted, a.CopyHeaders)
	}
	changeHeaders(h, p.RequestHeaders)
	if value, ok := hostSetBy(p.RequestHeaders); ok {
		out.Host = value
	}
}

// hostSetBy returns the value that changes of headers, which may be nil, give the header Host.
func hostSetBy(changes *v1.IngressHeaders) (value string, ok bool) {
	if changes == nil {
		return "", false
	}
	for name, value := range changes.Set {
		if spells(name, "host") {
			return value, true
		}
	}
	return "", false
}

func (x *exchange) changeResponse(h http.Header) {
	p := x.passage
	for _, cookie := range p.granted["Set-Cookie"] { // a session that was renewed
		h.Add("Set-Cookie", cookie)
	}
	if c := p.StickyCookie; c != nil && x.backend != nil && x.stickyValue() != x.backend.cookie() {
		cookie := http.Cookie{Name: c.Name, Value: x.backend.cookie(), Path: cmp.Or(c.Path, "/"), Secure: c.Secure,
			HttpOnly: c.HTTPOnly, MaxAge: int(time.Duration(c.MaxAge).Seconds()), SameSite: sameSiteModes[c.SameSite]}
		h.Add("Set-Cookie", cookie.String())
	}
	changeHeaders(h, p.ResponseHeaders)
}

var sameSiteModes = map[string]http.SameSite{
	"Lax": http.SameSiteLaxMode, "Strict": http.SameSiteStrictMode, "None": http.SameSiteNoneMode,
}

// cookie is the same on all nodes.
func (b *backend) cookie() string { return strconv.FormatUint(weight("cookie", b.address), 36) }

func (x *exchange) stickyValue() string {
	if c, err := x.in.Cookie(x.passage.StickyCookie.Name); err == nil {
		return c.Value
	}
	return ""
}

// stickyBackend returns the backend of a route that the request's cookie names, or nil.
func (x *exchange) stickyBackend(r *route, tried []*backend) *backend {
	if x.passage == nil || x.passage.StickyCookie == nil {
		return nil
	}
	value := x.stickyValue()
	for _, b := range r.backends {
		if b.cookie() == value && !slices.Contains(tried, b) && b.usable() {
			return b
		}
	}
	return nil
}

func changeHeaders(h http.Header, changes *v1.IngressHeaders) {
	if changes == nil {
		return
	}
	removeHeaders(h, changes.Remove...)
	for name := range changes.Set {
		removeHeaders(h, name)
	}
	for name, value := range changes.Set {
		h.Set(name, value)
	}
}

// removeHeaders also removes other spellings, like Remote_User for Remote-User.
func removeHeaders(h http.Header, names ...string) {
	for have := range h {
		if slices.ContainsFunc(names, func(name string) bool { return spells(have, name) }) {
			delete(h, have)
		}
	}
}

func copyHeaders(to, from http.Header, names []string) {
	for _, name := range names {
		if values := from.Values(name); values != nil {
			to[http.CanonicalHeaderKey(name)] = values
		}
	}
}
