//go:build e2e

package vm

import (
	"context"
	"net"
	"slices"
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

// TestGatewayWithSwap has swap on the card. A Raspberry Pi also comes without the memory controller.
func TestGatewayWithSwap(t *testing.T) {
	for _, c := range []struct{ name, kernel string }{{"debian", ""}, {"pi", "cgroup_disable=memory"}} {
		t.Run(c.name, func(t *testing.T) {
			m, shop := openShop(t, c.kernel)
			m.Sh("fallocate -l 256M /swap && chmod 600 /swap && mkswap /swap && swapon /swap")
			for _, n := range []gateway.Neighbour{{Resource: "memory", Rate: 3}, {Resource: "memory", Many: true}} {
				if !t.Run(n.String(), func(t *testing.T) { shop.Exhaust(t, n) }) {
					return
				}
			}
			if m.number("awk '/^pswpout/ { print $2 }' /proc/vmstat") == 0 {
				t.Error("the machine has never swapped")
			}
		})
	}
}

// TestGateway has no swap, and a small disk. It runs alone, since it measures how long the customer waits.
func TestGateway(t *testing.T) {
	m, shop := openShop(t, "")
	if n := m.number("cat /proc/sys/net/netfilter/nf_conntrack_max"); n < 131072 {
		t.Errorf("the kernel tracks %d connections, want at least 131072", n)
	}
	m.Sh("fallocate -l $(($(df -BM --output=avail / | tr -dc 0-9) - 500))M /filler")
	exhaust := func(neighbours ...gateway.Neighbour) {
		for _, n := range neighbours {
			if !t.Run(n.String(), func(t *testing.T) { shop.Exhaust(t, n) }) {
				t.FailNow()
			}
		}
	}
	m.Sh("echo 1000 >/proc/sys/kernel/threads-max") // with more, memory ends first
	// The disk has too many inodes to use them up in an emulated machine. The twin does that.
	exhaust(slices.Concat(gateway.Neighbours("memory", 2), gateway.Neighbours("disk", 20), gateway.Neighbours("processes", 30))...)

	// Many guides advise a limit of open files. At first the node cannot lift it, as in a container.
	const fileMax = "/proc/sys/fs/file-max"
	m.Sh("mount --bind -o ro " + fileMax + " " + fileMax + " && unshare --mount-proc sh -c 'echo 20000 >" + fileMax + "'")
	exhaust(gateway.Neighbour{Resource: "files", Rate: 1000}, gateway.Neighbour{Resource: "files", Rate: 1000, Many: true})
	m.Sh("umount " + fileMax)
	m.AwaitSh("grep -vx 20000 " + fileMax)
	t.Run("files at once in one", func(t *testing.T) { shop.Hoard(t, 40000) })
	// These go on until memory ends.
	exhaust(gateway.Neighbour{Resource: "files", Many: true}, gateway.Neighbour{Resource: "sockets", Rate: 4000})

	for _, n := range []gateway.Neighbour{{Resource: "processor", Many: true}, {Resource: "bandwidth", Many: true}} {
		t.Run(n.String(), func(t *testing.T) { shop.Share(t, n) })
	}
	t.Run("full but steady", shop.Fill)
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
