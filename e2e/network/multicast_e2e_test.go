//go:build e2e

package network

import (
	"fmt"
	"net"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

const discoveryServices = `apiVersion: warren.io/v1
kind: Service
metadata: {name: listener}
spec:
  image: "warren.io/hello:1"
  networks: [plant]
  ports: [{port: 47808, hostPort: 47808, protocol: UDP, publish: Cluster}]
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: talker}
spec: {image: "warren.io/hello:1", networks: [plant], internal: true}
`

// TestDiscovery: a task of the same network and a PC on the LAN find a task without knowing its address.
func TestDiscovery(t *testing.T) {
	c := harness.New(t)
	m, pc := c.Start("m")[0], c.AddOutsider("pc")
	m.Apply(discoveryServices)
	tasks := m.AwaitTasks(2)
	namespaceOf := func(task int) string { return fmt.Sprintf("/proc/%d/ns/net", tasks[task].Status.PID) }
	const port = 47808
	open := func(namespace string, port int) (conn *net.UDPConn) {
		err := netif.InNamespace(namespace, func() (err error) {
			conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	listener := open(namespaceOf(0), port)
	go func() {
		for buffer := make([]byte, 1); ; {
			_, from, err := listener.ReadFrom(buffer)
			if err != nil {
				return
			}
			listener.WriteTo(buffer, from)
		}
	}()
	for _, x := range []struct{ from, to, answerFrom string }{
		{namespaceOf(1), "224.0.0.1", tasks[0].Status.Address},
		{pc.NetNS, "198.51.100.255", m.Address.Addr().String()},
	} {
		client := open(x.from, 0)
		c.Await("an answer to "+x.to, func() bool {
			client.SetDeadline(time.Now().Add(time.Second))
			client.WriteTo([]byte("?"), &net.UDPAddr{IP: net.ParseIP(x.to), Port: port})
			_, from, err := client.ReadFromUDP(make([]byte, 1))
			return err == nil && from.IP.String() == x.answerFrom
		})
	}
}
