package dial

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

	"golang.org/x/net/http/httpproxy"
)

// ProxyConfig has the values of HTTP_PROXY, HTTPS_PROXY and NO_PROXY.
type ProxyConfig = httpproxy.Config

var override atomic.Pointer[ProxyConfig]

// SetProxy replaces the environment for new connections of this process. The variables themselves stay, since etcd must not
// follow, and the next process would take them for the machine's own.
func SetProxy(c ProxyConfig) { override.Store(&c) }

// ProxyEnvironment returns what the variables say.
func ProxyEnvironment() ProxyConfig { return *httpproxy.FromEnvironment() }

// CurrentProxy returns the proxies that are in force.
func CurrentProxy() ProxyConfig {
	if c := override.Load(); c != nil {
		return *c
	}
	return ProxyEnvironment()
}

// ProxyForRequest is like http.ProxyFromEnvironment, but follows SetProxy.
func ProxyForRequest(r *http.Request) (*url.URL, error) {
	c := CurrentProxy()
	return c.ProxyFunc()(r.URL)
}

// IsProxyAt reports whether HOST:PORT is that of a proxy in force.
func IsProxyAt(address string) bool {
	c := CurrentProxy()
	return slices.ContainsFunc([]string{c.HTTPProxy, c.HTTPSProxy}, func(text string) bool {
		u, err := parse(text)
		return err == nil && address == net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
	})
}

// ProxyVariables returns what to append to the environment of a child process, so that it follows SetProxy.
func ProxyVariables() []string {
	c := CurrentProxy()
	if c == ProxyEnvironment() {
		return nil
	}
	return []string{
		"HTTP_PROXY=" + c.HTTPProxy, "HTTPS_PROXY=" + c.HTTPSProxy, "NO_PROXY=" + c.NoProxy,
		"http_proxy=" + c.HTTPProxy, "https_proxy=" + c.HTTPSProxy, "no_proxy=" + c.NoProxy,
	}
}
