//go:build e2e

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/load"
	"warren.io/warren/runtime/host/network/netif"
)

const reached = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  replicas: 6
  readiness: {http: {port: 8080}} # or requests come before it listens
  ports:
  - {port: 80, targetPort: 8080, publish: Cluster, hostPort: 8000}
  - {port: 7777, protocol: UDP}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: own}
spec:
  image: warren.io/hello:1
  mode: Global
  affinity: ClientIP
  ports: [{port: 80, targetPort: 8080, publish: Host, hostPort: 9000}]
`

// TestServices checks that a service is reached on every machine, from tasks and from the machine itself, at its virtual IP and published
// ports, wherever its tasks are.
func TestServices(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "a", "b")
	m := all[0]
	outside, err := c.Network.AddHost("out") // has no warren
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(reached)
	tasks := m.AwaitTasks(9)
	own, web := tasks[:3], tasks[3:]
	for _, x := range web {
		startEcho(c, x)
	}
	address, sticky := awaitVIP(m, "web", 6), awaitVIP(m, "own", 3)
	for _, x := range all {
		breakRules(x)
	}
	for _, from := range own {
		ns := filepath.Join(c.Named(from.Spec.Node).RunDir, "netns", from.Metadata.Name)
		awaitAnswers(c, "a task on "+from.Spec.Node, ns, address+":80", web)
		awaitAnswers(c, "the machine "+from.Spec.Node, c.Named(from.Spec.Node).NetNS, address+":80", web)
		awaitAnswers(c, "a program on "+from.Spec.Node, c.Named(from.Spec.Node).NetNS, "127.0.0.1:8000", web)
		awaitAnswers(c, "outside", outside.NetNS, c.Named(from.Spec.Node).Address.Addr().String()+":8000", web)
		awaitAnswers(c, "outside", outside.NetNS, c.Named(from.Spec.Node).Address.Addr().String()+":9000", []v1.Task{from})
		checkUDP(c, "a task on "+from.Spec.Node, ns, address)
		c.Await("with affinity, one task answers a task on "+from.Spec.Node, func() bool {
			got := answers(c, ns, sticky+":80")
			return len(got) == 1 && got[0] != ""
		})
	}
	testScaling(c, m, outside.NetNS, address)
}

// breakRules does what network and firewall tools do to rules that they do not know. Warren repairs them.
func breakRules(m *harness.Node) {
	m.T.Helper()
	const script = `echo 1 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv4/ip_forward
ip route flush proto 87 && ip address flush dev warren0 && ip link set warren0 down &&
nft 'add table ip filter; add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }'`
	m.Run("", "sh", "-c", script).Must()
}

// awaitVIP waits until a service has count back-ends, and returns its address.
func awaitVIP(m *harness.Node, service string, backends int) (address string) {
	m.T.Helper()
	m.Await(fmt.Sprintf("%s has %d back-ends", service, backends), func() bool {
		for _, v := range harness.Items[v1.VIP](m, "vips") {
			if v.Metadata.Name == service && len(v.Spec.Backends) == backends {
				address = v.Spec.Address
				return true
			}
		}
		return false
	})
	return address
}

// dial connects from a network namespace.
func dial(ns string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = netif.InNamespace(ns, func() error { conn, err = (&net.Dialer{}).DialContext(ctx, network, address); return err })
		return conn, err
	}
}

// answers returns the names of the tasks that answer at an address over many requests. A failed request ends the list with "".
func answers(c *harness.Cluster, ns, address string) (names []string) {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial(ns)}}
	for range 80 {
		var said struct{ Task string }
		if r, err := client.Get("http://" + address + "/?format=json"); err == nil {
			_ = json.NewDecoder(r.Body).Decode(&said)
			r.Body.Close()
		}
		if names = append(names, said.Task); said.Task == "" {
			break
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// awaitAnswers waits until exactly these tasks answer. A node may learn of them with a delay.
func awaitAnswers(c *harness.Cluster, who, ns, address string, tasks []v1.Task) {
	c.T.Helper()
	var want []string
	for _, x := range tasks {
		want = append(want, x.Metadata.Name)
	}
	slices.Sort(want)
	c.AwaitSeeing(fmt.Sprintf("%q answer %s at %s", want, who, address), func() (string, bool) {
		got := answers(c, ns, address)
		return fmt.Sprint(got), slices.Equal(got, want)
	})
}

// checkUDP sends datagrams from many ports, so that they reach all tasks. One that is lost is sent again.
func checkUDP(c *harness.Cluster, who, ns, address string) {
	c.T.Helper()
	for i := range 40 {
		conn, err := dial(ns)(c.T.Context(), "udp4", address+":7777")
		if err != nil {
			c.T.Fatal(err)
		}
		b, n := make([]byte, 100), 0
		for try := 0; try < 10 && n == 0; try++ {
			_, _ = fmt.Fprint(conn, "datagram ", i)
			_ = conn.SetReadDeadline(time.Now().Add(2 * time.Second))
			n, err = conn.Read(b)
		}
		if string(b[:n]) != fmt.Sprint("datagram ", i) {
			c.T.Errorf("%s by UDP: %q %v", who, b[:n], err)
		}
		conn.Close()
	}
}

// testScaling removes and adds tasks while requests are sent, none of which fails.
func testScaling(c *harness.Cluster, m *harness.Node, outside, address string) {
	c.T.Helper()
	loads := map[string]*load.Generator{
		"from a machine": load.Start(load.Config{URL: "http://" + address, Dial: dial(c.Nodes[1].NetNS), Every: 10 * time.Millisecond}),
		"from outside":   load.Start(load.Config{URL: "http://" + c.Nodes[2].Address.Addr().String() + ":8000", Dial: dial(outside), Every: 10 * time.Millisecond}),
	}
	for _, replicas := range []int{2, 4, 1} {
		m.Ctl("scale", "service/web", "--replicas", fmt.Sprint(replicas))
		awaitVIP(m, "web", replicas)
		m.AwaitTasks(3 + replicas)
	}
	for who, l := range loads {
		l.Stop()
		answered, slowest := l.Answered()
		c.T.Logf("%s: %d answered, the slowest in %s", who, answered, slowest)
		if failed := l.Failures(); len(failed) > 0 {
			c.T.Errorf("%s %d requests failed while tasks came and went:\n%s", who, len(failed), strings.TrimSpace(load.Summary(failed)))
		}
	}
}
