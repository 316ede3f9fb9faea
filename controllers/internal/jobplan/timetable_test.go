package jobplan

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestForbid(t *testing.T) {
	const converted = "default/CronJob/x"
	for name, c := range map[string]struct {
		origin          string
		deadline        *int64
		busy            time.Duration // how long the previous job runs
		started, missed int64
	}{
		"skips":             {"", nil, 70 * time.Minute, 0, 1},
		"starts late":       {converted, nil, 70 * time.Minute, 1, 0},
		"only the latest":   {converted, nil, 190 * time.Minute, 1, 2},
		"within a deadline": {converted, new(int64(900)), 70 * time.Minute, 1, 0},
		"after a deadline":  {converted, new(int64(570)), 70 * time.Minute, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			job := meta.New[v1.CronJob]("x")
			job.Metadata.Annotate(v1.AnnotationKubernetes, c.origin)
			job.Spec = v1.CronJobSpec{
				Schedule: "@hourly", ConcurrencyPolicy: v1.ConcurrencyForbid, StartingDeadlineSeconds: c.deadline,
			}
			in := Timetable{CronJob: job, Now: begin, Active: 1, Refuse: func(time.Time) v1.MissReason { return "" }}
			var started int64
			for in.Now.Sub(begin) < c.busy+10*time.Minute {
				if in.Now.Sub(begin) >= c.busy {
					in.Active = 0
				}
				d, err := DecideRuns(in)
				if err != nil || d.After <= 0 {
					t.Fatalf("at %s: wait = %s, error = %v", in.Now, d.After, err)
				}
				if !d.Start.IsZero() {
					started++
					if in.Active > 0 {
						t.Fatalf("a run started at %s, beside the previous one", in.Now)
					}
				}
				in.Record, in.Now = d.Record, in.Now.Add(d.After)
			}
			if started != c.started || in.Record.MissedTotal != c.missed {
				t.Errorf("started %d and missed %d, want %d and %d", started, in.Record.MissedTotal, c.started, c.missed)
			}
			for _, m := range in.Record.Missed {
				if m.Reason != v1.MissStillRunning || m.Count != c.missed {
					t.Errorf("missed %+v, want one range with StillRunning", m)
				}
			}
		})
	}
}
