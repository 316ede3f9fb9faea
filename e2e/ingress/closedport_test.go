//go:build e2e

package ingress

import (
	"fmt"
	"strings"
	"testing"
)

// unchecked returns a service without a readiness check that declares the ports 80 and 81, and listens at one of them.
// A change of the Config makes nginx move to another port, without a new task.
func unchecked(listensAt int) string {
	config := fmt.Sprintf("user root; daemon off; pid /dev/null; error_log stderr; events {} "+
		"http { access_log off; server { listen %d; return 200 ok; } }", listensAt)
	return object("Config", "shop", fmt.Sprintf("{data: {nginx.conf: %q}}", config)) +
		object("Service", "shop", `{image: "warren.io/nginx:1", args: [/conf/nginx.conf], ports: [{port: 80}, {port: 81}],
  mounts: [{config: shop, path: /conf, onChange: Signal}]}`)
}

func TestClosedPort(t *testing.T) {
	s := newSite(t, "m1", "w1")
	m := s.manager
	route := object("Ingress", "shop", "{rules: [{host: shop.test, service: shop, port: 81}]}")
	const closed = "nothing listens at port 81 of service shop"
	m.Apply(unchecked(80), "--wait")
	m.Apply(route)
	s.Await("the port is reported", func() bool { return strings.Contains(m.Ctl("why", "ingress/shop"), closed) })
	s.manager.Feed(route, "apply", "-f", "-", "--wait", "--timeout", "5s").Want(4, closed)
	s.manager.Try("why", "service/shop").Want(0, "is running, but nothing listens at its port 81")
	if a := s.get(m, "http://shop.test/"); a.code != 502 {
		t.Errorf("the route answers %+v", a)
	}

	// The same task begins to listen, as a slow one does. No request is needed to notice that.
	s.manager.Feed(unchecked(81)+route, "apply", "-f", "-", "--wait").Want(0, "ingress/shop is ready")
	s.manager.Try("why", "service/shop").Want(0, "is healthy")

	// It stops listening again.
	m.Apply(unchecked(80))
	s.Await("the failing requests are reported", func() bool {
		return s.get(m, "http://shop.test/").code == 502 && strings.Contains(m.Ctl("why", "ingress/shop"), closed)
	})
}
