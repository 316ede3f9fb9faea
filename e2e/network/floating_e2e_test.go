//go:build e2e

package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const (
	floating = "198.51.100.200"
	// frontDoor has each node answer at port 8080 with its own task, and at ports 80 and 8000 with any.
	frontDoor = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: "warren.io/hello:1"
  mode: Global
  ports:
  - {port: 80, targetPort: 8080, hostPort: 8080, publish: Host}
  - {port: 81, targetPort: 8080, hostPort: 8000, publish: Cluster}
---
apiVersion: warren.io/v1
kind: Ingress
metadata: {name: web}
spec: {rules: [{service: web, port: 80}]}
`
)

func floatingManifest(name, address, more string) string {
	return fmt.Sprintf("apiVersion: warren.io/v1\nkind: FloatingAddress\nmetadata: {name: %s}\nspec: {address: %s, %s}\n", name, address, more)
}

// shop is a manager, two workers, and a till without warren.
type shop struct {
	*harness.Cluster
	m, a, b, till *harness.Node
	tasks         []v1.Task
}

func newShop(t *testing.T) *shop {
	c := harness.New(t)
	s := &shop{Cluster: c, m: c.Add("m"), a: c.Add("a"), b: c.Add("b")}
	s.till = c.AddOutsider("till")
	s.m.Start("run", "--node-name", "m", "--listen", ":7070")
	s.m.AwaitNodes(v1.NodeReady, "m")
	s.a.Join(s.m)
	s.b.Join(s.m)
	s.m.AwaitNodes(v1.NodeReady, "m", "a", "b")
	for _, x := range c.Nodes {
		x.ImportImage(s.m)
	}
	s.m.Apply(frontDoor)
	s.tasks = s.m.AwaitTasks(3)
	return s
}

// holders returns the machines whose kernels have an address.
func (s *shop) holders(address string) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(m *harness.Node) bool { return !strings.Contains(runIP(m, "-o", "-4", "address"), " "+address+"/") })
}

// visit returns the node that answers the till at an address, or "".
func (s *shop) visit(address string) string {
	client := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial(s.till.NetNS)}}
	var said struct{ Node string }
	if r, err := client.Get("http://" + address + ":8080/?format=json"); err == nil {
		_ = json.NewDecoder(r.Body).Decode(&said)
		r.Body.Close()
	}
	return said.Node
}

// awaitHolder waits until one of some machines alone has an address and answers the till there.
func (s *shop) awaitHolder(address string, among ...*harness.Node) *harness.Node {
	s.T.Helper()
	var all []*harness.Node
	s.Await("one node holds "+address+" and answers", func() bool {
		all = s.holders(address)
		return len(all) == 1 && slices.Contains(among, all[0]) && s.visit(address) == all[0].Name
	})
	return all[0]
}

// awaitStatus waits for the reason of the condition Ready, the holder and the number of standbys.
func (s *shop) awaitStatus(reason, node string, standby int) {
	s.T.Helper()
	s.Await(fmt.Sprintf("the status is %s, node %q, %d standing by", reason, node, standby), func() bool {
		all := harness.Items[v1.FloatingAddress](s.m, "floatingaddresses")
		return len(all) == 1 && all[0].Status.ObservedGeneration == all[0].Metadata.Generation && all[0].Status.Node == node &&
			all[0].Status.Conditions.Find(v1.ConditionReady).Reason == reason && len(all[0].Status.Standby) == standby
	})
}

// workers waits until a worker holds the address, and returns it and the other.
func (s *shop) workers() (holder, standby *harness.Node) {
	s.T.Helper()
	if s.awaitHolder(floating, s.a, s.b) == s.a {
		return s.a, s.b
	}
	return s.b, s.a
}

const onWorkers = "service: web, nodes: {constraints: [node.role == worker]}"

// TestFloatingAddress follows an address through its life. The election itself has tests with many seeds; here it meets the kernel.
func TestFloatingAddress(t *testing.T) {
	s := newShop(t)
	s.testForeignMachine()
	s.testAPI()
	s.m.Apply(floatingManifest("shop", floating, onWorkers))
	s.testRestartAndDrain()
	s.testMissingIngress()
	s.testWithoutManager()

	s.m.Start("run", "--listen", ":7070")
	s.m.AwaitNodes(v1.NodeReady, "m", "a", "b")
	holder, standby := s.workers()
	s.awaitStatus("Held", holder.Name, 1)
	if r := holder.Warren("stop", "--tasks"); !r.OK() || slices.Contains(s.holders(floating), holder) {
		t.Fatalf("warren stop --tasks has left the address: %v", r)
	}
	s.awaitHolder(floating, standby)

	const next = "198.51.100.201"
	s.m.Apply(floatingManifest("shop", next, onWorkers))
	s.awaitHolder(next, standby)
	s.m.Ctl("delete", "floatingaddress/shop")
	s.Await("both addresses are gone", func() bool { return len(s.holders(floating))+len(s.holders(next)) == 0 })
}

func (s *shop) testForeignMachine() {
	runIP(s.till, "address", "add", floating+"/32", "dev", "eth0")
	s.m.Apply(floatingManifest("shop", floating, ""))
	s.awaitStatus("InUse", "", 3)
	mac := strings.Fields(runIP(s.till, "-br", "link", "show", "eth0"))[2]
	s.m.Try("why", "floatingaddress/shop").Want(0, "another machine has "+floating+", with the hardware address "+mac)
	if all := s.holders(floating); len(all) > 0 {
		s.T.Fatalf("%s has taken the address of the till", all[0].Name)
	}
	if r := s.m.Feed(floatingManifest("twin", floating, ""), "apply", "-f", "-"); r.OK() || !strings.Contains(r.Stderr, "shop") {
		s.T.Errorf("a second FloatingAddress with the same address: %v", r)
	}
	runIP(s.till, "address", "del", floating+"/32", "dev", "eth0")
	s.awaitStatus("Held", s.awaitHolder(floating, s.Nodes...).Name, 2)
	awaitAnswers(s.Cluster, "the till, through the ingress", s.till.NetNS, floating+":80", s.tasks)
	awaitAnswers(s.Cluster, "the till, at a port of the cluster", s.till.NetNS, floating+":8000", s.tasks)
}

func (s *shop) testAPI() {
	s.m.Apply(floatingManifest("shop", floating, "nodes: {constraints: [node.role == manager]}"))
	s.m.Ctl("wait", "floatingaddress/shop", "--for", "condition=Ready")
	s.awaitHolder(floating, s.m)
	anna := []string{"--config", filepath.Join(s.T.TempDir(), "config.yaml"), "--context", "shop"}
	token := strings.TrimSpace(s.m.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	s.till.Ctl(append(anna, "login", floating+":7070", "--token", token)...)
	s.till.Try(append(anna, "describe", "floatingaddress/shop")...).Want(0, floating)
	s.m.Try("why", "floatingaddress/shop").Want(0, "node a is not selected: node.role == manager")
	metrics := s.m.Get("/metrics").Body
	for _, want := range []string{`held{address="%s"} 1`, `ready{address="%s",name="shop"} 1`, `standby_nodes{address="%s",name="shop"} 0`} {
		if want = "warren_floating_address_" + fmt.Sprintf(want, floating); !strings.Contains(metrics, want) {
			s.T.Errorf("the metrics lack %s", want)
		}
	}
}

func (s *shop) testRestartAndDrain() {
	holder, standby := s.workers()
	s.awaitStatus("Held", holder.Name, 1)
	restart(holder, testbed.Warren)
	s.Await("the next process holds the address", func() bool {
		if got := s.visit(floating); got != holder.Name {
			s.T.Fatalf("%q answers while warren restarts on %s", got, holder.Name)
		}
		return strings.Contains(holder.Get("/metrics").Body, `warren_floating_address_held{address="`+floating+`"} 1`)
	})
	own := holder.Address.Addr().String()
	if n := harness.Item[v1.Node](s.m, "nodes", holder.Name); strings.Contains(fmt.Sprint(n.Status.Endpoints, n.Status.Address), floating) {
		s.T.Errorf("the node takes the address for its own: %v %s", n.Status.Endpoints, n.Status.Address)
	}
	for _, to := range []string{standby.Address.Addr().String(), "192.0.2.1"} {
		if route := runIP(holder, "route", "get", to); !strings.Contains(route, "src "+own+" ") {
			s.T.Errorf("the source address has changed: %s", route)
		}
	}

	s.m.Ctl("node", "drain", holder.Name)
	if slices.Contains(s.holders(floating), holder) {
		s.T.Error("a drained node has the address")
	}
	s.awaitHolder(floating, standby)
	s.m.Try("why", "floatingaddress/shop").Want(0, "node "+holder.Name+" stands by as a last resort: it is drained")
	s.m.Ctl("node", "uncordon", holder.Name)
	s.awaitStatus("Held", standby.Name, 1)
	s.m.AwaitTasks(3)
}

func (s *shop) testMissingIngress() {
	holder, standby := s.workers()
	s.m.Apply(strings.Replace(frontDoor, "{rules:", "{nodes: {constraints: [node.name == "+standby.Name+"]}, rules:", 1))
	s.awaitHolder(floating, standby)
	s.awaitStatus("Held", standby.Name, 0)
	awaitAnswers(s.Cluster, "the till, through the remaining ingress", s.till.NetNS, floating+":80", s.m.AwaitTasks(3))
	s.m.Try("why", "floatingaddress/shop").Want(0, "node "+holder.Name+" stands by as a last resort: ingress web does not select it")
	s.m.Apply(frontDoor)
	s.awaitStatus("Held", standby.Name, 1)
}

func (s *shop) testWithoutManager() {
	s.m.CutPower()
	first, second := s.workers()
	harness.Must(s.T, first.Cut())
	s.awaitHolder(floating, second) // first has lost its carrier, and has let go
	harness.Must(s.T, first.Heal())

	harness.Must(s.T, errors.Join(second.DropIncoming(), second.DropOutgoing()))
	s.Await("each side of a partition has a holder", func() bool { return len(s.holders(floating)) == 2 && s.visit(floating) == first.Name })
	harness.Must(s.T, second.Heal())
	s.workers()

	s.a.CutPower()
	s.b.CutPower()
	s.a.Start("run")
	s.b.Start("run")
	s.workers()
}
