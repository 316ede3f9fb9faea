package main

import (
	"context"
	"fmt"
	"os/exec"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
)

// measureHistory finds what a node pays for its history of 100 services.
func measureHistory(ctx context.Context, b *bench) {
	const (
		services = 100
		pause    = 2200 * time.Millisecond // after which a call causes a new sample
	)
	day := must(output(exec.CommandContext(ctx, "go", "test", "-count=1", "-v", "-run", "TestMemoryBound", "./runtime/host/machine/gauge")))
	b.report.add(row{Name: "memory of the history", Value: numberAfter([]byte(day), "the history takes KiB: ") / 1024, Unit: "MiB", Max: 2, Hard: true,
		Note: "live heap in a simulated day of 100 services that are killed every hour, and 10,000 jobs"})

	n := b.startNode(ctx, b.network(), "n")
	var all []meta.Object
	for i := range services {
		all = append(all, service(fmt.Sprint("s", i), 1))
	}
	n.create(ctx, all...)
	n.awaitTasks(ctx, services)
	awaitQuiet(ctx, n)
	// Samples cannot be turned off, so it causes many. Calls that cause none come in between, and give the baseline.
	rounds, began := b.rounds(20, 5), time.Now()
	var with, without time.Duration
	cost := func(call func()) time.Duration {
		before := usageOf(n.pid)
		call()
		sleep(ctx, pause)
		return usageOf(n.pid).cpu - before.cpu
	}
	for range rounds {
		with += cost(func() { must(n.Host.History(ctx, "", &rpc.HistoryRequest{})) })
		without += cost(func() { must(n.Info(ctx)) })
	}
	sample, files := (with-without)/time.Duration(rounds), writtenSince(n.host.DataDir, began)
	b.report.add(
		row{Name: "processor of the history", Value: 100 * sample.Seconds() / time.Minute.Seconds(), Unit: "% of one CPU", Max: 0.05,
			Note: fmt.Sprintf("%.1f ms for the sample of each minute, with %d services", milliseconds(sample), services)},
		row{Name: "changed files, with the history", Value: float64(len(files)), Unit: "files", Zero: true, Hard: true, Note: nameFiles(files)},
	)
}
