package meta

import "time"

// This file decides whether the clock of a machine has been set. A machine without a battery boots in the past, and
// until it hears the time from the network, neither its date nor its time of day means anything.

// EarliestTime returns a time before the first release, so no correct clock shows less.
func EarliestTime() time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) }

// IsClockSet reports whether a time may be the true one.
func IsClockSet(t time.Time) bool { return !t.Before(EarliestTime()) }

// IsClockSetForCronJobs is IsClockSet with one more year of tolerance, which warrenctl help cronjobs promises. A board that never
// hears the time may boot with the date of its system image, and an upgrade must not end its runs.
func IsClockSetForCronJobs(t time.Time) bool { return !t.Before(EarliestTime().AddDate(-1, 0, 0)) }
