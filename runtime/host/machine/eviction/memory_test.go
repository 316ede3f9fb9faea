package eviction

import (
	"testing"
	"time"
)

func TestOnlyFreshFaultsCount(t *testing.T) {
	now := faultSample{count: 100, at: time.Unix(1e9, 0)}
	for name, c := range map[string]struct {
		last              faultSample
		isThrashing, want bool
	}{
		"new faults":          {faultSample{90, now.at.Add(-time.Second)}, false, true},
		"no new faults":       {faultSample{100, now.at.Add(-time.Second)}, true, false},
		"no sample":           {faultSample{}, false, false},
		"an old sample":       {faultSample{90, now.at.Add(-time.Minute)}, false, false},
		"a process has ended": {faultSample{110, now.at.Add(-time.Second)}, false, false},
		"a delayed look":      {faultSample{90, now.at.Add(-time.Minute)}, true, true},
	} {
		if got := now.showsPaging(c.last, c.isThrashing); got != c.want {
			t.Errorf("%s: paging = %t, want %t", name, got, c.want)
		}
	}
}
