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
	m.Sh(`sed -i 's/warren run/& --listen 192.0.2.1:7070/' /etc/systemd/system/warren.service
		systemctl daemon-reload && systemctl restart warren`)
	m.AwaitSh("warrenctl token create --role worker >token")

	w := boot(m.T, Config{Name: "w", Arch: "amd64", Kernel: "systemd.hostname=w", Wire: m.Wire})
	w.wire("192.0.2.2")
	w.Sh("tar -xf /dev/vdb")
	w.Sh("systemd-run --unit join -p KillMode=process -p Restart=on-failure $PWD/bin/warren join 192.0.2.1:7070 --token " + m.Sh("cat token"))
	m.AwaitSh("warrenctl get nodes | grep '^w .*Ready'")
	w.Sh("systemctl stop join")
	w.Sh(guide(m.T, "On a machine with systemd"))
	w.AwaitSh("warrenctl image import hello.tar")

	m.Sh("echo '" + pair + "' | warrenctl apply -f -")
	manager := m.Sh("hostname")
	atManager, atWorker := m.address(manager), m.address("w")
	for _, x := range []*machine{m, w} {
		if x.Sh("ip -o link show type wireguard") == "" {
			m.T.Errorf("%s does not use the kernel's WireGuard", x.Name)
		}
	}
	w.AwaitSh(fromTask + answers(atManager, "on node "+manager))
	m.AwaitSh(fromTask + answers(atWorker, "on node w"))

	w.Sh("sync")
	if err := w.CutPower(rand.New(rand.NewPCG(1, 1))); err != nil {
		m.T.Fatal(err)
	}
	w.Clock = -time.Hour
	if err := w.Boot(); err != nil {
		m.T.Fatal(err)
	}
	w.AwaitSh("pgrep -x hello")
	since := time.Now()
	w.AwaitSh(fromTask + answers(atManager, "on node "+manager))
	m.AwaitSh(fromTask + answers(m.address("w"), "on node w"))
	m.T.Logf("tasks reached each other again after %s", time.Since(since).Round(time.Second))

	m.Sh("warrenctl delete service/pair && warrenctl node rm w --force")
}

// fromTask runs a command in the network of a task.
const fromTask = `nsenter -t "$(pgrep -xo hello)" -n `

// wire assigns an address to eth1.
func (m *machine) wire(address string) {
	m.T.Helper()
	m.Sh(`printf '[Match]\nName=eth1\n[Network]\nAddress=` + address + `/24\n' >/etc/systemd/network/eth1.network`)
	m.AwaitSh("networkctl reload") // a booting machine has no bus yet
	m.AwaitSh("ip -o address show eth1 | grep -F " + address)
}

// address waits until the task of pair runs on a node, and returns its address.
func (m *machine) address(node string) string {
	m.T.Helper()
	get := "warrenctl get tasks -l app=pair --field-selector status.phase=Running,spec.node=" + node + " -o 'jsonpath={.items[*].status.address}'"
	m.AwaitSh(get + " | grep .")
	return m.Sh(get)
}
