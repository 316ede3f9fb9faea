package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// securityHeaders are the options of the middleware headers that set a response header. Those with a value here are
// true or false. Of two for one header the first wins.
var securityHeaders = []struct{ option, header, value string }{
	{"customframeoptionsvalue", "X-Frame-Options", ""},
	{"framedeny", "X-Frame-Options", "DENY"},
	{"custombrowserxssvalue", "X-Xss-Protection", ""},
	{"browserxssfilter", "X-Xss-Protection", "1; mode=block"},
	{"contenttypenosniff", "X-Content-Type-Options", "nosniff"},
	{"contentsecuritypolicy", "Content-Security-Policy", ""},
	{"contentsecuritypolicyreportonly", "Content-Security-Policy-Report-Only", ""},
	{"referrerpolicy", "Referrer-Policy", ""},
	{"permissionspolicy", "Permissions-Policy", ""},
	{"featurepolicy", "Feature-Policy", ""},
}

// headers converts the middleware of that name. It takes the options that it knows.
func (c *chain) headers(options traefikLabels) {
	respond := func(name, value string) {
		if !hasHeader(c.steps.ResponseHeaders, name) { // a response passes the first middleware last
			c.steps.ResponseHeaders = withHeader(c.steps.ResponseHeaders, name, value)
		}
	}
	for _, key := range meta.SortedKeys(options) {
		option, name, _ := strings.Cut(key, ".")
		switch name = http.CanonicalHeaderKey(name); option {
		case "customrequestheaders":
			c.steps.RequestHeaders = withHeader(c.steps.RequestHeaders, name, options.take(key).value)
		case "customresponseheaders":
			respond(name, options.take(key).value)
		}
	}
	for _, h := range securityHeaders {
		switch l := options.take(h.option); {
		case strings.Contains(l.value, "$NONCE"):
			c.refuse(l.here, "$NONCE has no equivalent here")
		case h.value == "" && l.value != "":
			respond(h.header, strings.TrimSpace(l.value))
		case h.value != "" && c.flag(l):
			respond(h.header, h.value)
		}
	}
	age := c.seconds(options.take("stsseconds"))
	policy := fmt.Sprint("max-age=", age)
	if c.flag(options.take("stsincludesubdomains")) {
		policy += "; includeSubDomains"
	}
	if c.flag(options.take("stspreload")) {
		policy += "; preload"
	}
	if age > 0 {
		respond("Strict-Transport-Security", policy)
	}
	if !options["isdevelopment"].isTrue() {
		c.flag(options.take("isdevelopment"))
	}
	options.take("forcestsheader") // it is always sent; without TLS browsers ignore it
	if c.flag(options.take("sslredirect")) {
		c.toHTTPS = true
	}
}

func hasHeader(h *v1.IngressHeaders, name string) bool {
	return h != nil && (h.Set[name] != "" || slices.Contains(h.Remove, name))
}

// withHeader sets a header. As in Traefik, an empty value removes it.
func withHeader(h *v1.IngressHeaders, name, value string) *v1.IngressHeaders {
	h = cmp.Or(h, &v1.IngressHeaders{})
	switch {
	case value == "":
		delete(h.Set, name)
		h.Remove = append(h.Remove, name)
	case h.Set == nil:
		h.Set = map[string]string{name: value}
	default:
		h.Set[name] = value
	}
	return h
}

// withDefaultHeader sets a header in a copy, unless it is set or removed already.
func withDefaultHeader(h *v1.IngressHeaders, name, value string) *v1.IngressHeaders {
	if hasHeader(h, name) {
		return h
	}
	if h != nil {
		h = &v1.IngressHeaders{Remove: h.Remove, Set: maps.Clone(h.Set)}
	}
	return withHeader(h, name, value)
}

// stickyCookie converts the options of a service of Traefik that ask for one. It takes those that it knows.
func (t *traefik) stickyCookie(options traefikLabels) *v1.IngressStickyCookie {
	const prefix = "loadbalancer.sticky.cookie"
	details := options.named(prefix + ".")
	if on := t.flag(options.take(prefix)); !on && len(details) == 0 {
		return nil
	}
	if options["loadbalancer.sticky"].isTrue() {
		options.take("loadbalancer.sticky")
	}
	take := func(key string) traefikLabel { return options.take(prefix + "." + key) }
	modes := map[string]string{"none": "None", "lax": "Lax", "strict": "Strict"}
	return &v1.IngressStickyCookie{
		Name:     cmp.Or(take("name").value, "_"+t.name(t.in.Name)),
		Path:     take("path").value,
		MaxAge:   meta.Duration(time.Duration(t.seconds(take("maxage"))) * time.Second),
		Secure:   t.flag(take("secure")),
		HTTPOnly: t.flag(take("httponly")),
		SameSite: modes[strings.ToLower(take("samesite").value)],
	}
}
