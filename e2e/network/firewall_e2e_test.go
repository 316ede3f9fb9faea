//go:build e2e

package network

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/node/check"
)

// shell runs a script on the machine.
func shell(m *harness.Node, script string) string {
	m.T.Helper()
	return m.Run(script, "sh", "-e").Must().Out
}

// failedChecks runs warren check, and returns what has failed but the disk, which belongs to the machine of the test.
func failedChecks(m *harness.Node, args ...string) (checks string, failed []check.Finding) {
	m.T.Helper()
	r := m.Warren(append([]string{"check", "--output", "json"}, args...)...)
	var report check.Report
	var exit *exec.ExitError
	if json.Unmarshal([]byte(r.Out), &report) != nil || report.OK != (r.OK()) || !r.OK() && (!errors.As(r.Err, &exit) || exit.ExitCode() != 1) {
		m.T.Fatalf("%s: warren check %q: %v", m.Name, args, r)
	}
	var names []string
	for _, f := range report.Findings {
		if (f.Remedy != "") != (f.Result == check.Failed || f.Result == check.Warning) {
			m.T.Errorf("%s: the remedy of %+v", m.Name, f)
		}
		if f.Result == check.Failed && f.Check != "disk" {
			names, failed = append(names, f.Check), append(failed, f)
		}
	}
	m.T.Logf("%s: warren check %q: %+v", m.Name, args, failed)
	return strings.Join(slices.Compact(names), " "), failed
}

// awaitWhy waits until why says something in its first line, and returns all of it.
func awaitWhy(m *harness.Node, object, cause string) (out string) {
	m.T.Helper()
	m.Await("why "+object+" says: "+cause, func() bool {
		out = m.Try("why", object).Out
		first, _, _ := strings.Cut(out, "\n")
		return strings.Contains(first, cause)
	})
	m.T.Log(out)
	return out
}

// TestFirewalls follows what warren check and why say, from a machine with ufw to a network that drops UDP.
func TestFirewalls(t *testing.T) {
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	for _, x := range c.Nodes {
		x.Env = append(x.Env, "PATH="+testbed.UFW(t)+":"+os.Getenv("PATH"))
		shell(x, "ufw --force enable")
	}
	const state = "iptables-save | sed '/^#/d; s/\\[.*\\]//'; nft list tables; ip -o link; cat /proc/sys/net/ipv4/ip_forward"
	before := shell(m, state+"; ls -R "+filepath.Dir(m.DataDir))
	got, failed := failedChecks(m, "--listen", m.APIAddress())
	if got != "firewall" || len(failed) != 2 {
		t.Fatalf("a manager behind ufw: %+v", failed)
	}
	if after := shell(m, state+"; ls -R "+filepath.Dir(m.DataDir)); after != before {
		t.Errorf("warren check has changed\n%s\nto\n%s", before, after)
	}
	shell(m, failed[0].Remedy+"\n"+failed[1].Remedy)
	if got, _ := failedChecks(w, m.APIAddress()); got != "managers" {
		t.Errorf("before the manager runs, %q failed", got)
	}
	m.StartCluster()
	if r := w.Warren("check", "--o", "text", m.APIAddress()); !strings.Contains(r.Out, m.APIAddress()+" answers") ||
		!strings.Contains(r.Out, "ufw allow 7072:7073/udp") || !strings.Contains(r.Out, "agrees with the managers") {
		t.Errorf("before joining:\n%s%s", r.Out, r.Stderr)
	}
	shell(w, "ufw allow 7072:7073/udp")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")

	// With the documented ports open, images pass between nodes, also after ufw has written its rules anew.
	shell(m, "ufw disable; ufw --force enable")
	m.Ctl("image", "import", artifacts.HelloTar)
	m.Apply(strings.Replace(served, "spec:", "spec:\n  placement: {constraints: [node.name == w]}", 1))
	tasks := m.AwaitTasks(1)
	address := awaitVIP(m, "web", 1) + ":80"
	awaitAnswers(c, "the manager", m.NetNS, address, tasks)
	for _, x := range c.Nodes {
		c.Await("warren check finds nothing on "+x.Name, func() bool { got, _ := failedChecks(x); return got == "" })
	}
	if out := w.Warren("check").Out; !strings.Contains(out, "all other nodes answer") {
		t.Errorf("the paths of a worker:\n%s", out)
	}
	if out := shell(m, "iptables -S INPUT"); strings.Count(out, "warren: ") != 6 {
		t.Errorf("want DNS from the bridge, and images and ICMP from each tunnel:\n%s", out)
	}

	shell(w, "nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'")
	awaitWhy(m, "service/web", "is running, but on node w the nftables chain inet filter forward drops forwarded connections to tasks")
	_, remedy, _ := strings.Cut(awaitWhy(m, "node/w", "is ready, but the nftables chain"), "try: ")
	c.Await("the condition is set", func() bool {
		return harness.Item[v1.Node](m, "nodes", "w").Status.Conditions.Find(v1.ConditionBlocked).Status == meta.True
	})
	if out := m.Ctl("get", "nodes") + m.Ctl("describe", "node/w"); !strings.Contains(out, "Ready,Blocked") || !strings.Contains(out, "inet filter forward drops") {
		t.Errorf("nothing is said to be blocked:\n%s", out)
	}
	shell(w, remedy)
	awaitWhy(m, "service/web", "is healthy")
	awaitAnswers(c, "the manager", m.NetNS, address, tasks)

	// Before the machine's own filters, as a router would.
	shell(w, "nft 'add table netdev wire; add chain netdev wire in { type filter hook ingress device eth0 priority 0; }; add rule netdev wire in ip protocol udp drop'")
	c.Await("warren check misses the peers, once the mesh does", func() bool { got, _ := failedChecks(w); return got == "peers" })
	awaitWhy(m, "node/w", "no UDP gets through to m")
	awaitWhy(m, "service/web", "no UDP gets through to m")
	shell(w, "nft delete table netdev wire")
	c.Await("nothing is blocked", func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Node](m, "nodes"), func(n v1.Node) bool { return len(n.Status.Blocked) > 0 })
	})
}
