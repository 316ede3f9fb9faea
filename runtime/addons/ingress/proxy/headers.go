package proxy

import (
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
)

// rewrite makes the request for the backend. Its Host, path and query stay as they are, unless a step changes them.
func (x *exchange) rewrite(r *httputil.ProxyRequest) {
	out := r.Out
	out.URL.User = nil
	out.URL.RawQuery = r.In.URL.RawQuery // ReverseProxy drops parameters that Go cannot parse, but no route depends on them
	out.Trailer = nil
	delete(out.Header, "Expect") // net/http answers it when the body is read
	// After an upgrade to HTTP/2 the client could send the backend any path and any header.
	if upgrade := out.Header["Upgrade"]; upgrade != nil && strings.Contains(strings.ToLower(upgrade[0]), "h2") {
		delete(out.Header, "Upgrade")
		delete(out.Header, "Connection")
	}
	maps.DeleteFunc(out.Header, func(name string, _ []string) bool { return isReserved(name) })
	if !isIdempotent(out.Method) {
		hideIdempotencyKeys(out.Header)
	}
	x.setForwarded(out.Header)
	if x.passage != nil {
		x.passage.changeRequest(out)
	}
}

// hideIdempotencyKeys keeps http.Transport from repeating a request because it has a key, which the backend may not honour. The transport only
// finds canonical names, whereas to the backend their case makes no difference.
func hideIdempotencyKeys(h http.Header) {
	for _, name := range [...]string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := h[name]; ok {
			delete(h, name)
			h[strings.ToLower(name)] = values
		}
	}
}

// isReserved reports whether clients may not send a header. CGI turns Proxy into the variable HTTP_PROXY.
func isReserved(name string) bool {
	const prefix = "x-forwarded-"
	return len(name) > len(prefix) && spells(name[:len(prefix)], prefix) || spells(name, "x-real-ip") || spells(name, "forwarded") || spells(name, "proxy")
}

// spells compares the names of headers as CGI and its heirs do, for which all punctuation is the same.
func spells(name, other string) bool {
	if len(name) != len(other) {
		return false
	}
	for i := range len(name) {
		if foldByte(name[i]) != foldByte(other[i]) {
			return false
		}
	}
	return true
}

func foldByte(c byte) byte {
	if isAlphanumeric(c) {
		return c | 0x20
	}
	return '-'
}

// client returns the IP address of the client, without a zone.
func (x *exchange) client() string {
	if x.passage != nil {
		return x.passage.client.String()
	}
	address, _, _ := net.SplitHostPort(x.in.RemoteAddr)
	address, _, _ = strings.Cut(address, "%")
	return address
}

func (x *exchange) setForwarded(h http.Header) {
	client := x.client()
	node := client
	if strings.Contains(client, ":") {
		node = `"[` + client + `]"`
	}
	scheme, port := x.origin()
	host := x.in.Host // hostName has allowed nothing that would need escaping
	values := []string{client, client, host, scheme, port, "for=" + node + `;host="` + host + `";proto=` + scheme}
	for i, name := range [...]string{"X-Forwarded-For", "X-Real-Ip", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "Forwarded"} {
		h[name] = values[i : i+1 : i+1]
	}
}
