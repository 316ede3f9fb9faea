//go:build e2e

package network

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const shopInCompany = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: db}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  mounts: [{path: /data, volume: db}]
  networks: [shop]
  initContainers: [{name: first, args: [-exit, "0"]}]
  sidecars: [{name: beside, args: [-stop-slow, 1s], env: {PORT: "8081"}}]
  ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: 8000}]
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", mode: Global, networks: [shop], restart: {policy: OnFailure}}
`

// rowsAs sends a request to the published port of db on a node, from an address of the machine.
func rowsAs(m *harness.Node, source, method string, node *harness.Node) string {
	var conn net.Conn
	err := m.Do(func() (err error) {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}, Timeout: 2 * time.Second}
		conn, err = d.Dial("tcp4", node.Address.Addr().String()+":8000")
		return err
	})
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(harness.Timeout))
	fmt.Fprintf(conn, "%s /rows HTTP/1.0\r\nContent-Length: 0\r\n\r\n", method)
	answer, _ := io.ReadAll(conn)
	_, body, _ := strings.Cut(string(answer), "\r\n\r\n")
	return strings.TrimSpace(body)
}

// tunnelFrom makes the tunnels of a machine come from another address, as NAT does. The router has the way back.
func tunnelFrom(m *harness.Node, address string, router *harness.Node) {
	m.T.Helper()
	rules := `table ip site {
		chain out { type nat hook postrouting priority 100; udp sport 7072-7073 snat to ` + address + `; }
		chain in { type filter hook input priority 0; udp dport 7072-7073 ct state new drop; }
	}`
	m.Run(rules+"\n", "nft", "-f", "-").Must()
	runIP(router, "route", "add", address, "via", m.Address.Addr().String())
	forward := func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }
	if err := router.Do(forward); err != nil {
		m.T.Fatal(err)
	}
}

// TestLeaveCompanyNetwork runs a cluster whose clients have addresses of its networks, and then moves it to others.
func TestLeaveCompanyNetwork(t *testing.T) {
	c := harness.New(t)
	m, a, office := c.Add("m"), c.Add("a"), c.Add("office")
	all := []*harness.Node{m, a}
	clients := []string{"10.1.5.7", "10.0.50.7", "10.0.1.2", "10.0.2.2"}
	runIP(office, "link", "set", "lo", "up")
	for _, client := range clients {
		runIP(office, "address", "add", client, "dev", "lo")
	}
	for _, node := range all {
		runIP(node, "route", "replace", "default", "via", office.Address.Addr().String())
	}
	tunnelFrom(a, "10.0.2.9", office)
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(shopInCompany)
	tasks := m.AwaitTasks(3)
	awaitRows := func(want string) {
		t.Helper()
		for _, node := range all {
			for _, client := range clients {
				c.Await(client+" gets "+want+" rows from "+node.Name, func() bool {
					return rowsAs(office, client, http.MethodGet, node) == want
				})
			}
		}
	}
	awaitRows("0")
	rowsAs(office, clients[0], http.MethodPost, m)

	const overlap = "the task network 10.0.0.0/16 overlaps with 10.0.50.0/24"
	c.Await("why names the overlap", func() bool {
		return strings.Contains(m.Try("why", "node/a").Out, overlap) && strings.Contains(m.Ctl("get", "events"), "NetworkOverlap")
	})
	if out := a.Warren("check").Text(); !strings.Contains(out, overlap) {
		t.Errorf("warren check does not name the overlap:\n%s", out)
	}

	// One node is away during the change. The other is killed in it, and starts with its old flag.
	a.KillWarren()
	r := m.Try("patch", "cluster/warren", "-p",
		`{"spec": {"taskNetwork": "10.80.0.0/16", "serviceNetwork": "10.81.0.0/16", "downAfter": "5m"}}`)
	if !r.OK() || !strings.Contains(r.Stderr, "all tasks restart") {
		t.Fatalf("patch: %v", r)
	}
	m.KillWarren()
	m.StartManager("--task-network", v1.DefaultTaskNetwork)
	restart(a, testbed.Warren)
	check := func(services string, before []v1.Task) (tasks []v1.Task) {
		t.Helper()
		c.Await("all tasks have restarted in the new network", func() bool {
			tasks = harness.Items[v1.Task](m, "tasks")
			return slices.EqualFunc(tasks, before, func(is, was v1.Task) bool {
				moved := is.Status.PID != was.Status.PID && strings.HasPrefix(is.Status.Address, "10.80.")
				return moved && is.Status.Ready && is.Metadata.UID == was.Metadata.UID
			})
		})
		awaitRows("1")
		for _, web := range tasks[1:] {
			c.Await("db has its new virtual IP", func() bool { return strings.HasPrefix(lookup(c, web, "db.warren"), services) })
			awaitAnswers(c, web.Metadata.Name, netNS(c, web), awaitVIP(m, "db", 1)+":80", tasks[:1])
		}
		return tasks
	}
	tasks = check("10.81.", tasks)
	for _, node := range all {
		c.Await("the overlaps are gone", func() bool { return len(harness.Item[v1.Node](m, "nodes", node.Name).Status.Overlaps) == 0 })
		left := runIP(node, "rule") + runIP(node, "route", "show", "table", "all")
		if strings.Contains(left, "10.0.") || strings.Contains(left, "10.1.") {
			t.Errorf("%s still routes the old networks:\n%s", node.Name, left)
		}
	}

	m.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {serviceNetwork: 10.82.0.0/24}\n")
	check("10.82.", tasks)
}
