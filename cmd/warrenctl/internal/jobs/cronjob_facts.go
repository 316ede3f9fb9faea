package jobs

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// CronJobFacts returns the lines of describe.
func CronJobFacts(p *ctl.Program, c *v1.CronJob) [][2]string {
	spec, st := &c.Spec, &c.Status
	at := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return v1.FormatRunTime(t, spec.TimeZone)
	}
	next := at(v1.NextRun(c, p.Now()))
	if spec.Suspend {
		next = "none, since it is suspended"
	}
	lines := [][2]string{
		{"schedule", spec.Schedule + " (" + cmp.Or(spec.TimeZone, "UTC") + ")"}, {"node", spec.Node}, {"image", spec.JobTemplate.Image},
		{"concurrency", string(spec.ConcurrencyPolicy)},
	}
	if d := spec.StartingDeadlineSeconds; d != nil {
		lines = append(lines, [2]string{"starts within", (time.Duration(*d) * time.Second).String()})
	}
	lines = append(lines, [][2]string{
		{"next run", next}, {"last run", at(st.LastScheduleTime)}, {"last success", at(st.LastSuccessfulTime)}, {"active", strings.Join(st.Active, ", ")},
	}...)
	if st.MissedTotal > 0 {
		lines = append(lines, [2]string{"total missed", fmt.Sprint(st.MissedTotal)})
	}
	for _, m := range st.Missed {
		lines = append(lines, [2]string{"missed", m.Describe(spec.TimeZone)})
	}
	return lines
}
