package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
)

// measurePause measures how long a backup or a standby freezes the writer of large, fragmented files.
// The benchmark is in the package that it measures, which is internal to runtime.
func measurePause(ctx context.Context, b *bench) {
	size, rounds := b.rounds(5120, 320), b.rounds(7, 3)
	out := must(output(exec.CommandContext(ctx, "go", "test", "-tags=e2e", "./runtime/host/volumes/blocks", "-run=^$",
		"-bench=^BenchmarkPause$", fmt.Sprintf("-benchtime=%dx", rounds), fmt.Sprint("-busy-mib=", size))))
	line := regexp.MustCompile(`BenchmarkPause/(\w+).*\s(\S+) cpu-ms\s+(\S+) median-ms\s+(\S+) worst-ms`)
	results := line.FindAllStringSubmatch(out, -1)
	if len(results) == 0 {
		check(fmt.Errorf("BenchmarkPause needs root and loop devices: %s", out))
	}
	for _, m := range results {
		fs, cpu, middle, worst := m[1], m[2], m[3], m[4]
		r := row{
			Name:  fmt.Sprintf("pause for changed blocks on %s, %d MiB of busy files", fs, size),
			Value: must(strconv.ParseFloat(middle, 64)), Unit: "ms", Samples: rounds,
			Note: fmt.Sprintf("at most %s ms; processor time %s ms", worst, cpu),
		}
		if fs != "ext4" {
			r.Max = 500
		}
		b.report.add(r)
	}
}
