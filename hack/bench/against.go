package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/e2e/testbed"
)

// contender is one of two builds, with its nodes.
type contender struct {
	name, warren string
	nodes        []*node
}

// measureAgainst runs nodes of two builds side by side, since the cost of a wake-up depends on what else the machine
// does. Each build has several nodes, since it also depends on how the timers of a process happen to line up.
func measureAgainst(ctx context.Context, b *bench) {
	if b.baseline == "" {
		check(errors.New("name the other build with -baseline"))
	}
	bed, measured := b.network(), b.warren
	defer func() { b.warren = measured }()
	both := []*contender{{name: "baseline", warren: b.baseline}, {name: "measured", warren: measured}}
	starts := map[*contender]samples{}
	for i := range b.rounds(4, 2) {
		for _, c := range both {
			b.warren = c.warren
			n := b.startNode(ctx, bed, fmt.Sprintf("%.4s%d", c.name, i))
			c.nodes = append(c.nodes, n)
			n.create(ctx, service("idle", idleTasks))
			n.awaitTasks(ctx, idleTasks)
		}
	}
	sleep(ctx, 2*time.Minute) // on a busy machine, containerd collects the garbage of its start that late
	compareIdle(ctx, b, both)
	for i := range both[0].nodes {
		for _, c := range both {
			n, before := c.nodes[i], runTime(c.nodes[i].pid)
			n.create(ctx, service("more", 50))
			n.awaitTasks(ctx, idleTasks+50)
			starts[c] = append(starts[c], runTime(n.pid)-before)
		}
	}
	for _, c := range both {
		b.report.add(row{Name: "processor time to start 50 tasks, " + c.name, Value: milliseconds(starts[c].median()), Unit: "ms",
			Samples: len(starts[c]), Note: fmt.Sprint("warren alone: ", starts[c])})
	}
}

func compareIdle(ctx context.Context, b *bench, both []*contender) {
	type reading struct {
		pids []int
		ran  time.Duration
		use
	}
	before := map[*node]reading{}
	for _, n := range slices.Concat(both[0].nodes, both[1].nodes) {
		pids := n.processes(testbed.Warren, testbed.Shim, testbed.Other)
		before[n] = reading{pids, runTime(pids...), usageOf(pids...)}
	}
	sleep(ctx, time.Duration(b.rounds(4, 2))*time.Minute) // Go collects garbage every two minutes
	check(ctx.Err())
	for _, c := range both {
		var percent float64
		var written, switches int64
		var each samples
		for _, n := range c.nodes {
			was := before[n]
			ran, now := runTime(was.pids...)-was.ran, usageOf(was.pids...)
			percent += 100 * ran.Seconds() / now.at.Sub(was.at).Seconds() / float64(len(c.nodes))
			written, switches, each = written+now.written-was.written, switches+now.switches-was.switches, append(each, ran.Round(time.Millisecond))
		}
		b.report.add(
			row{Name: fmt.Sprintf("processor with %d idle tasks, %s", idleTasks, c.name), Value: percent, Unit: "% of one CPU", Samples: len(each),
				Note: fmt.Sprintf("%v; %d wake-ups each", each, switches/int64(len(each)))},
			row{Name: "written meanwhile, " + c.name, Value: float64(written), Unit: "bytes", Zero: true, Hard: true},
		)
	}
}

// runTime returns how long processes have run. Unlike the count in /proc/PID/stat, it is not rounded to ticks.
func runTime(pids ...int) (sum time.Duration) {
	const schedulerClock = 2 // as in clock_getcpuclockid(3)
	for _, pid := range pids {
		var t unix.Timespec
		check(unix.ClockGettime(int32(^pid<<3|schedulerClock), &t))
		sum += time.Duration(t.Nano())
	}
	return sum
}
