package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// measureSize reports the size of the binary, plain and compressed.
func measureSize(ctx context.Context, b *bench) {
	info := must(os.Stat(b.warren))
	b.report.add(row{Name: "stripped binary", Value: float64(info.Size()) / mib, Unit: "MiB", Note: "etcd, containerd, shim and runc inside"})
	b.measureInit(ctx)
	if b.quick {
		return
	}
	packed := must(exec.CommandContext(ctx, "nice", "xz", "-9e", "-T1", "-c", b.warren).Output())
	b.report.add(row{Name: "the same by xz -9e", Value: float64(len(packed)) / mib, Unit: "MiB"})
}

// measureInit adds up what the packages of warrenctl allocate before main. Unlike its time, that hardly depends on the machine.
func (b *bench) measureInit(ctx context.Context) {
	cmd := exec.CommandContext(ctx, b.warrenctl, "help")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	sum := 0
	for line := range strings.Lines(string(must(cmd.CombinedOutput()))) { // init PACKAGE @1.5 ms, 0.02 ms clock, 512 bytes, 3 allocs
		if before, _, found := strings.Cut(line, " bytes, "); found && strings.HasPrefix(line, "init ") {
			sum += must(strconv.Atoi(before[strings.LastIndexByte(before, ' ')+1:]))
		}
	}
	b.report.add(row{Name: "allocated by warrenctl before main", Value: float64(sum) / mib, Unit: "MiB",
		Note: "GODEBUG=inittrace=1 names the packages"})
}

// measureCLI times whole runs of warrenctl.
func measureCLI(ctx context.Context, b *bench) {
	n := b.startNode(ctx, b.network(), "cli")
	n.create(ctx, service("web", 0))
	for _, args := range [][]string{{"help"}, {"version"}, {"get", "services"}} {
		var cpu samples
		took := repeat(b.rounds(30, 15), func(int) {
			cmd := b.ctl(ctx, n, args...)
			must(output(cmd))
			cpu = append(cpu, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		})
		b.report.add(row{Name: "warrenctl " + strings.Join(args, " "), Value: milliseconds(took.median()), Unit: "ms", Samples: len(took),
			Note: fmt.Sprintf("p95 %.0f ms; processor time %.0f ms", milliseconds(took.quantile(0.95)), milliseconds(cpu.median()))})
	}
}

// measureSim runs the large simulation: 100 nodes start 10,000 tasks, ten nodes are cut off for a minute and return.
func measureSim(ctx context.Context, b *bench) {
	if b.quick {
		return
	}
	must(output(exec.CommandContext(ctx, "go", "test", "-count=1", "-run", "^$", "./runtime/sim"))) // builds it
	took := timed(func() {
		must(output(exec.CommandContext(ctx, "go", "test", "-count=1", "-timeout", "5m", "-run", "^TestLarge$", "./runtime/sim")))
	})
	b.report.add(row{Name: "100 nodes, 10,000 tasks, cut and healed", Value: took.Round(time.Millisecond).Seconds(), Unit: "s", Samples: 1, Max: 15})
}
