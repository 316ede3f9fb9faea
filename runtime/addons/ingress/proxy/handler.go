package proxy

import (
	"net/http"
	"strconv"
	"strings"
)

const challengePath = "/.well-known/acme-challenge/"

func (p *port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := p.begin(w, r)
	defer x.finish()
	t := p.table.Load()
	name, ok := hostName(r.Host)
	switch {
	case r.Method == http.MethodConnect:
		x.fail(http.StatusMethodNotAllowed, "this is not a forward proxy")
		return
	case !ok:
		x.fail(http.StatusBadRequest, "the Host header is malformed")
		return
	case len(r.URL.Path) > maxPathBytes:
		x.fail(http.StatusRequestURITooLong, "the path is longer than "+strconv.Itoa(maxPathBytes)+" bytes")
		return
	}
	if answer, ok := t.challenge(name, r); ok {
		x.reply(http.StatusOK, answer)
		return
	}
	keepEscapes(r.URL)
	var err error
	switch x.route, err = t.route(name, r.URL); {
	case err != nil:
		x.fail(http.StatusBadRequest, err.Error())
	case x.route == nil:
		x.fail(http.StatusNotFound, "no ingress has a rule for this host and path")
	case x.route.steps != nil:
		x.serveSteps(name, t.httpsPort)
	case x.route.redirect && !p.secure:
		x.redirect(name, t.httpsPort)
	default:
		x.forward()
	}
}

// hostName returns the name in a Host header as routes have it. It refuses what a backend could take for another name.
func hostName(header string) (name string, ok bool) {
	name = header
	if colon := strings.LastIndexByte(header, ':'); colon > strings.LastIndexByte(header, ']') {
		if name = header[:colon]; strings.Trim(header[colon+1:], "0123456789") != "" {
			return "", false
		}
	}
	if address, ok := strings.CutPrefix(name, "["); ok {
		return name, strings.HasSuffix(address, "]") && only(address[:len(address)-1], ":.")
	}
	return strings.ToLower(strings.TrimSuffix(name, ".")), only(name, ".-_")
}

// only reports whether s consists of ASCII letters, digits and the bytes of others.
func only(s, others string) bool {
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && strings.IndexByte(others, s[i]) < 0 {
			return false
		}
	}
	return true
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// challenge returns the answer to an HTTP-01 challenge (RFC 8555, section 8.3). A token has at least 128 bits in base64url.
func (t *table) challenge(name string, r *http.Request) (answer string, ok bool) {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok || r.Method != http.MethodGet || len(token) < 22 || len(token) > 256 || !only(token, "-_") {
		return "", false
	}
	thumbprint, ok := t.challenges[name]
	return token + "." + thumbprint, ok
}

func (x *exchange) redirect(name string, port int) {
	if name == "" {
		x.fail(http.StatusBadRequest, "the request has no Host header")
		return
	}
	if port != 443 && port != 0 {
		name += ":" + strconv.Itoa(port)
	}
	x.Header().Set("Location", "https://"+name+x.in.URL.RequestURI())
	x.fail(http.StatusPermanentRedirect, "use HTTPS")
}

// fail answers with a status and its cause. Anybody may read that, so it names nothing inside the cluster.
func (x *exchange) fail(status int, cause string) {
	x.reply(status, strconv.Itoa(status)+" "+http.StatusText(status)+": "+cause+"\n")
}

func (x *exchange) reply(status int, text string) {
	h := x.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	x.WriteHeader(status)
	_, _ = x.Write([]byte(text))
}
