//go:build e2e

package network

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// lookup queries the task's server from the task, and returns the addresses, or the response code if there are none.
func lookup(c *harness.Cluster, from v1.Task, name string) string {
	m := c.Named(from.Spec.Node)
	conf, err := dns.ClientConfigFromFile(filepath.Join(m.RunDir, "resolv.conf"))
	if err != nil || len(conf.Servers) != 1 {
		return fmt.Sprint("servers: ", conf, err)
	}
	conn, err := dial(filepath.Join(m.RunDir, "netns", from.Metadata.Name))(c.T.Context(), "udp4", net.JoinHostPort(conf.Servers[0], "53"))
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	r, _, err := (&dns.Client{Timeout: 20 * time.Second}).ExchangeWithConn(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA), &dns.Conn{Conn: conn})
	if err != nil {
		return err.Error()
	}
	var found []string
	for _, rr := range r.Answer {
		found = append(found, rr.(*dns.A).A.String())
	}
	if found == nil {
		return dns.RcodeToString[r.Rcode]
	}
	slices.Sort(found)
	return strings.Join(found, " ")
}

// connectAll connects from a task to each of the addresses.
func connectAll(c *harness.Cluster, from v1.Task, addresses string) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 500*time.Millisecond)
	defer cancel()
	for a := range strings.FieldsSeq(addresses) {
		if conn, err := dial(filepath.Join(c.Named(from.Spec.Node).RunDir, "netns", from.Metadata.Name))(ctx, "tcp4", a+":8080"); err == nil {
			conn.Close()
		}
	}
}

// TestNamesWithoutManagers checks that tasks find services without a manager, also after a restart of their node, and only tasks that are
// reachable.
func TestNamesWithoutManagers(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "a", "b")
	m := all[0]
	m.Apply(`apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: warren.io/hello:1, mode: Global, ports: [{port: 80, targetPort: 8080}]}
`)
	tasks := m.AwaitTasks(3)
	vip := awaitVIP(m, "web", 3)
	address := func(of ...string) string {
		var out []string
		for _, x := range tasks {
			if slices.Contains(of, x.Spec.Node) {
				out = append(out, x.Status.Address)
			}
		}
		slices.Sort(out)
		return strings.Join(out, " ")
	}
	find := func(when, service string, tasksOn ...string) {
		t.Helper()
		for _, from := range tasks {
			if slices.Contains(tasksOn, from.Spec.Node) {
				c.Await(when+", "+from.Metadata.Name+" finds web", func() bool {
					found := lookup(c, from, "tasks.web.warren")
					connectAll(c, from, found) // a node without traffic is not known to be away
					return lookup(c, from, "web") == service && found == address(tasksOn...)
				})
			}
		}
	}
	find("with a manager", vip, "m", "a", "b")
	if err := m.Cut(); err != nil {
		t.Fatal(err)
	}
	for _, from := range tasks {
		if got := lookup(c, from, "web"); got != vip {
			t.Errorf("%s asks for web right after the manager was cut off: %s", from.Metadata.Name, got)
		}
	}
	find("without a manager", vip, "a", "b")
	for _, x := range all[1:] {
		restart(x, testbed.Warren)
	}
	find("after a restart", vip, "a", "b")
	if err := m.Heal(); err != nil {
		t.Fatal(err)
	}
	find("when it is back", vip, "m", "a", "b")
}
