package readiness

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// A check that cannot be run is reported once. It neither stops the task nor changes whether that is ready.
func TestObstacleIsReported(t *testing.T) {
	const cause = "could not be run: no room for file 3"
	check := v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"true"}}}
	check.Default()
	for _, c := range []struct {
		probe   string
		adopted bool
		want    []Verdict
	}{
		{probe: "readiness", want: []Verdict{{host.ReasonStarting, cause}}},
		{probe: "readiness", adopted: true},
		{probe: "startup"},
		{probe: "liveness"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Duration(*check.Interval))
			defer cancel()
			var warnings []string
			var verdicts []Verdict
			tries, problem := 0, ""
			task := Task{
				Exec: func(context.Context, []string) (int, string, error) {
					tries++
					return 0, "", Obstacle{fmt.Errorf("no room for file %d", tries)}
				},
				Warn: func(_, message string) { warnings = append(warnings, message) },
			}
			if c.probe == "readiness" {
				Watch{Check: check, Task: task, Adopted: c.adopted}.Run(ctx, func(v Verdict) { verdicts = append(verdicts, v) })
			} else {
				problem = Vital{Check: check, Task: task, Once: c.probe == "startup"}.Run(ctx)
			}
			if problem != "" || !slices.Equal(verdicts, c.want) {
				t.Errorf("%+v: problem = %q, verdicts = %v", c, problem, verdicts)
			}
			if want := []string{"its " + c.probe + " check " + cause}; !slices.Equal(warnings, want) {
				t.Errorf("warnings = %q, want %q", warnings, want)
			}
			if tries > 120 {
				t.Errorf("%+v: %d tries in 100 intervals", c, tries)
			}
		})
	}
}
