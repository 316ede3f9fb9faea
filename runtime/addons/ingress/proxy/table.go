package proxy

import (
	"math/rand/v2"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"

	"warren.io/warren/runtime/host"
)

// table is the routes of one config. It is not modified once it is in use.
type table struct {
	hosts      map[string]int // the length of the longest path of each
	routes     map[routeKey]*route
	backends   map[backendKey]*backend
	requests   map[string]*requestCounts // by ingress
	logs       map[string]*accessLog     // by ingress
	users      map[string]*users         // by passwordsID
	challenges map[string]string
	httpsPort  int
	checked    chan struct{} // as in server
}

type routeKey struct {
	host, path string // a prefix has no slash at its end, so that of the root is empty
	exact      bool
}

type route struct {
	key              routeKey
	ingress, service string
	h2c, redirect    bool
	affinity         bool
	backends         []*backend
	backendURL       string // see v1.BackendURL
	next             atomic.Uint32
	requests         *requestCounts
	steps            *steps     // nil if there are none
	protectedParts   []routeKey // with folded paths
}

// newTable takes over the backends and counters of the old table that are still in use.
func newTable(c *config, old *table) *table {
	t := &table{hosts: map[string]int{}, routes: make(map[routeKey]*route, len(c.Routes)), backends: map[backendKey]*backend{},
		requests: map[string]*requestCounts{}, challenges: c.Challenges, httpsPort: c.HTTPSPort}
	t.logs, t.users, t.checked = map[string]*accessLog{}, map[string]*users{}, old.checked
	for _, r := range c.Routes {
		key := routeKey{r.Host, r.Path, r.Exact}
		if !r.Exact {
			key.path = strings.TrimRight(r.Path, "/")
		}
		if t.routes[key] != nil {
			continue
		}
		out := &route{key: key, ingress: r.Ingress, service: r.Service, h2c: r.H2C, redirect: r.RedirectHTTP, affinity: r.Affinity,
			requests: carryOver(t.requests, old.requests, r.Ingress, func() *requestCounts { return new(requestCounts) })}
		out.next.Store(rand.Uint32() >> 1) // or frequent changes would favor the first backend
		out.backends, out.steps = t.backendsAt(r.Backends, protocolOf(r), old), t.newSteps(r, c, old)
		out.backendURL = backendURL(r.Service, out.backends)
		t.routes[key], t.hosts[r.Host] = out, max(t.hosts[r.Host], len(key.path))
	}
	t.findProtectedParts()
	return t
}

// protocolOf returns the key of a route's backends, without an address. The server name is never that of a request, or
// clients could make the ingress keep connections for any number of names.
func protocolOf(r host.Route) backendKey {
	if !r.HTTPS {
		return backendKey{}
	}
	name := r.Host
	if r.Steps != nil {
		if header, ok := hostSetBy(r.Steps.Rule.RequestHeaders); ok { // Apache answers 421 if the two names differ
			name = strings.ToLower((&url.URL{Host: header}).Hostname())
		}
	}
	if _, err := netip.ParseAddr(name); err == nil || strings.HasPrefix(name, "*") {
		name = ""
	}
	return backendKey{tls: true, serverName: name}
}

func (t *table) backendsAt(addresses []netip.AddrPort, key backendKey, old *table) (all []*backend) {
	for _, address := range addresses {
		key.AddrPort = address
		all = append(all, carryOver(t.backends, old.backends, key, func() *backend {
			b := newBackend(key)
			b.listening.changed = t.checked
			return b
		}))
	}
	return all
}

// targets returns the routes, and those to the services of their ForwardAuth.
func (t *table) targets() (all []*route) {
	for _, r := range t.routes {
		all = append(all, r)
		if r.steps != nil {
			all = append(all, &r.steps.auth)
		}
	}
	return all
}

// carryOver returns the value of a key in m. A missing one is taken from old, or else created.
func carryOver[K comparable, V any](m, old map[K]*V, key K, create func() *V) *V {
	v := m[key]
	if v == nil {
		if v = old[key]; v == nil {
			v = create()
		}
		m[key] = v
	}
	return v
}

// matchHost returns the most specific key of m for a name, and its value.
func matchHost[V any](m map[string]V, name string) (key string, v V, ok bool) {
	if v, ok = m[name]; ok {
		return name, v, true
	}
	if dot := strings.IndexByte(name, '.'); dot > 0 {
		key = "*" + name[dot:]
		if v, ok = m[key]; ok {
			return key, v, true
		}
	}
	v, ok = m[""]
	return "", v, ok
}

// find returns the route for a host name and a decoded path, or nil. Its cost does not depend on the number of routes.
func (t *table) find(name, path string) *route {
	host, longest, ok := matchHost(t.hosts, name)
	if !ok {
		return nil
	}
	if len(path) > longest {
		path = path[:max(0, strings.LastIndexByte(path[:longest+1], '/'))]
	} else if r := t.routes[routeKey{host, path, true}]; r != nil {
		return r
	}
	for {
		if r := t.routes[routeKey{host, path, false}]; r != nil || path == "" {
			return r
		}
		path = path[:max(0, strings.LastIndexByte(path, '/'))]
	}
}
