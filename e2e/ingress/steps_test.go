//go:build e2e

package ingress

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestIngressStepsFailClosed takes from a protected route its users and its login service.
func TestIngressStepsFailClosed(t *testing.T) {
	s := newSite(t, "m1", "w1")
	m, w := s.manager, s.Nodes[1]
	users := func(name string) string {
		return object("Secret", "staff", `{stringData: {auth: "`+name+`:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/"}}`)
	}
	route := func(fields string) string {
		return object("Ingress", "shop", "{rules: [{host: open.test, service: web}, {service: web, "+fields+"}]}")
	}
	protected := func(login string) string {
		text := route("host: shop.test, basicAuth: {secret: staff}, forwardAuth: {service: " + login + "}")
		return strings.Replace(text, "rules:", "accessLog: true, rules:", 1)
	}
	gets := func(user string, code int, nodes ...*harness.Node) {
		t.Helper()
		for _, n := range nodes {
			if a := s.get(n, "http://"+user+":secret@shop.test/"); a.code != code {
				t.Fatalf("%s answers %s with %+v, want %d", n.Name, user, a, code)
			}
		}
	}
	becomes := func(code int) {
		t.Helper()
		s.Await("the worker's answer changes", func() bool { return s.get(w, "http://bob:secret@shop.test/").code == code })
	}
	m.Apply(web(1, "")+users("ann")+protected("web"), "--wait")
	gets("ann", 200, m, w)
	gets("bob", 401, m, w)
	s.manager.Try("node", "logs", "w1", "--ingress", "shop").Want(0, `user="ann" method="GET"`)
	s.manager.Try("describe", "ingress/shop").Want(0, w.Address.Addr().String())
	s.manager.Feed(users(""), "apply", "-f", "-", "--wait").Want(3, "line 1 is ignored")
	becomes(503)
	m.Apply(users("bob"), "--wait")
	gets("ann", 401, m, w)
	gets("bob", 200, m, w)
	s.manager.Feed(protected("gone"), "apply", "-f", "-", "--wait").Want(3, "service gone does not exist")
	becomes(503)
	m.Apply(protected("web"), "--wait")
	becomes(200)
	gets("ann", 401, m)
}
