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

// TestGateway runs the shop of e2e/gateway on a machine with 1 GB, no swap, and a small, slow disk.
// It runs alone, since it measures how long the customer waits.
func TestGateway(t *testing.T) {
	postgres.BuildImage(t)
	address := freeAddress(t)
	m := boot(t, Config{Name: "gateway", Arch: "amd64", Processors: 2, Card: true, Files: map[string]string{"notes.tar": postgres.Image},
		Forward: address + "-:" + strconv.Itoa(gateway.Port)})
	m.sh("tar -xf /dev/vdb --exclude notes.tar")
	m.sh(guide(t, "On a machine with systemd"))
	m.await("warrenctl get nodes | grep Ready")
	m.shWithin(3*patience, "tar -xOf /dev/vdb notes.tar | warrenctl image import -") // 270 MB
	number := func(script string) int {
		n, err := strconv.Atoi(m.sh(script))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	shop := gateway.Open(t, gateway.Machine{Sh: m.Run, Timeout: patience,
		Dial:       func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) },
		FreeMemory: func() int { return number("awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo") },
	})
	if n := number("cat /proc/sys/net/netfilter/nf_conntrack_max"); n < 131072 {
		t.Errorf("the kernel tracks %d connections, want at least 131072", n)
	}
	m.sh("fallocate -l $(($(df -BM --output=avail / | tr -dc 0-9) - 500))M /filler")
	m.sh("echo 20000 >/proc/sys/fs/file-max") // as without systemd, and as many guides advise
	// The disk has too many inodes to use them up in an emulated machine. The twin does that.
	all := slices.Concat(gateway.Neighbours("memory", 2), gateway.Neighbours("disk", 20), gateway.Neighbours("files", 1000))
	m.sh("echo 1000 >/proc/sys/kernel/threads-max") // with more, memory ends first
	for _, n := range append(all, gateway.Neighbours("processes", 30)...) {
		if !t.Run(n.String(), func(t *testing.T) { shop.Exhaust(t, n) }) {
			return
		}
	}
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
