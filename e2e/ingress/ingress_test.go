//go:build e2e

package ingress

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestIngressLosesNoRequest changes all that is behind the ingress of three nodes, while clients keep their connections.
func TestIngressLosesNoRequest(t *testing.T) {
	s := newSite(t, "m1", "w1", "w2")
	m := s.manager
	m.Apply(web(1, "")+certificate(t, "shop", 1, "shop.test")+
		object("Ingress", "shop", "{rules: [{host: shop.test, service: web}, {service: web}], tls: [{secret: shop}], allowHTTP: true}"), "--wait")
	serves := func(version string, serial int64) {
		t.Helper()
		for _, n := range s.Nodes {
			if a := s.get(n, "https://shop.test/"); !strings.HasPrefix(a.body, version+" ") || a.leaf.SerialNumber.Int64() != serial {
				t.Fatalf("%s answers %+v, want %s and certificate %d", n.Name, a, version, serial)
			}
		}
	}
	serves("v1", 1)
	s.during("a rollout", func() { m.Apply(web(2, "")); s.awaitVersion(2) })
	serves("v2", 1)
	s.during("a rollback", func() { m.Ctl("rollout", "undo", "service/web"); s.awaitVersion(1) })
	serves("v1", 1)
	s.during("a canary", func() {
		m.Apply(web(3, "strategy: Canary, steps: [{percent: 30}]"))
		s.Await("the canary answers", func() bool { return strings.HasPrefix(s.get(m, "http://shop.test/").body, "v3 ") })
		s.Await("the canary is at its step", func() bool {
			return harness.Items[v1.Service](m, "services")[0].Status.Rollout.Phase == v1.RolloutPaused
		})
		m.Ctl("rollout", "promote", "service/web")
		s.awaitVersion(3)
	})
	s.during("a blue-green switch", func() { m.Apply(web(4, "strategy: BlueGreen, standby: 1s")); s.awaitVersion(4) })
	serves("v4", 1)
	s.during("a new certificate", func() { m.Apply(certificate(t, "shop", 2, "shop.test"), "--wait") })
	serves("v4", 2)

	before := s.proxies(s.Nodes[1])
	s.during("restarts of warren", func() {
		s.restart(s.Nodes[1], os.Kill)
		s.restart(s.Nodes[2], syscall.SIGTERM)
		s.restart(m, os.Kill)
		m.Apply(object("Ingress", "more", "{rules: [{host: more.test, service: web}]}"), "--wait")
	})
	if after := s.proxies(s.Nodes[1]); len(before) != 1 || !slices.Equal(before, after) {
		t.Errorf("the ingress was process %v, and is %v", before, after)
	}
	s.during("no manager", func() { m.KillWarren(); s.restart(s.Nodes[1], os.Kill) })

	s.Nodes[2].CutPower()
	s.start(s.Nodes[2])
	s.Await("a worker serves after a reboot without a manager", func() bool {
		a := s.get(s.Nodes[2], "https://shop.test/")
		return strings.HasPrefix(a.body, "v4 ") && a.leaf.SerialNumber.Int64() == 2
	})
}

