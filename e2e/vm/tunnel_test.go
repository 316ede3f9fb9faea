//go:build e2e

package vm

import (
	"math/rand/v2"
	"time"
)

// pair is a service with a task on each node, which waits for its node while that is away.
const pair = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: pair}, spec: {labels: {app: pair}, image: "warren.io/hello:1", mode: Global}}`

// tunnel checks that tasks on two machines reach each other through the kernel's WireGuard, also after a power cut of the worker whose
// clock is then an hour behind.
func tunnel(m *machine) {
	m.wire("192.0.2.1")
	m.sh(`sed -i 's/warren run/& --listen 192.0.2.1:7070/' /etc/systemd/system/warren.service
		systemctl daemon-reload && systemctl restart warren`)
	m.await("warrenctl token create --role worker >token")

	w := boot(m.t, Config{Name: "w", Arch: "amd64", Kernel: "systemd.hostname=w", Wire: m.Wire})
	w.wire("192.0.2.2")
	w.sh("tar -xf /dev/vdb")
	w.sh("systemd-run --unit join -p KillMode=process -p Restart=on-failure $PWD/bin/warren join 192.0.2.1:7070 --token " + m.sh("cat token"))
	m.await("warrenctl get nodes | grep '^w .*Ready'")
	w.sh("systemctl stop join")
	w.sh(guide(m.t, "On a machine with systemd"))
	w.await("warrenctl image import hello.tar")

	m.sh("echo '" + pair + "' | warrenctl apply -f -")
	manager := m.sh("hostname")
	atManager, atWorker := m.address(manager), m.address("w")
	for _, x := range []*machine{m, w} {
		if x.sh("ip -o link show type wireguard") == "" {
			m.t.Errorf("%s does not use the kernel's WireGuard", x.Name)
		}
	}
	w.await(fromTask + answers(atManager, "on node "+manager))
	m.await(fromTask + answers(atWorker, "on node w"))

	w.sh("sync")
	if err := w.CutPower(rand.New(rand.NewPCG(1, 1))); err != nil {
		m.t.Fatal(err)
	}
	w.Clock = -time.Hour
	if err := w.Boot(); err != nil {
		m.t.Fatal(err)
	}
	w.await("pgrep -x hello")
	since := time.Now()
	w.await(fromTask + answers(atManager, "on node "+manager))
	m.await(fromTask + answers(m.address("w"), "on node w"))
	m.t.Logf("tasks reached each other again after %s", time.Since(since).Round(time.Second))

	m.sh("warrenctl delete service/pair && warrenctl node rm w --force")
}

// fromTask runs a command in the network of a task.
const fromTask = `nsenter -t "$(pgrep -xo hello)" -n `

// wire assigns an address to eth1.
func (m *machine) wire(address string) {
	m.t.Helper()
	m.sh(`printf '[Match]\nName=eth1\n[Network]\nAddress=` + address + `/24\n' >/etc/systemd/network/eth1.network`)
	m.await("networkctl reload") // a booting machine has no bus yet
	m.await("ip -o address show eth1 | grep -F " + address)
}

// address waits until the task of pair runs on a node, and returns its address.
func (m *machine) address(node string) string {
	m.t.Helper()
	get := "warrenctl get tasks -l app=pair --field-selector status.phase=Running,spec.node=" + node + " -o 'jsonpath={.items[*].status.address}'"
	m.await(get + " | grep .")
	return m.sh(get)
}
