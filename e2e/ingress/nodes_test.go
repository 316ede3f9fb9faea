//go:build e2e

package ingress

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestIngressFlags changes where a node listens while its ingress runs, and then removes the node.
func TestIngressFlags(t *testing.T) {
	s := newSite(t, "m1")
	m := s.manager
	m.Apply(web(1, "")+certificate(t, "shop", 1, "shop.test")+
		object("Ingress", "shop", "{rules: [{service: web}], tls: [{hosts: [shop.test], secret: shop}]}"), "--wait")
	for url, code := range map[string]int{"https://shop.test/": 200, "http://shop.test/": 308, "http://other.test/": 200} {
		if a := s.get(m, url); a.code != code {
			t.Errorf("%s: %+v, want %d", url, a, code)
		}
	}
	onLoopback := func() bool {
		c, err := m.Dial(t.Context(), "tcp", "127.0.0.1:80")
		if err == nil {
			c.Close()
		}
		return err == nil
	}
	before := s.proxies(m)
	if s.restart(m, syscall.SIGTERM); !onLoopback() || !slices.Equal(before, s.proxies(m)) {
		t.Fatalf("by default: open on loopback: %v; process %v, then %v", onLoopback(), before, s.proxies(m))
	}

	m.KillWarren()
	m.StartManager("--ingress-address", m.Address.Addr().String())
	s.Await("only that address is open", func() bool { return !onLoopback() && s.get(m, "https://shop.test/").code == 200 })

	m.KillWarren()
	m.StartManager("--ingress-http-port", "8080", "--ingress-https-port", "8443")
	s.Await("only the other ports are open", func() bool {
		return s.get(m, "http://shop.test:8080/").location == "https://shop.test:8443/" && s.get(m, "https://shop.test:8443/").code == 200 &&
			s.get(m, "http://shop.test/").code == 0 && s.get(m, "https://shop.test/").code == 0
	})

	m.KillWarren()
	m.StartManager("--ingress-https-port", "0")
	s.Await("why names the closed port", func() bool {
		r := m.Try("why", "ingress/shop")
		return strings.Contains(r.Text(), "--ingress-https-port 0")
	})

	m.KillWarren()
	if r := m.Warren("reset", "--yes"); !r.OK() || len(s.proxies(m)) > 0 {
		t.Errorf("after reset: %v, process %v\n%s", r.Err, s.proxies(m), r.Text())
	}
}

// TestIngressBesideAnOldWorker takes a worker that serves an Ingress back to the last release, and upgrades it again.
func TestIngressBesideAnOldWorker(t *testing.T) {
	s := newSite(t, "m1", "w1")
	m, w := s.manager, s.Nodes[1]
	onWorker := func(version int) string {
		return strings.Replace(web(version, ""), "replicas: 3", "replicas: 3, placement: {constraints: [node.name == w1]}", 1)
	}
	route := certificate(t, "shop", 1, "shop.test") +
		object("Ingress", "shop", "{rules: [{host: shop.test, service: web}], tls: [{secret: shop}]}")
	serves := func(n *harness.Node, version string) {
		t.Helper()
		s.Await(n.Name+" serves "+version, func() bool { return strings.HasPrefix(s.get(n, "https://shop.test/").body, version+" ") })
	}
	stop := func() {
		t.Helper()
		w.Warren("stop").Must()
	}
	m.Apply(onWorker(1)+route, "--wait")

	stop()
	w.BinDir = harness.LastRelease(t)
	w.Start("run")
	serves(w, "v1")
	m.Apply(onWorker(2) + route)
	s.awaitVersion(2)
	serves(w, "v2")

	stop()
	w.BinDir = ""
	w.Start("run")
	m.Ctl("wait", "ingress/shop", "--for", "condition=Ready")
	serves(w, "v2")
}
