package meta

import (
	"testing"
	"time"
)

func TestIsSet(t *testing.T) {
	for text, want := range map[string]struct{ isSet, forCronJobs bool }{
		"1970-01-01T00:00:00Z":      {false, false},
		"2024-12-31T23:59:59Z":      {false, false},
		"2025-01-01T00:00:00Z":      {false, true},
		"2026-01-01T00:30:00+01:00": {false, true},
		"2026-01-01T00:00:00Z":      {true, true},
	} {
		now, err := time.Parse(time.RFC3339, text)
		if err != nil {
			t.Fatal(err)
		}
		if IsClockSet(now) != want.isSet || IsClockSetForCronJobs(now) != want.forCronJobs {
			t.Errorf("%s: IsSet = %t, IsSetForCronJobs = %t, want %+v", text, IsClockSet(now), IsClockSetForCronJobs(now), want)
		}
	}
}
