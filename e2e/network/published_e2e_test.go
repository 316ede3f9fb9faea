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
	"warren.io/warren/e2e/harness"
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

func enableUFW(m *harness.Node) {
	m.Env = append(m.Env, "PATH="+testbed.UFW(m.T)+":"+os.Getenv("PATH"))
	shell(m, "ufw allow 7070/tcp; ufw allow 7072:7073/udp; ufw --force enable")
}

func isOpenTo(m *harness.Node, client *testbed.Host, port int) bool {
	return client.Do(func() error {
		conn, err := net.DialTimeout("tcp", fmt.Sprint(m.Address.Addr(), ":", port), time.Second)
		if err == nil {
			err = conn.Close()
		}
		return err
	}) == nil
}

func awaitOpenTo(m *harness.Node, client *testbed.Host, port int, want bool) {
	m.T.Helper()
	m.Await(fmt.Sprintf("port %d of %s is open = %t", port, m.Name, want), func() bool { return isOpenTo(m, client, port) == want })
}

// TestPublishedPortBehindUFW follows what apply and why say, and changes the rules while warren runs and while it is dead.
func TestPublishedPortBehindUFW(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	machines := c.Start("m", "w")
	m, w := machines[0], machines[1]
	client, err := c.Network.AddHost("client")
	if err != nil {
		t.Fatal(err)
	}
	enableUFW(m)
	enableUFW(w)
	m.Ctl("node", "cordon", "w")
	apply := func(ports ...int) (string, error) {
		r := m.Feed(publishing(ports...), "apply", "-f", "-", "--wait")
		t.Log(r.Out, r.Stderr)
		return r.Text(), r.Err
	}
	if said, err := apply(5432); err == nil || !strings.Contains(said, "ufw allow 5432/tcp") {
		t.Errorf("a port that is closed everywhere: %v\n%s", err, said)
	}
	awaitWhy(m, "service/shop-db", "ufw allow 5432/tcp")
	if isOpenTo(m, client, 5432) || isOpenTo(w, client, 5432) {
		t.Fatal("the port is open without a rule")
	}
	if out := m.Try("node", "check", "w").Out; !strings.Contains(out, "ufw allow 5432/tcp") {
		t.Errorf("node check does not name the rule:\n%s", out)
	}

	shell(w, "ufw allow from "+client.Address.Addr().String()+" to any port 5432 proto tcp")
	awaitOpenTo(w, client, 5432, true)
	if isOpenTo(w, m.Host, 5432) {
		t.Error("a rule for one client admits another")
	}
	if said, err := apply(5432); err != nil || !strings.Contains(said, "on node m ufw drops") {
		t.Errorf("a port that is open on one node: %v\n%s", err, said)
	}
	if out := awaitWhy(m, "service/shop-db", "is healthy"); !strings.Contains(out, "ufw allow 5432/tcp") {
		t.Errorf("why does not name the rule:\n%s", out)
	}

	m.KillWarren()
	shell(m, "ufw allow 5432/tcp")
	awaitOpenTo(m, client, 5432, true)
	shell(m, "ufw delete allow 5432/tcp")
	if isOpenTo(m, client, 5432) {
		t.Error("the port stays open while warren is dead")
	}
}

// TestUpgradeKeepsPortsOpen goes from the last release whose ports ignored the firewall to this one, and back.
func TestUpgradeKeepsPortsOpen(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t)
	m := u.Start("m")[0]
	client, err := u.Network.AddHost("client")
	if err != nil {
		t.Fatal(err)
	}
	enableUFW(m)
	m.Apply(publishing(5432), "--wait")
	awaitOpenTo(m, client, 5432, true)
	replace := func(bin string, flags ...string) {
		u.stop(m)
		m.BinDir = bin
		m.Start(append([]string{"run"}, flags...)...)
		u.Await("m is well", func() bool { return isReady(m) })
		m.AwaitNodes(v1.NodeReady, "m")
	}
	told := func() int {
		return strings.Count(m.Ctl("get", "events", "--field-selector", "spec.reason=BypassesFirewall"), "TCP port 5432")
	}

	replace("")
	u.Await("the port is named", func() bool { return told() > 0 })
	m.Apply(strings.Replace(publishing(5432, 6379), "image:", "environment: {A: b}, image:", 1))
	awaitWhy(m, "service/shop-db", "ufw allow 6379/tcp")
	awaitOpenTo(m, client, 5432, true)
	if isOpenTo(m, client, 6379) || told() != 1 {
		t.Errorf("the new port is open, or the old one was named %d times", told())
	}
	if out := m.Try("node", "check", "m").Out; !strings.Contains(out, "does not apply to TCP port 5432") {
		t.Errorf("node check does not name the port:\n%s", out)
	}

	replace("", "--bypass-firewall", "none")
	awaitOpenTo(m, client, 5432, false)

	replace(u.old)
	awaitOpenTo(m, client, 5432, true)
	awaitOpenTo(m, client, 6379, true)
	m.Ctl("annotate", "nodes", "--all", "--overwrite", "downgraded=true") // as help upgrade says
	m.Ctl("restart", "service/shop-db", "--wait")
	m.Ctl("backup", "create", "-o", u.path("downgraded.backup"), "--passphrase-file", u.path("pass"))
}
