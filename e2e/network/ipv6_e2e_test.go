//go:build e2e

package network

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

func TestIPv6(t *testing.T) {
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartManager("--ipv6-publish", "--ipv6-outbound")
	m.AwaitNodes(v1.NodeReady, "m")
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(everywhere)
	tasks := m.AwaitTasks(2)
	runIP(m, "address", "add", "2001:db8::1/64", "dev", "eth0", "nodad")
	runIP(a, "address", "add", "2001:db8::2/64", "dev", "eth0", "nodad")

	awaitAnswers(c, "an IPv6 client", a.NetNS, "[2001:db8::1]:8000", tasks)
	if conn, err := m.Dial(t.Context(), "tcp6", "[2001:db8::2]:8000"); err == nil {
		conn.Close()
		t.Error("a node without --ipv6-publish answers on IPv6")
	}

	var server net.Listener
	if err := a.Do(func() (err error) { server, err = net.Listen("tcp6", "[2001:db8::2]:9000"); return err }); err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	task := tasks[slices.IndexFunc(tasks, func(x v1.Task) bool { return c.Named(x.Spec.Node) == m })]
	reaches := func() bool {
		conn, err := dial(namespaceOf(c, task))(t.Context(), "tcp6", server.Addr().String())
		return err == nil && conn.Close() == nil
	}
	c.Await("the task reaches an IPv6 host", reaches)

	m.KillWarren()
	awaitAnswers(c, "an IPv6 client while warren is away", a.NetNS, "[2001:db8::1]:8000", tasks)
	m.StartManager()
	isClosed := func() bool {
		conn, err := a.Dial(t.Context(), "tcp6", "[2001:db8::1]:8000")
		if err == nil {
			conn.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	c.Await("a start without the flag closes the port", isClosed)
	c.Await("and the way out", func() bool { return !reaches() })

	m.AwaitNodes(v1.NodeReady, "m")
	m.Ctl("patch", "cluster/warren", "-p", `{"spec": {"nodeSettings": [{"set": {"ipv6Publish": true, "ipv6Outbound": true}}]}}`)
	awaitAnswers(c, "an IPv6 client of a worker with the cluster's settings", m.NetNS, "[2001:db8::2]:8000", tasks)
	c.Await("the cluster opens both for the same task", func() bool { return !isClosed() && reaches() })
	m.Ctl("patch", "cluster/warren", "-p", `{"spec": {"nodeSettings": [{"set": {"ipv6Publish": false}}]}}`)
	c.Await("the cluster closes both", func() bool { return isClosed() && !reaches() })
}
