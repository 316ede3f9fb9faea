package schedule

import (
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/control/controltest"
)

func TestRetries(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	for name, c := range map[string]struct {
		every, took time.Duration // 0 if the destination is unavailable
		want        []time.Duration
	}{
		"quick":          {24 * h, time.Millisecond, []time.Duration{2 * s, 4 * s, 8 * s}},
		"a long pause":   {24 * h, 53 * s, []time.Duration{53 * s, 106 * s}},
		"a long upload":  {24 * h, 3 * h, []time.Duration{m, 2 * m, 4 * m, 8 * m, 16 * m, 32 * m, h, h}},
		"short interval": {3 * m, h, []time.Duration{m, 2 * m, 3 * m, 3 * m}},
		"unavailable":    {24 * h, 0, []time.Duration{2 * s, 4 * s, 8 * s, 16 * s, 32 * s, m, m}},
	} {
		var schedule Schedule
		var got []time.Duration
		for now := controltest.Start; len(got) < len(c.want); {
			now = now.Add(c.took)
			if schedule.Checked(now, c.took > 0); c.took > 0 {
				schedule.Attempted(now.Add(-c.took), now, false)
			}
			wait, _ := schedule.Next(Plan{Every: c.every}, now)
			got, now = append(got, wait), now.Add(wait)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: pauses = %v, want %v", name, got, c.want)
		}
	}
}

func TestEarlyBackups(t *testing.T) {
	now := controltest.Start
	ahead := now.AddDate(0, 0, 100)
	for name, c := range map[string]struct {
		began time.Time // zero after a restart
		plan  Plan
		want  time.Duration
	}{
		"just made and moved away": {now, Plan{Last: now, Gone: true}, 6 * time.Hour},
		"gone after a restart":     {time.Time{}, Plan{Last: now, Gone: true}, 0},
		"another destination":      {now, Plan{Last: now, Requested: true}, 0},
		"clock set back":           {ahead, Plan{Last: ahead}, 0},
		"continued from old data":  {now, Plan{Last: now.AddDate(0, 0, -1)}, 6 * time.Hour},
	} {
		var s Schedule
		s.Attempted(c.began, c.began, true)
		c.plan.Every = 24 * time.Hour
		if wait, _ := s.Next(c.plan, now); wait != c.want {
			t.Errorf("%s: wait = %s, want %s", name, wait, c.want)
		}
	}
}
