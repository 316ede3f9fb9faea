//go:build e2e

package network

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// publishing returns a Compose file whose service answers at these ports of the nodes.
func publishing(ports ...int) string {
	var list []string
	for _, port := range ports {
		list = append(list, fmt.Sprintf("'%d:8080'", port))
	}
	return "name: shop\nservices: {db: {image: 'warren.io/hello:1', ports: [" + strings.Join(list, ", ") + "]}}\n"
}

func (m *machine) enableUFW() {
	m.Env = append(m.Env, "PATH="+testbed.UFW(m.T)+":"+os.Getenv("PATH"))
	m.shell("ufw allow 7070/tcp; ufw allow 7072:7073/udp; ufw --force enable")
}

func (m *machine) isOpenTo(client *testbed.Host, port int) bool {
	return client.Do(func() error {
		conn, err := net.DialTimeout("tcp", fmt.Sprint(m.Address.Addr(), ":", port), time.Second)
		if err == nil {
			err = conn.Close()
		}
		return err
	}) == nil
}

func (m *machine) awaitOpenTo(client *testbed.Host, port int, want bool) {
	m.T.Helper()
	m.Await(fmt.Sprintf("port %d of %s is open = %t", port, m.Name, want), func() bool { return m.isOpenTo(client, port) == want })
}

// TestPublishedPortBehindUFW follows what apply and why say, and changes the rules while warren runs and while it is dead.
func TestPublishedPortBehindUFW(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	machines := c.start("m", "w")
	m, w := machines[0], machines[1]
	client, err := c.Network.AddHost("client")
	if err != nil {
		t.Fatal(err)
	}
	m.enableUFW()
	w.enableUFW()
	m.Ctl("node", "cordon", "w")
	apply := func(ports ...int) (string, error) {
		out, errs, err := m.Run(publishing(ports...), m.Binary("warrenctl"), "apply", "-f", "-", "--wait")
		t.Log(out, errs)
		return out + errs, err
	}
	if said, err := apply(5432); err == nil || !strings.Contains(said, "ufw allow 5432/tcp") {
		t.Errorf("a port that is closed everywhere: %v\n%s", err, said)
	}
	m.awaitWhy("service/shop-db", "ufw allow 5432/tcp")
	if m.isOpenTo(client, 5432) || w.isOpenTo(client, 5432) {
		t.Fatal("the port is open without a rule")
	}
	if out, _, _ := m.Try("node", "check", "w"); !strings.Contains(out, "ufw allow 5432/tcp") {
		t.Errorf("node check does not name the rule:\n%s", out)
	}

	w.shell("ufw allow from " + client.Address.Addr().String() + " to any port 5432 proto tcp")
	w.awaitOpenTo(client, 5432, true)
	if w.isOpenTo(m.Host, 5432) {
		t.Error("a rule for one client admits another")
	}
	if said, err := apply(5432); err != nil || !strings.Contains(said, "on node m ufw drops") {
		t.Errorf("a port that is open on one node: %v\n%s", err, said)
	}
	if out := m.awaitWhy("service/shop-db", "is healthy"); !strings.Contains(out, "ufw allow 5432/tcp") {
		t.Errorf("why does not name the rule:\n%s", out)
	}

	m.KillWarren()
	m.shell("ufw allow 5432/tcp")
	m.awaitOpenTo(client, 5432, true)
	m.shell("ufw delete allow 5432/tcp")
	if m.isOpenTo(client, 5432) {
		t.Error("the port stays open while warren is dead")
	}
}

// TestUpgradeKeepsPortsOpen goes from the last release whose ports ignored the firewall to this one, and back.
func TestUpgradeKeepsPortsOpen(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t, "0.2.6")
	m := u.start("m")[0]
	client, err := u.Network.AddHost("client")
	if err != nil {
		t.Fatal(err)
	}
	m.enableUFW()
	m.Apply(publishing(5432), "--wait")
	m.awaitOpenTo(client, 5432, true)
	replace := func(bin string, flags ...string) {
		u.stop(m)
		m.BinDir = bin
		m.Start(append([]string{"run"}, flags...)...)
		u.Await("m is well", m.isReady)
		m.AwaitNodes(v1.NodeReady, "m")
	}
	told := func() int {
		return strings.Count(m.Ctl("get", "events", "--field-selector", "spec.reason=BypassesFirewall"), "TCP port 5432")
	}

	replace("")
	u.Await("the port is named", func() bool { return told() > 0 })
	m.Apply(strings.Replace(publishing(5432, 6379), "image:", "environment: {A: b}, image:", 1))
	m.awaitWhy("service/shop-db", "ufw allow 6379/tcp")
	m.awaitOpenTo(client, 5432, true)
	if m.isOpenTo(client, 6379) || told() != 1 {
		t.Errorf("the new port is open, or the old one was named %d times", told())
	}
	if out, _, _ := m.Try("node", "check", "m"); !strings.Contains(out, "does not apply to TCP port 5432") {
		t.Errorf("node check does not name the port:\n%s", out)
	}

	replace("", "--bypass-firewall", "none")
	m.awaitOpenTo(client, 5432, false)

	replace(u.old)
	m.awaitOpenTo(client, 5432, true)
	m.awaitOpenTo(client, 6379, true)
	m.Ctl("annotate", "nodes", "--all", "--overwrite", "downgraded=true") // as help downgrade says
	m.Ctl("restart", "service/shop-db", "--wait")
	m.Ctl("backup", "create", "-o", u.path("downgraded.backup"), "--passphrase-file", u.path("pass"))
}
