package cachestore

import (
	"testing"
	"time"
)

func TestOnlyRepeatsSuggestACopiedDisk(t *testing.T) {
	type outcome struct {
		reports int
		pause   time.Duration
		hasTwin bool
	}
	for name, c := range map[string]struct {
		value func(report int) int
		want  outcome
	}{
		"news":                   {func(report int) int { return report }, outcome{60, ownReportWindow, false}},
		"news and a few repeats": {func(report int) int { return max(report, 10) }, outcome{60, ownReportWindow, false}},
		"repeats":                {func(int) int { return 0 }, outcome{16, ownReportPause, true}},
	} {
		var limiter reportLimiter
		var got outcome
		for now := time.Now(); got.pause <= 0; got.reports++ {
			got.hasTwin = limiter.add(now, patch{"status": map[string]any{"images": c.value(got.reports)}})
			got.pause = limiter.until.Sub(now)
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
