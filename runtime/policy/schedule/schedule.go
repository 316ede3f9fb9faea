// Package schedule decides when snapshots and backups are due, and which volumes get theirs together.
package schedule

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/control"
)

// The pause after a failure doubles. That of a backup grows up to an hour, because each attempt pauses tasks and wears the disk.
const (
	firstRetry     = 2 * time.Second
	maxFirstRetry  = time.Minute
	maxCheckRetry  = 5 * time.Minute
	maxBackupRetry = time.Hour
)

// Plan is what the user wants, and what is known of the backups so far.
type Plan struct {
	Every time.Duration
	// CheckEvery is the time between checks of the destination. If it is 0, there are none.
	CheckEvery time.Duration
	Last       time.Time     // of the last backup; zero if there is none
	Gone       bool          // the last backup is to be replaced early
	Hold       time.Duration // no backup begins before that
	Requested  bool          // a backup begins at once
}

// Schedule decides when a backup or a snapshot of any kind is made, and when its destination is checked.
// It is not stored, since a round that finds no change must write nothing. The zero value is ready for use.
type Schedule struct {
	checked       time.Time
	checkFailures int // in a row

	began, ended time.Time // the last attempt
	failures     int       // in a row
}

// Next returns the time until the next round, and whether that makes a backup or only a check.
func (s *Schedule) Next(p Plan, now time.Time) (wait time.Duration, backUp bool) {
	check := remaining(s.checked, p.CheckEvery, now)
	switch {
	case p.Requested:
		return 0, true
	case s.checkFailures > 0: // no task is paused for a backup that has nowhere to go
		limit := min(maxCheckRetry, cmp.Or(p.CheckEvery, maxFirstRetry), p.Every)
		return remaining(s.checked, min(backoff(firstRetry, s.checkFailures), limit), now), false
	case p.CheckEvery == 0:
		return s.untilBackup(p, now), true
	case s.checked.IsZero():
		return 0, false
	}
	backup := s.untilBackup(p, now)
	return min(backup, check), p.Hold == 0 && backup <= check
}

func (s *Schedule) untilBackup(p Plan, now time.Time) time.Duration {
	early := remaining(s.began, p.Every/4, now) // whoever moves each file away must not get one every minute
	switch {
	case p.Hold > 0:
		return p.Hold
	case s.failures > 0: // a costly attempt is not repeated at once
		first := min(max(firstRetry, s.ended.Sub(s.began)), maxFirstRetry)
		return remaining(s.ended, min(backoff(first, s.failures), maxBackupRetry, p.Every), now)
	case p.Last.IsZero():
		return 0
	case p.Gone:
		return early
	}
	return max(early, remaining(p.Last, p.Every, now))
}

// remaining returns what is left of a pause. One that begins in the future comes from a wrong clock, and is over.
func remaining(from time.Time, pause time.Duration, now time.Time) time.Duration {
	if from.IsZero() || from.After(now) {
		return 0
	}
	return max(0, pause-now.Sub(from))
}

func backoff(first time.Duration, failures int) time.Duration { return first << min(failures-1, 16) }

// Checked records whether the destination is available.
func (s *Schedule) Checked(now time.Time, available bool) {
	s.checked = now
	if s.checkFailures++; available {
		s.checkFailures = 0
	}
}

// WasChecked reports whether the destination has ever been checked.
func (s *Schedule) WasChecked() bool { return !s.checked.IsZero() }

// HasFailed reports whether the last backup has failed.
func (s *Schedule) HasFailed() bool { return s.failures > 0 }

// Attempted records the outcome of a backup.
func (s *Schedule) Attempted(began, now time.Time, succeeded bool) {
	s.began, s.ended = began, now
	if s.failures++; succeeded {
		s.failures = 0
	}
}

// Runner runs the rounds of a schedule as work, one at a time.
type Runner[T any] struct {
	Began time.Time // the last round
	work  control.Work[T]
}

// rounds makes the key of each round unique, so that none gets the result of another.
var rounds atomic.Int64

// Start declares a round. Work starts only after the commit, and a manager without a majority can commit nothing,
// so reports should wait for the next reconcile.
func (r *Runner[T]) Start(tx *control.Tx, run func(context.Context) T) {
	r.Began, r.work.Key = tx.Now(), fmt.Sprint(rounds.Add(1))
	r.work.Run = func(ctx context.Context) (T, error) { return run(ctx), nil }
	r.work.Want(tx)
}

// Running reports whether there is a round whose result Poll has not returned yet.
func (r *Runner[T]) Running() bool { return r.work.Run != nil }

// Poll returns the result of a round once; its Err is a panic. A reconcile that does not call it cancels the round.
func (r *Runner[T]) Poll(tx *control.Tx) (result control.Progress[T], ended bool) {
	if !r.Running() {
		return result, false
	}
	if result = r.work.Want(tx); result.Runs > 0 {
		r.work.Run = nil
	}
	return result, !r.Running()
}
