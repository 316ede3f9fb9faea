//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/cluster/membership"
)

// plcNetwork begins the addresses of second cards. They sort first, so a manager there is the first that others look for.
const plcNetwork = "10.200.0."

func configureLinks(m *harness.Node, format string, args ...any) {
	m.T.Helper()
	command := fmt.Sprintf(format, args...)
	m.Run("", "ip", strings.Fields(command)...).Must()
}

// addSecondCard gives a machine the link eth1, and returns its address. The first machine is the switch.
func addSecondCard(c *harness.Cluster, m *harness.Node) string {
	c.T.Helper()
	if hub := c.Nodes[0]; m == hub {
		configureLinks(hub, "link add eth1 type bridge")
	} else {
		configureLinks(m, "link add eth1 type veth peer name tap%%d netns %s", hub.NetNS)
		r := hub.Run("", "ip", "-brief", "link", "show", "nomaster", "type", "veth")
		harness.Must(c.T, r.Err)
		for line := range strings.Lines(r.Out) {
			if port, _, _ := strings.Cut(line, "@"); strings.HasPrefix(port, "tap") {
				configureLinks(hub, "link set %s up master eth1", port)
			}
		}
	}
	address := fmt.Sprint(plcNetwork, slices.Index(c.Nodes, m)+1)
	configureLinks(m, "address add %s/24 dev eth1", address)
	configureLinks(m, "link set eth1 up")
	return address
}

// awaitMove waits until the first machine has an event about the address of a node.
func awaitMove(c *harness.Cluster, m *harness.Node, reason, text string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("%s reports %s to %s", m.Name, reason, text), func() bool {
		return slices.ContainsFunc(harness.Items[v1.Event](c.Nodes[0], "events"), func(e v1.Event) bool {
			return e.Spec.Node == m.Name && e.Spec.Reason == reason && strings.Contains(e.Status.Message, "is "+text)
		})
	})
}

func checkMoves(m *harness.Node, want int) {
	m.T.Helper()
	if got := strings.Count(m.Log(), "the address of this machine has changed"); got != want {
		m.T.Fatalf("%s has restarted %d times for an address, want %d", m.Name, got, want)
	}
}

// TestPulledCable gives nodes that listen on all addresses a second card, and takes the address from the first card of
// a manager and a worker, as a DHCP client does when the cable is pulled.
func TestPulledCable(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w := c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("w")
	plc := map[*harness.Node]string{}
	for _, m := range c.Nodes {
		plc[m] = addSecondCard(c, m)
	}
	m1.Start("run", "--node-name", "m1", "--listen", ":7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	m1.AwaitQuorum(m1, m2, m3)
	w.Flags = []string{"--listen", ":7070"}
	w.Join(m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	unplugged := []*harness.Node{m3, w}

	// The second card leads nowhere, so they wait for their own. The lease of m2, which comes later, shows that they
	// have had the time to decide.
	for _, m := range unplugged {
		harness.Must(c.T, m.RemoveAddress())
	}
	harness.Must(c.T, m2.ChangeAddress())
	awaitMove(c, m2, "AddressChanged", m2.Address.Addr().String()+" on eth0")
	for _, m := range unplugged {
		checkMoves(m, 0)
		m.CutPower()
		harness.Must(c.T, m.RemoveAddress())
		addSecondCard(c, m)
		m.Start("run")
		c.Await(m.Name+" keeps its address after a reboot", func() bool { return strings.Contains(m.Log(), "using its last one") })
	}

	// With the default route, they use the second card. A change of routes makes the others decide again.
	for _, m := range unplugged {
		configureLinks(m, "route add default via %s metric 200", plc[m1])
	}
	for _, m := range unplugged {
		awaitMove(c, m, "LinkChanged", plc[m]+" on eth1")
	}
	for _, m := range []*harness.Node{m1, m2} {
		c.Await(m.Name+" has saved where m3 is", func() bool {
			id, err := membership.ReadIdentity(m.DataDir)
			return err == nil && slices.Contains(id.Managers, plc[m3]+":7070")
		})
		configureLinks(m, "route add 10.201.0.0/24 dev eth1")
	}

	for _, m := range unplugged {
		harness.Must(c.T, m.ChangeAddress())
	}
	for _, m := range unplugged {
		awaitMove(c, m, "AddressChanged", m.Address.Addr().String()+" on eth0")
	}
	for m, moves := range map[*harness.Node]int{m1: 0, m2: 1, m3: 2, w: 2} {
		c.Await("the cluster has the address of "+m.Name, func() bool {
			return slices.ContainsFunc(harness.Items[v1.Node](m1, "nodes"), func(n v1.Node) bool { return n.Status.Address == m.APIAddress() })
		})
		checkMoves(m, moves)
	}
	m3.AwaitQuorum(m1, m2, m3)
}

// TestManagersOnTheSecondCard joins a manager through the card that lacks the default route, and then moves it to the
// other card by --listen.
func TestManagersOnTheSecondCard(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2 := c.Add("m1"), c.Add("m2")
	first, second := addSecondCard(c, m1), addSecondCard(c, m2)
	awaitAt := func(m *harness.Node, address string) {
		c.Await(m.Name+" is at "+address, func() bool {
			return slices.ContainsFunc(m1.Managers(), func(s rpc.MemberStatus) bool { return s.Name == m.Name && s.Address == address })
		})
	}
	m1.Start("run", "--node-name", "m1", "--listen", ":7070")
	m1.AwaitNodes(v1.NodeReady, "m1")
	token := strings.TrimSpace(m1.Ctl("token", "create", "--role", "manager"))
	m2.Start("join", first+":7070", "--token", token, "--node-name", "m2", "--listen", ":7070")
	awaitMove(c, m1, "AddressChanged", first+" on eth1")
	awaitAt(m1, first+":7070")
	awaitAt(m2, second+":7070")

	m2.KillWarren()
	m2.Start("run", "--listen", m2.APIAddress())
	awaitMove(c, m2, "AddressChanged", m2.Address.Addr().String()+" on eth0")
	m2.KillWarren()
	m2.Start("run", "--listen", ":7070")
	c.Await("m2 listens on all addresses", func() bool {
		id, err := membership.ReadIdentity(m2.DataDir)
		return err == nil && id.Listen == ":7070"
	})
	m2.AwaitQuorum(m1, m2)
	awaitAt(m2, m2.APIAddress())
	checkMoves(m1, 1)
	checkMoves(m2, 0)
}
