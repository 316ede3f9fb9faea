package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"warren.io/warren/e2e/testbed"
)

// relayPingPeriod is how often an idle manager pings. Traffic is counted over whole periods.
const relayPingPeriod = 45 * time.Second

// measureRelay connects simulated sites of three managers each, with the real link code, to a real relay.
func measureRelay(ctx context.Context, b *bench) {
	const listed, total = 100, 1000
	b.install()
	bed := b.network()
	office, shops := must(bed.AddHost("office")), must(bed.AddHost("shops"))
	startRelay := func() *exec.Cmd {
		cmd := office.Command(ctx, b.warren, "relay", "--advertise", apiOf(office), "--data-dir", office.DataDir)
		check(cmd.Start())
		return cmd
	}
	ctl := func(args ...string) string {
		cmd := shops.Command(ctx, b.warrenctl, args...)
		cmd.Env = append(cmd.Env, "HOME="+shops.DataDir, "WARREN_SERVER=")
		return must(output(cmd))
	}
	relay := startRelay()
	var token []byte
	check(await(ctx, 50*time.Millisecond, func() (err error) {
		token, err = os.ReadFile(filepath.Join(office.DataDir, "admin.token"))
		return err
	}))
	ctl("site", "login", string(token), "--user", "anna")
	connect := simulateSites(ctx, b, shops, ctl("site", "invite", "bench", "--admin"))
	list := func(sites int, bound float64) {
		took := repeat(5, func(int) {
			if n := strings.Count(ctl("site", "ls"), "Healthy"); n != sites {
				check(fmt.Errorf("%d of %d sites are listed as healthy", n, sites))
			}
		})
		b.report.add(row{Name: fmt.Sprintf("list of %d sites", sites), Value: milliseconds(took.median()), Unit: "ms",
			Samples: len(took), Max: bound})
	}
	peak := func(name string) {
		value := float64(peakMemory(relay.Process.Pid)) / (1 << 20)
		now := memory(relay.Process.Pid)
		note := fmt.Sprintf("resident; now %d, of which %d are the program's file", now.Rss>>20, (now.Rss-now.Anonymous)>>20)
		b.report.add(row{Name: name, Value: value, Unit: "MiB", Max: 200, Hard: true, Note: note})
	}
	connect(listed)
	list(listed, 2000)
	connect(total)
	list(total, 0)
	measureIdleRelay(ctx, b, relay.Process.Pid, office.DataDir, total)
	peak("peak memory with 1000 sites")

	check(relay.Process.Kill())
	_ = relay.Wait() // it was killed
	relay = startRelay()
	b.report.add(row{Name: "all back after kill -9", Value: timed(func() { connect(total) }).Seconds(), Unit: "s"})
	peak("peak memory while all reconnect")
}

// simulateSites returns a function that waits until a number of sites are connected.
func simulateSites(ctx context.Context, b *bench, h *testbed.Host, token string) func(sites int) {
	dir := must(os.MkdirTemp("", "warren-bench-"))
	b.cleanup(func() error { return os.RemoveAll(dir) })
	program := filepath.Join(dir, "benchmark")
	must(output(exec.CommandContext(ctx, "go", "build", "-o", program, "./hack/bench/sites")))
	cmd := h.Command(ctx, program)
	cmd.Env = append(cmd.Env, "HTTPS_PROXY=", "https_proxy=")
	cmd.Stderr = os.Stderr
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	must(fmt.Fprintln(in, strings.Fields(token)[0])) // a hint follows
	return func(sites int) {
		must(fmt.Fprintln(in, sites))
		must(fmt.Fscanln(out, new(string)))
	}
}

func measureIdleRelay(ctx context.Context, b *bench, pid int, dir string, sites int) {
	traffic := func() float64 {
		link := must(must(procfs.NewProc(pid)).NetDev())["eth0"]
		return float64(link.RxBytes + link.TxBytes)
	}
	sleep(ctx, time.Minute) // the relay saves the last summaries
	began, before, used := time.Now(), traffic(), usageOf(pid)
	sleep(ctx, time.Duration(b.rounds(3, 1))*relayPingPeriod)
	perDay := (traffic() - before) / time.Since(began).Hours() * 24 / float64(sites)
	b.report.add(
		row{Name: "traffic of an idle site", Value: perDay / 1e6, Unit: "MB/day", Max: 3, Hard: true,
			Note: "three managers, both directions, with Ethernet and IP headers"},
		row{Name: "idle processor time", Value: usageOf(pid).cpuSince(used), Unit: "%"},
		row{Name: "idle writes", Value: float64(len(writtenSince(dir, began))), Unit: "files", Zero: true, Hard: true},
	)
}
