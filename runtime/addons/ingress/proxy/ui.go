package proxy

import (
	"context"
	"net"
	"net/http"
)

// uiSocket leads to the process of the page. Warren puts it into the root directory of this process, where no other
// user can connect to it or take its place, and no published port can redirect it.
const uiSocket = "/ui"

// uiTransport carries the requests of the rules with ui.
type uiTransport struct{ *http.Transport }

func newUITransport(socket string) uiTransport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "unix", socket)
	}
	return uiTransport{&http.Transport{DialContext: dial, DisableCompression: true, IdleConnTimeout: backendIdleTimeout}}
}

// RoundTrip implements http.RoundTripper.
func (t uiTransport) RoundTrip(out *http.Request) (*http.Response, error) {
	out.URL.Scheme, out.URL.Host = "http", "ui"
	return t.Transport.RoundTrip(out)
}

func (x *exchange) isForUI() bool { return x.passage != nil && x.passage.UI != nil }
