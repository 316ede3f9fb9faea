package logship

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func stamped(all []logRecord) []logRecord {
	var free time.Time
	for i := range all {
		free = all[i].Stamp(free)
	}
	return all
}

func TestEachMessageHasALaterTime(t *testing.T) {
	batch := stamped(records("same", "same", "", "", strings.Repeat("\x00", 16<<10), "same"))

	var times []uint64
	for _, r := range (&otlp{}).message(batch).ResourceLogs[0].ScopeLogs[0].LogRecords {
		times = append(times, r.TimeUnixNano)
	}
	if !slices.IsSorted(times) || len(slices.Compact(slices.Clone(times))) != len(batch) {
		t.Errorf("OTLP times = %d, want %d that increase", times, len(batch))
	}

	s := &syslog{exportConfig: exportConfig{Site: strings.Repeat("s", 253), Node: "n1"}, transport: "udp"}
	last := ""
	for _, r := range batch {
		r.Source.Workload.Name, r.Source.Container = strings.Repeat("w", 48), strings.Repeat("c", 128)
		for _, m := range s.messages(r) {
			at := strings.Fields(m)[1]
			if at <= last {
				t.Fatalf("syslog time %s follows %s", at, last)
			}
			last = at
		}
	}
}

func TestStampStaysWithTheClock(t *testing.T) {
	start := time.Unix(1e9, 0)
	var free, last time.Time
	for range 1_000_000 {
		r := logRecord{Time: start}
		free = r.Stamp(free)
		if !r.Time.After(last) || r.Time.Sub(start) > maxLead+time.Millisecond {
			t.Fatalf("in a flood at %s, %s follows %s", start, r.Time, last)
		}
		last = r.Time
	}
	for _, at := range []time.Time{start.Add(time.Second), start.Add(-time.Hour)} {
		r := logRecord{Time: at}
		if r.Stamp(free); !r.Time.Equal(at) {
			t.Errorf("time = %s, want the unchanged %s", r.Time, at)
		}
	}
}
