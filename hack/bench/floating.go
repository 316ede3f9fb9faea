package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// The addresses that Warren and keepalived hold on the testbed, and the port of a server on each machine.
const (
	warrenAddress, keepalivedAddress = "198.51.100.200", "198.51.100.201"
	floatingPort                     = "7"
)

// keepalivedConfig sets only what has no default, and nopreempt: a machine that returns must not begin the next round early.
const keepalivedConfig = `vrrp_instance bench {
  interface eth0
  virtual_router_id 51
  nopreempt
  virtual_ipaddress {
    ` + keepalivedAddress + `
  }
}
`

// measureFloating turns off the holder of an address, and measures how long a client gets no answer there. keepalived runs on two
// machines of the same network.
func measureFloating(ctx context.Context, b *bench) {
	bed := b.network()
	m := b.startManager(ctx, bed, "m")
	workers := map[*testbed.Host]*node{}
	var ours, theirs []*testbed.Host
	for _, name := range []string{"a", "b"} {
		n := b.join(ctx, bed, m, "worker", name)
		workers[n.host], ours, theirs = n, append(ours, n.host), append(theirs, must(bed.AddHost("k"+name)))
	}
	till := must(bed.AddHost("till"))
	a := meta.New[v1.FloatingAddress]("shop")
	a.Spec = v1.FloatingAddressSpec{Address: warrenAddress, Nodes: v1.NodeSelector{Constraints: []string{"node.role == worker"}}}
	m.create(ctx, a)
	warren := b.outages(ctx, till, warrenAddress, ours, func(h *testbed.Host, again bool) {
		if again {
			workers[h] = must(b.restart(ctx, workers[h]))
		}
	})
	b.report.add(row{Name: "holder turned off, until the floating address answers", Value: warren.median().Seconds(), Unit: "s", Samples: len(warren)},
		row{Name: "the worst of these", Value: warren.quantile(1).Seconds(), Unit: "s", Max: 3})

	peer := b.outages(ctx, till, keepalivedAddress, theirs, func(h *testbed.Host, _ bool) { startKeepalived(ctx, h) })
	b.report.add(row{Name: "the same with keepalived", Value: peer.median().Seconds(), Unit: "s", Samples: len(peer),
		Note: fmt.Sprintf("worst %.2f s; its defaults", peer.quantile(1).Seconds())},
		row{Name: "floating address / keepalived", Value: float64(warren.median()) / float64(peer.median()), Unit: "x", Max: 1, Hard: true})
}

func startKeepalived(ctx context.Context, h *testbed.Host) {
	config := filepath.Join(h.RunDir, "keepalived.conf")
	check(os.WriteFile(config, []byte(keepalivedConfig), 0o600))
	cmd := h.Command(context.WithoutCancel(ctx), unpacked(ctx, "usr/sbin/keepalived"), "--dont-fork", "--vrrp", "--no-syslog",
		"--use-file", config, "--pid", filepath.Join(h.RunDir, "main.pid"), "--vrrp_pid", filepath.Join(h.RunDir, "vrrp.pid"))
	cmd.Env = append(cmd.Environ(), "LD_LIBRARY_PATH="+unpacked(ctx, "libraries"))
	check(cmd.Start())
	go func() { _ = cmd.Wait() }() // it ends with its machine
}

// outages returns the time without an answer at an address, for each death of its holder. start starts the software of a machine.
func (b *bench) outages(ctx context.Context, client *testbed.Host, address string, hosts []*testbed.Host, start func(h *testbed.Host, again bool)) samples {
	const settle = 5 * time.Second // for the standby to hear the holder
	for _, h := range hosts {
		b.serveName(h)
		start(h, false)
	}
	var all samples
	for range b.rounds(9, 3) {
		sleep(ctx, settle+rand.N(time.Second)) // at any time between two packets of the protocol
		name := awaitName(ctx, client, address, "")
		holder := hosts[slices.IndexFunc(hosts, func(h *testbed.Host) bool { return h.Name == name })]
		// The cable goes first and at once: nothing can say goodbye.
		all = append(all, timed(func() { check(holder.Cut()); awaitName(ctx, client, address, name) }))
		check(holder.Reboot())
		b.serveName(holder)
		start(holder, true)
	}
	return all
}

// serveName answers each connection to a machine with its name.
func (b *bench) serveName(h *testbed.Host) {
	var l net.Listener
	check(h.Do(func() (err error) { l, err = net.Listen("tcp4", ":"+floatingPort); return err }))
	b.cleanup(l.Close)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = fmt.Fprintln(conn, h.Name)
			_ = conn.Close()
		}
	}()
}

// awaitName connects to an address until a machine other than not answers, and returns its name.
func awaitName(ctx context.Context, client *testbed.Host, address, not string) (name string) {
	const timeout = 25 * time.Millisecond // TCP would wait a second before it tries again
	check(await(ctx, time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		conn, err := client.Dial(ctx, "tcp4", net.JoinHostPort(address, floatingPort))
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(10 * timeout))
		if _, err = fmt.Fscanln(conn, &name); err == nil && name == not {
			err = fmt.Errorf("%s still answers", not)
		}
		return err
	}))
	return name
}
