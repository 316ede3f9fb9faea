package main

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/miekg/dns"

	"warren.io/warren/e2e/testbed"
	warrendns "warren.io/warren/runtime/host/network/dns"
)

// measureDNS measures the process that answers names, with 1000 services of 10 tasks.
func measureDNS(ctx context.Context, b *bench) {
	h := must(b.network().AddHost("dns"))
	table := warrendns.ZoneFile{RunDir: h.RunDir, Networks: func() []netip.Prefix { return nil }}
	check(table.SetServices(ctx, (&vipHost{}).services(1000, -1)))
	cmd := answerNames(ctx, b, h)
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	c := must(h.Dial(ctx, "udp4", h.Address.Addr().String()+":53"))
	defer c.Close()
	ask := func() error {
		m, _, err := (&dns.Client{Timeout: 5 * time.Second}).ExchangeWithConn(new(dns.Msg).SetQuestion("s00500.warren.", dns.TypeA), &dns.Conn{Conn: c})
		if err == nil && len(m.Answer) != 1 {
			err = fmt.Errorf("answer without an address: %s", dns.RcodeToString[m.Rcode])
		}
		return err
	}
	check(await(ctx, 10*time.Millisecond, ask)) // refused until the process listens
	times := repeat(b.rounds(100_000, 10_000), func(int) { check(ask()) })
	b.report.add(row{Name: "a name of 1000 services is answered", Value: milliseconds(times.median()), Unit: "ms", Samples: len(times), Max: 1,
		Note: fmt.Sprintf("one after the other; 99 of 100 in %.2f ms; %.1f MB of memory of its own", milliseconds(times.quantile(0.99)), float64(memory(cmd.Process.Pid).Anonymous)/1e6)})
}

// answerNames starts the process at the address of a host.
func answerNames(ctx context.Context, b *bench, h *testbed.Host) *exec.Cmd {
	lock := must(os.Create(filepath.Join(h.RunDir, "lock")))
	defer lock.Close()
	cmd := h.Command(ctx, b.warren, warrendns.ProcessName, h.RunDir, h.Address.Addr().String())
	cmd.Env, cmd.ExtraFiles, cmd.Stderr = append(append(os.Environ(), warrendns.ProcessEnv...), "WARREN_COMPANION_VERSION=bench"), []*os.File{lock}, os.Stderr
	check(cmd.Start())
	return cmd
}