// TestIngressVerbs follows an Ingress from a port that is in use to its deletion, and back from a backup.
func TestIngressVerbs(t *testing.T) {
	s := newSite(t, "m1")
	m := s.manager
	apply := func(code int, words, text string, flags ...string) {
		t.Helper()
		s.manager.Feed(text, append([]string{"apply", "-f", "-"}, flags...)...).Want(code, words)
	}
	route := func(name, more string) string {
		return object("Ingress", name, "{rules: [{host: shop.test, service: web}], "+more+"}")
	}
	apply(0, "", web(1, ""), "--wait")
	if pids := s.proxies(m); len(pids) > 0 {
		t.Errorf("there is no Ingress, and process %v", pids)
	}

	var other net.Listener
	if err := m.Do(func() (err error) { other, err = net.Listen("tcp", ":80"); return err }); err != nil {
		t.Fatal(err)
	}
	apply(3, "in use", route("a", ""), "--wait")
	s.manager.Try("why", "ingress/a").Want(0, "ingress/a is not ready: node m1: ")
	s.manager.Try("get", "ingresses").Want(0, "NodeError")
	other.Close()
	s.manager.Try("wait", "ingress/a", "--for", "condition=Ready").Want(0, "")
	if a := s.get(m, "http://shop.test/"); !strings.HasSuffix(a.body, " http "+s.client.Address.Addr().String()+"\n") {
		t.Errorf("nginx answers %+v", a)
	}

	apply(0, "", strings.Replace(web(1, ""), "replicas: 3", "replicas: 3, affinity: ClientIP", 1), "--wait")
	s.Await("one task gets all requests", func() bool {
		tasks := map[string]bool{}
		for range 20 {
			tasks[s.get(m, "http://shop.test/").body] = true
		}
		return len(tasks) == 1 && s.get(m, "http://shop.test/").code == 200
	})

	apply(1, "the route shop.test/ is taken by Ingress/a", route("b", ""))
	moved := object("Ingress", "a", "{rules: [{host: shop.test, path: /a, service: gone}]}") + route("b", "tls: [{secret: shop}]") + certificate(t, "shop", 1, "shop.test")
	s.manager.Feed(moved, "diff", "-f", "-").Want(3, "+ ingress/b")
	apply(3, "service gone does not exist", moved, "--wait")
	s.manager.Try("wait", "ingress/b", "--for", "condition=Ready").Want(0, "")
	for url, code := range map[string]int{"https://shop.test/": 200, "https://shop.test/a/1": 503, "http://shop.test/a": 308, "http://other.test/": 404} {
		if a := s.get(m, url); a.code != code {
			t.Errorf("%s: %+v, want %d", url, a, code)
		}
	}
	if metrics := m.Get("/metrics").Body; !strings.Contains(metrics, `warren_ingresses{ready="true"} 1`) || !strings.Contains(metrics, `warren_ingresses{ready="false"} 1`) {
		t.Error("the metrics do not count one Ingress that is ready and one that is not")
	}
	s.manager.Try("describe", "ingress/b").Want(0, "shop.test from secret/shop, until")
	s.manager.Try("delete", "secret/shop").Want(1, "used by ingress/b")
	apply(3, "the previous certificate is served", certificate(t, "shop", 2, "other.test"), "--wait")
	if a := s.get(m, "https://shop.test/"); a.code != 200 || a.leaf.SerialNumber.Int64() != 1 {
		t.Errorf("after a wrong certificate: %+v", a)
	}

	apply(0, "", route("b", "tls: [{secret: shop}], allowHTTP: true"), "--confirm", "1h")
	s.Await("HTTP is served on trial", func() bool { return s.get(m, "http://shop.test/").code == 200 })
	m.Ctl("confirm", "--undo")
	s.Await("HTTP is redirected again", func() bool { return s.get(m, "http://shop.test/x?y").location == "https://shop.test/x?y" })

	m.Run("table inet own { chain input { type filter hook input priority 0; tcp dport 443 drop; }; }", "nft", "-f", "-").Must()
	s.Await("why names the firewall", func() bool {
		return strings.Contains(m.Ctl("why", "ingress/b"), "drops connections to the ingress, TCP port 443")
	})
	if out := m.Warren("check").Out; !strings.Contains(out, "dport 443 accept") {
		t.Errorf("warren check has no remedy:\n%s", out)
	}
	m.Run("", "nft", "delete", "table", "inet", "own").Must()

	backup, passphrase := filepath.Join(t.TempDir(), "a.backup"), filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(passphrase, []byte("correct horse battery"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", backup, "--passphrase-file", passphrase)
	m.Ctl("delete", "ingress/a", "ingress/b")
	s.Await("the process ends", func() bool { return len(s.proxies(m)) == 0 && len(harness.Items[v1.Delivery](m, "deliveries")) == 0 })
	m.KillWarren()
	m.Warren("recover", "--from", backup, "--passphrase-file", passphrase, "--force").Must()
	m.StartManager("--ingress-http-port", "8080", "--ingress-address", m.Address.Addr().String())
	s.Await("the restored cluster serves", func() bool {
		a := s.get(m, "https://shop.test/")
		return a.code == 200 && a.leaf.SerialNumber.Int64() == 1
	})
	apply(0, "ingress/b is ready", route("b", "tls: [{secret: shop}]")+certificate(t, "shop", 3, "shop.test"), "--wait")
	if a := s.get(m, "http://shop.test:8080/"); a.code != 308 {
		t.Errorf("at another port: %+v", a)
	}
	if c, err := m.Dial(t.Context(), "tcp", "127.0.0.1:8080"); err == nil {
		c.Close()
		t.Error("the port is open at another address than --ingress-address")
	}

	if r := m.Warren("stop", "--tasks"); !r.OK() || len(s.proxies(m)) > 0 {
		t.Errorf("after stop --tasks: %v, process %v\n%s", r.Err, s.proxies(m), r.Text())
	}
}
