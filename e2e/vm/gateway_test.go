//go:build e2e

package vm

import (
	"context"
	"net"
	"strconv"
	"testing"

	"warren.io/warren/e2e/gateway"
	"warren.io/warren/e2e/postgres"
)

// openShop runs the shop of e2e/gateway on a machine with 1 GB and a slow disk.
func openShop(t *testing.T, kernel string) (*machine, *gateway.Shop) {
	t.Helper()
	postgres.BuildImage(t)
	address := freeAddress(t)
	m := boot(t, Config{Name: "gateway", Arch: "amd64", Processors: 2, Card: true, Files: map[string]string{"notes.tar": postgres.Image},
		Kernel: kernel, Forward: address + "-:" + strconv.Itoa(gateway.Port)})
	m.Sh("tar -xf /dev/vdb --exclude notes.tar")
	m.Sh(guide(t, "On a machine with systemd"))
	m.AwaitSh("warrenctl get nodes | grep Ready")
	slow := m.Shell
	slow.Limit *= 3
	slow.Sh("tar -xOf /dev/vdb notes.tar | warrenctl image import -") // 270 MB
	return m, gateway.Open(t, gateway.Machine{Sh: m.Run, Timeout: patience,
		Dial:       func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) },
		FreeMemory: func() int { return m.number("awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo") },
	})
}

// number runs a script that prints one.
func (m *machine) number(script string) int {
	m.T.Helper()
	n, err := strconv.Atoi(m.Sh(script))
	if err != nil {
		m.T.Fatal(err)
	}
	return n
}

// exhaust lets one neighbour after the other try the shop.
func exhaust(t *testing.T, shop *gateway.Shop, neighbours ...gateway.Neighbour) {
	t.Helper()
	for _, n := range neighbours {
		if !t.Run(n.String(), func(t *testing.T) { shop.Exhaust(t, n) }) {
			t.FailNow()
		}
	}
}

// exhaustWithSwap puts swap on the card, and lets neighbours take all memory.
func exhaustWithSwap(m *machine, shop *gateway.Shop) {
	m.Sh("fallocate -l 256M /swap && chmod 600 /swap && mkswap /swap && swapon /swap")
	exhaust(m.T, shop, gateway.Neighbour{Resource: "memory", Rate: 3}, gateway.Neighbour{Resource: "memory", Many: true})
	if m.number("awk '/^pswpout/ { print $2 }' /proc/vmstat") == 0 {
		m.T.Error("the machine has never swapped")
	}
}

// TestGatewayAsRaspberryPi has swap, and no memory controller.
func TestGatewayAsRaspberryPi(t *testing.T) {
	exhaustWithSwap(openShop(t, "cgroup_disable=memory"))
}

// TestGateway has a small disk, and swap only at the end. It tries the limits of a whole machine; its twin in
// e2e/gateway has more ways to take memory, disk and processes.
func TestGateway(t *testing.T) {
	m, shop := openShop(t, "")
	if n := m.number("cat /proc/sys/net/netfilter/nf_conntrack_max"); n < 131072 {
		t.Errorf("the kernel tracks %d connections, want at least 131072", n)
	}
	m.Sh("fallocate -l $(($(df -BM --output=avail / | tr -dc 0-9) - 500))M /filler")
	m.Sh("echo 1000 >/proc/sys/kernel/threads-max") // with more, memory ends first
	exhaust(t, shop, gateway.Neighbour{Resource: "memory", Rate: 2}, gateway.Neighbour{Resource: "memory", Many: true},
		gateway.Neighbour{Resource: "disk"}, gateway.Neighbour{Resource: "processes", Many: true})

	// Many guides advise a limit of open files. At first the node cannot lift it, as in a container.
	const fileMax = "/proc/sys/fs/file-max"
	m.Sh("mount --bind -o ro " + fileMax + " " + fileMax + " && unshare --mount-proc sh -c 'echo 20000 >" + fileMax + "'")
	exhaust(t, shop, gateway.Neighbour{Resource: "files", Rate: 1000},
		gateway.Neighbour{Resource: "files", Rate: 1000, Many: true})
	m.Sh("umount " + fileMax)
	m.AwaitSh("grep -vx 20000 " + fileMax)
	t.Run("files at once in one", func(t *testing.T) { shop.Hoard(t, 40000) })
	// These go on until memory ends.
	exhaust(t, shop, gateway.Neighbour{Resource: "files", Many: true}, gateway.Neighbour{Resource: "sockets", Rate: 4000})

	slowCard := gateway.Neighbour{Resource: "bandwidth", Many: true}
	t.Run(slowCard.String(), func(t *testing.T) { shop.Share(t, slowCard) })
	t.Run("full but steady", shop.Fill)

	m.Sh("rm /filler")
	t.Run("with swap", func(t *testing.T) { exhaustWithSwap(m.in(t), shop) })
}

func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
