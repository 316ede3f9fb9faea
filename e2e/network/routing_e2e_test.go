//go:build e2e

package network

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestRoutingAroundFaults watches from one worker where requests go while another is blocked, and then, without a
// manager, not ready, rebooted and dead.
func TestRoutingAroundFaults(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "a", "b")
	m, a, b := all[0], all[1], all[2]
	service := func(name, constraint string) string {
		return strings.NewReplacer("name: web", "name: "+name, "readiness: {", "readiness: {interval: 1s, ").Replace(served) +
			"  mode: Global\n  placement: {constraints: [" + constraint + "]}\n"
	}
	m.Apply(service("first", "node.name == b"), "--wait") // it leaves the lowest address free
	m.Apply(service("db", "node.name == b")+"---\n"+service("web", "node.role == worker"), "--wait")
	m.Ctl("delete", "service/first")
	tasks := m.AwaitTasks(3)
	db, webs, webOnA, webOnB := tasks[:1], tasks[1:], tasks[1:2], tasks[2]
	dbAddress, webAddress := awaitVIP(m, "db", 1)+":80", awaitVIP(m, "web", 2)+":80"
	awaitAnswers(c, "at first", a.NetNS, webAddress, webs)
	awaitAvoided := func(when string) {
		t.Helper()
		c.Await(when+", names lead to a only", func() bool {
			return lookup(c, webOnA[0], "tasks.web.warren") == webOnA[0].Status.Address
		})
		awaitAnswers(c, when, a.NetNS, webAddress, webOnA)
	}

	shell(b, "nft 'add table ip own; add chain ip own through { type filter hook forward priority 0; policy drop; }'")
	awaitAnswers(c, "b is blocked", a.NetNS, webAddress, webOnA)
	awaitAnswers(c, "the blocked node itself", b.NetNS, webAddress, webs)
	if got := lookup(c, webOnA[0], webOnB.Metadata.Name+".web.warren"); got != webOnB.Status.Address {
		t.Errorf("the name of the blocked task resolves to %q, want %s", got, webOnB.Status.Address)
	}
	m.KillWarren()
	shell(b, "nft delete table ip own")
	awaitAnswers(c, "b is open again", a.NetNS, webAddress, webs)

	// Only the readiness check fails: the task would still answer a.
	shell(b, "nft 'add table ip own; add chain ip own checks { type filter hook output priority 0; }; "+
		"add rule ip own checks ip daddr "+webOnB.Status.Address+" ip protocol tcp reject with tcp reset'")
	awaitAvoided("b's task is not ready")
	shell(b, "nft delete table ip own")

	b.Warren("stop", "--tasks").Must()
	b.CutPower()
	b.Start("run")
	awaitAnswers(c, "b has rebooted", a.NetNS, webAddress, webs)
	awaitAnswers(c, "b has rebooted", a.NetNS, dbAddress, db)
	awaitAnswers(c, "b itself, after its reboot", b.NetNS, dbAddress, db)
	for _, task := range harness.Items[v1.Task](b, "tasks") {
		i := slices.IndexFunc(tasks, func(old v1.Task) bool { return old.Key() == task.Key() })
		if i >= 0 && task.Status.Address != tasks[i].Status.Address {
			t.Errorf("%s has address %s, want %s", task.Key(), task.Status.Address, tasks[i].Status.Address)
		}
	}

	if err := b.Cut(); err != nil {
		t.Fatal(err)
	}
	awaitAvoided("b is dead")
	if err := b.Heal(); err != nil {
		t.Fatal(err)
	}
	awaitAnswers(c, "b is back", a.NetNS, webAddress, webs)
}

// TestFloatingAddressOutlastsWarren checks that the only candidate keeps its address without warren, until another
// node can take it.
func TestFloatingAddressOutlastsWarren(t *testing.T) {
	s := newShop(t)
	s.m.Apply(floatingManifest("shop", floating, "nodes: {constraints: [node.name == a]}"))
	s.awaitHolder(floating, s.a)
	s.Await("the keeper runs", func() bool {
		return strings.Contains(shell(s.a, "cat "+s.a.RunDir+"/companions/floating || true"), "pid")
	})
	s.a.KillWarren()
	s.awaitRenewals(s.a, 2) // beyond the lifetime that warren has left
	awaitAnswers(s.Cluster, "the till, through the ingress", s.till.NetNS, floating+":80", s.tasks)

	s.a.Start("run")
	s.Await("warren has taken over from the keeper", func() bool { return s.secondsLeft(s.a) > 20 })
	s.m.AwaitNodes(v1.NodeReady, "a")
	s.m.AwaitTasks(3)
	s.a.Warren("stop").Must()
	s.awaitRenewals(s.a, 1)
	s.m.Apply(floatingManifest("shop", floating, onWorkers))
	s.awaitHolder(floating, s.b)
}

// secondsLeft returns the lifetime of the floating address, which the machine must have.
func (s *shop) secondsLeft(m *harness.Node) int {
	match := regexp.MustCompile(`valid_lft (\d+)sec`).FindStringSubmatch(runIP(m, "-o", "address", "show", "to", floating))
	if match == nil {
		s.T.Fatalf("%s has lost the address", m.Name)
	}
	left, err := strconv.Atoi(match[1])
	harness.Must(s.T, err)
	return left
}

func (s *shop) awaitRenewals(m *harness.Node, count int) {
	last := s.secondsLeft(m)
	s.Await("the address is renewed", func() bool {
		left := s.secondsLeft(m)
		if left > last {
			count--
		}
		last = left
		return count == 0
	})
}
