package proxy

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

	"golang.org/x/net/http/httpproxy"
)

// Config has the values of HTTP_PROXY, HTTPS_PROXY and NO_PROXY.
type Config = httpproxy.Config

var override atomic.Pointer[Config]

// Set replaces the environment for new connections of this process. The variables themselves stay, since etcd must not
// follow, and the next process would take them for the machine's own.
func Set(c Config) { override.Store(&c) }

// Environment returns what the variables say.
func Environment() Config { return *httpproxy.FromEnvironment() }

// Current returns the proxies that are in force.
func Current() Config {
	if c := override.Load(); c != nil {
		return *c
	}
	return Environment()
}

// ForRequest is like http.ProxyFromEnvironment, but follows Set.
func ForRequest(r *http.Request) (*url.URL, error) {
	c := Current()
	return c.ProxyFunc()(r.URL)
}

// IsAt reports whether HOST:PORT is that of a proxy in force.
func IsAt(address string) bool {
	c := Current()
	return slices.ContainsFunc([]string{c.HTTPProxy, c.HTTPSProxy}, func(text string) bool {
		u, err := parse(text)
		return err == nil && address == net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
	})
}

// Variables returns what to append to the environment of a child process, so that it follows Set.
func Variables() []string {
	c := Current()
	if c == Environment() {
		return nil
	}
	return []string{
		"HTTP_PROXY=" + c.HTTPProxy, "HTTPS_PROXY=" + c.HTTPSProxy, "NO_PROXY=" + c.NoProxy,
		"http_proxy=" + c.HTTPProxy, "https_proxy=" + c.HTTPSProxy, "no_proxy=" + c.NoProxy,
	}
}
