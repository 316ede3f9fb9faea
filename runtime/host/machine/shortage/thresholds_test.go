package shortage

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// growth is a task that takes a resource at a steady pace, beside one other service.
type growth struct {
	resource           v1.SharedResource
	perHour            int64
	isStateful, stalls bool
}

// leftAtStop returns what is free of a size when the task is stopped.
func (g growth) leftAtStop(size int64) int64 {
	tracker, piece := Tracker{Resource: g.resource}, thresholdsOf(g.resource, size).step()/16
	pause := time.Duration(float64(time.Hour) * float64(piece) / float64(g.perHour))
	for used, now := int64(0), boot; used < size; used, now = used+piece, now.Add(pause) {
		tasks := []Task{
			{Name: "app", Service: "app", Stateful: g.isStateful, Accounts: []Account{{ID: "app", Used: used}}},
			{Name: "web", Service: "web", Stateful: true, Stalled: g.stalls},
		}
		measure := func(time.Time, bool) Usage { return Usage{Tasks: tasks} }
		if tracker.Observe(now, Level{Free: size - used, Size: size}, tasks, measure).Evict != nil {
			return size - used
		}
	}
	return 0
}

// statedThreshold computes a cell of the help's table, like "5 %, from 32 to 128 MiB", for a size.
func statedThreshold(cell string, size int64) int64 {
	unit := int64(1)
	if strings.Contains(cell, "MiB") {
		unit = mebibyte
	}
	var number float64
	least, most := int64(0), size
	_, _ = fmt.Sscanf(strings.ReplaceAll(cell, ",", ""), "%f %% from %d to %d", &number, &least, &most) // the end is optional
	if !strings.Contains(cell, "%") {
		return int64(number * float64(unit) * min(float64(size)/(1024*mebibyte), 1))
	}
	return clamp(int64(float64(size)*number/100), least*unit, most*unit)
}

func TestNodeActsAtTheThresholdsOfTheHelp(t *testing.T) {
	help, err := os.ReadFile("../../../../cmd/warrenctl/help/shortages.md")
	if err != nil {
		t.Fatal(err)
	}
	const fast = 3600 * mebibyte
	bytes := []int64{512 * mebibyte, 1024 * mebibyte, 2000 * mebibyte, 8192 * mebibyte}
	counts := []int64{32768, 200_000, 1 << 20}
	rows := []struct {
		start string
		growth
		sizes []int64
	}{
		{"Memory | has no volume, and makes others wait", growth{v1.SharedMemory, fast, false, true}, bytes},
		{"Memory | has no volume, and harms nobody", growth{v1.SharedMemory, fast, false, false}, bytes},
		{"Memory | has a volume", growth{v1.SharedMemory, fast, true, true}, bytes},
		{"Disk | writes more than 32 MiB an hour", growth{v1.SharedDisk, 36 * mebibyte, true, false}, bytes},
		{"Disk | writes less than 8 MiB an hour", growth{v1.SharedDisk, 7 * mebibyte, true, false}, bytes[1:]},
		{"Inodes", growth{v1.SharedInodes, 36000, true, false}, counts},
		{"Inodes | creates few", growth{v1.SharedInodes, 400, true, false}, counts},
		{"Processes", growth{v1.SharedProcesses, 36000, false, false}, counts},
		{"Files", growth{v1.SharedFiles, 36000, false, false}, counts},
	}
	lines := strings.Split(string(help), "\n| ")[2:] // after the heading of the table
	if len(lines) != len(rows) {
		t.Fatalf("the help has %d thresholds, want %d", len(lines), len(rows))
	}
	for i, row := range rows {
		if !strings.HasPrefix(lines[i], row.start) {
			t.Fatalf("row %q of the help does not begin with %q", lines[i], row.start)
		}
		for _, size := range row.sizes {
			got, want := row.leftAtStop(size), statedThreshold(strings.Split(lines[i], "|")[2], size)
			tolerance := thresholdsOf(row.resource, size).step() * 2 / 3 // less than half a step does not count as growth
			if got > want+want/100 || got < want-tolerance {
				t.Errorf("%s: of %d, the task has left %d, but the help says %d", row.start, size, got, want)
			}
		}
	}
}
