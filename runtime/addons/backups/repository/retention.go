package repository

import (
	"fmt"
	"time"
)

// Retention says which backups are kept: the last ones, and the newest of each of the last hours, days and ISO weeks
// that have a backup. A backup stays if any rule keeps it. The zero value keeps all.
//
// The present time plays no part, so neither a wrong clock nor a long outage expires backups.
type Retention struct{ Last, Hours, Days, Weeks int }

// mark adds the backups to keep to a set. They are sorted, newest first.
func (r Retention) mark(backups []Backup, keep map[upload]bool) {
	if r == (Retention{}) {
		r.Last = len(backups)
	}
	for _, rule := range []struct {
		count  int
		period func(Backup) string
	}{
		{max(r.Last, 1), func(b Backup) string { return b.ID }},
		{r.Hours, func(b Backup) string { return b.Time.Format("2006-01-02 15") }},
		{r.Days, func(b Backup) string { return b.Time.Format(time.DateOnly) }},
		{r.Weeks, func(b Backup) string { return fmt.Sprint(b.Time.ISOWeek()) }},
	} {
		// With a set, a clock that falls back to the same day at each boot uses up only one period.
		seen := map[string]bool{}
		for _, b := range backups {
			if period := rule.period(b); !seen[period] && len(seen) < rule.count {
				seen[period] = true
				keep[b.upload] = true
			}
		}
	}
}
