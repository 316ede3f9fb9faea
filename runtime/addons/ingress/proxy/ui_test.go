package proxy

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestUIGetsStreamsAndWebSockets(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "ui")
	p := startProxy(t, defaultLimits)
	p.ui = newUITransport(socket)
	p.set(host.Route{Ingress: "ui", Path: "/", Steps: &host.RouteSteps{Rule: v1.IngressRule{UI: &v1.IngressUI{}}}})
	expect(t, "without a process", p.client(t, "h2").do("GET", "/", nil), "503 503 Service Unavailable: the page is not running")

	page := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			io.WriteString(w, r.Header.Get("X-Forwarded-For")+"\n")
			http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.Copy(c, c)
	})}
	go page.Serve(must(net.Listen("unix", socket)))
	t.Cleanup(func() { page.Close() })

	for _, protocol := range []string{"https", "h2"} {
		c := p.client(t, protocol)
		res := must(c.Get(c.url))
		expect(t, "the first line of a stream", must(bufio.NewReader(res.Body).ReadString('\n')), "127.0.0.1\n")
		res.Body.Close()
	}
	c := dialRaw(t, p.plain)
	res := must(c.send("GET / HTTP/1.1\r\nHost: ui.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"))
	expect(t, "the upgrade", res.Status, "101")
	io.WriteString(c.Conn, "hello\n")
	expect(t, "the echo", must(c.ReadString('\n')), "hello\n")
}
