//go:build e2e

package ingress

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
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
	s.check(4, closed, route, "apply", "-f", "-", "--wait", "--timeout", "5s")
	s.check(0, "is running, but nothing listens at its port 81", "", "why", "service/shop")
	if a := s.get(m, "http://shop.test/"); a.code != 502 {
		t.Errorf("the route answers %+v", a)
	}

	// The same task begins to listen, as a slow one does. No request is needed to notice that.
	s.check(0, "ingress/shop is ready", unchecked(81)+route, "apply", "-f", "-", "--wait")
	s.check(0, "is healthy", "", "why", "service/shop")

	// It stops listening again.
	m.Apply(unchecked(80))
	s.Await("the failing requests are reported", func() bool {
		return s.get(m, "http://shop.test/").code == 502 && strings.Contains(m.Ctl("why", "ingress/shop"), closed)
	})
}

// TestClosedPortBesideOlderRelease has a manager of 0.2.5 with a newer worker, and then the reverse.
func TestClosedPortBesideOlderRelease(t *testing.T) {
	old := releasedBinaries(t, "0.2.5")
	s := newSite(t, "m1", "w1")
	m, w := s.manager, s.nodes[1]
	route := object("Ingress", "shop", "{rules: [{host: shop.test, service: shop, port: 81}]}")
	s.runs(m, old, "0.2.5")
	m.Apply(unchecked(80)+route, "--wait") // that manager does not know the report

	s.runs(w, old, "0.2.5")
	s.runs(m, m.BinDir, meta.Release)
	s.Await("the port is reported", func() bool { return strings.Contains(m.Ctl("why", "ingress/shop"), "nothing listens") })
	_, errs, _ := m.Run(route, filepath.Join(old, "warrenctl"), "apply", "-f", "-", "--wait", "--timeout", "2s")
	if mayBeStarting := !strings.Contains(errs, "check the port"); mayBeStarting && !strings.Contains(errs, "in time") {
		t.Errorf("the older client does not wait for a task that may be starting: %s", errs)
	}
	s.check(0, "", "", "wait", "ingress/shop", "--for", "jsonpath={.status.conditions[0].reason}=NotListening", "--timeout", "5m")
	s.check(0, "check the port", "", "events")
	s.check(0, "ingress/shop is ready", unchecked(81)+route, "apply", "-f", "-", "--wait")
}
