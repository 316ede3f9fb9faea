package host

import (
	"net/netip"

	v1 "warren.io/warren/apis/v1"
)

// Ingress proxies HTTP and HTTPS requests to tasks.
type Ingress interface {
	// SetIngress replaces the whole configuration, which the caller must not modify afterwards. Without routes nothing runs or listens. Until the
	// first call, what an earlier warren has set goes on being served.
	SetIngress(want IngressConfig)
	// Ingress returns the present state. It reads memory only. The host calls OnChange when it has changed.
	Ingress() IngressState
}

// IngressConfig is all that the ingress of a node serves.
type IngressConfig struct {
	// Revision is returned as IngressState.Applied. It means nothing to the host, and a change of it alone is cheap.
	Revision     int64
	Routes       []Route // of two for the same Host, Path and Exact the first one counts
	Certificates []Certificate
	// Challenges has the thumbprint of an ACME account for each host whose HTTP-01 challenges the node answers.
	Challenges map[string]string
	// LeavesHTTP leaves the port for HTTP to a service that publishes it.
	LeavesHTTP bool
	// UI is nil unless a route serves the page.
	UI *IngressUI
}

// IngressUI is all that the process behind the rules with ui knows. None of it is secret.
type IngressUI struct {
	Relays      map[string]string // v1.IngressUI.Relay, by the host of each page
	Managers    []string          // HOST:PORT
	Authorities string            // of the cluster, in PEM
}

// Route sends the requests for a host and a path to tasks. A request takes the most specific host that has routes, and of these the longest path.
type Route struct {
	Ingress, Service string // for errors and metrics
	Host             string // lower case; may begin with "*."; empty for any host
	Path             string // decoded, without dot segments; a slash at its end counts only if Exact is set
	Exact            bool
	H2C              bool // for all requests but upgrades; gRPC requests use it in any case
	// HTTPS reaches the backends by TLS, without verifying their certificates.
	HTTPS bool `json:",omitempty"`
	// RedirectHTTP answers requests without TLS with a redirect to HTTPS.
	RedirectHTTP bool
	// Affinity sends all requests from one address to one backend, the same on each node.
	Affinity bool
	Backends []netip.AddrPort // without any, the answer is 503
	Steps    *RouteSteps      `json:",omitempty"`
}

// RouteSteps is what a route does beyond passing requests on.
type RouteSteps struct {
	Rule           v1.IngressRule
	TrustedProxies []string
	AccessLog      bool
	Passwords      Source           // of Rule.BasicAuth; until it is delivered, the answer is 503
	AuthBackends   []netip.AddrPort // of Rule.ForwardAuth; without any, the answer is 503
}

// Certificate is served to clients that ask for one of its hosts. Of two for the same host the first one counts.
type Certificate struct {
	Hosts []string // as in Route, or the address that a client without SNI connects to; the empty one is for all others
	// Source has the keys tls.crt and tls.key, in PEM. The host decrypts it, once for each value of Sealed.
	Source Source
}

// IngressState is what the ingress of a node does.
type IngressState struct {
	// Applied is the Revision of the last configuration that is in effect, or 0: no request starts any more to a backend that it does not have, and
	// those in flight have ended or had a second to do so. That also holds if nothing is served because of an Error.
	Applied int64
	// Error says why nothing is served, or nothing at one of the ports. The host keeps trying.
	Error string
	// BadCertificates says what is wrong with certificates, by the name of their Source. Their hosts keep the one that they had, if any.
	BadCertificates map[string]string
	// WrongProtocols is as in v1.NodeIngress.
	WrongProtocols map[string]string
	// ClosedPorts is as in v1.NodeIngress.
	ClosedPorts map[string]v1.ClosedPort
	// UI is as in v1.NodeIngress.
	UI string
}

// IngressListen says where the ingress of a node listens.
type IngressListen struct {
	Address             netip.Addr // zero: all
	HTTPPort, HTTPSPort int        // 0: none
}
