package why

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestCronJob(t *testing.T) {
	r := newRig(t)
	c, night := meta.New[v1.CronJob]("export"), time.Date(2025, 7, 1, 0, 30, 0, 0, time.UTC)
	c.Spec.Schedule, c.Spec.TimeZone, c.Status.Binding.Node = "30 2 * * *", "Europe/Berlin", "n1"
	c.Status.Missed = []v1.MissedRuns{{Period: v1.Period{First: night, Last: night.AddDate(0, 0, 2)}, Count: 3, Reason: v1.MissDown}}
	c.Status.LastScheduleTime = night.AddDate(0, 0, 3)
	is := func(status meta.ConditionStatus, message string) {
		c = meta.CloneOf(c)
		c.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: status, Message: message, TransitionTime: r.now}}
		r.put(c)
	}
	is(meta.True, "node n1 starts its runs")
	r.says("CronJob", "export", "cronjob/export runs next in 13h, at 2026-11-02 02:30:00 CET: node n1 starts its runs",
		"the last run was scheduled for 2025-07-04 02:30:00 CEST",
		"missed 3 runs from 2025-07-01 02:30:00 CEST to 2025-07-03 02:30:00 CEST: nothing could start jobs")
	is(meta.Unknown, "node n1 is not responding")
	r.says("CronJob", "export", "cronjob/export is not ready (for 0s): node n1 is not responding", "try: warrenctl why node/n1")
}
