//go:build e2e

package gateway

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
	"warren.io/warren/e2e/testbed"
)

// leakOnCall has a sign that begins to leak when it gets a connection, which then lasts as long as the sign.
const leakOnCall = `
name: shop
services:
  till:
    image: warren.io/notes:1
    restart: always
    command: [python3, -c, "import time; catalog = b'x' * (600 << 20); time.sleep(3600)"]
  sign:
    image: warren.io/notes:1
    restart: always
    ports: ["8070:8080"]
    command:
      - python3
      - -c
      - |
        import socket, time
        kept = [socket.create_server(("", 8080)).accept()]
        while True:
            kept.append(b"x" * (4 << 20))
            time.sleep(0.05)
`

func TestWithoutManagerAndDisk(t *testing.T) {
	t.Parallel()
	postgres.BuildImage(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := harness.New(t)
	manager, worker := c.Add("manager"), c.Add("gateway")
	limits, err := worker.Confine(testbed.Limits{Memory: 1 << 30, Processes: 600, Disk: "1200M", Bandwidth: 40e6, IOPS: 1000})
	check(err)
	manager.StartCluster()
	manager.Ctl("node", "cordon", manager.Name)
	worker.Join(manager)
	manager.AwaitNodes(v1.NodeReady, worker.Name)
	manager.Ctl("image", "import", postgres.Image, "--node", worker.Name)
	manager.Apply(leakOnCall, "--wait")
	c.Await("the till has its catalog", func() bool { return limits.FreeMemory() < 420<<20 })
	awaitTask := func(what, service string, ok func(v1.TaskStatus) bool) {
		t.Helper()
		c.Await(what, func() bool {
			return slices.ContainsFunc(harness.Items[v1.Task](manager, "tasks"), func(task v1.Task) bool {
				return task.Spec.Service == service && ok(task.Status)
			})
		})
	}

	manager.KillWarren()
	check(limits.Disk.Freeze())
	t.Cleanup(func() { check(limits.Disk.Thaw()) })
	var call net.Conn
	c.Await("the sign answers", func() bool {
		call, err = manager.Dial(t.Context(), "tcp", worker.Address.Addr().String()+":8070")
		return err == nil
	})
	defer call.Close()
	check(call.SetDeadline(time.Now().Add(harness.Timeout)))
	_, err = io.Copy(io.Discard, call)
	check(err)

	check(limits.Disk.Thaw())
	manager.StartManager()
	awaitTask("the sign is reported as evicted, and runs again", "shop-sign", func(s v1.TaskStatus) bool {
		return s.ExitReason == v1.ReasonEvicted && s.Ready
	})
	awaitTask("the till has never restarted", "shop-till", func(s v1.TaskStatus) bool { return s.Ready && s.Restarts == 0 })
}
