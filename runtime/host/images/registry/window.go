package registry

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Window has the times of the day at which registries may be asked for anything. The zero value is always open.
type Window struct {
	times []v1.Window
	zone  string
}

// ParseWindow reads times with commas between them and, if they are not in UTC, a time zone, like "01:00-05:00,22:30-23:00 Europe/Berlin".
func ParseWindow(text string) (w Window, err error) {
	times, zone, _ := strings.Cut(strings.TrimSpace(tidy.Replace(text)), " ")
	w.zone = strings.TrimSpace(zone)
	if _, err := time.LoadLocation(w.zone); err != nil || w.zone == "Local" {
		return w, fmt.Errorf("%q is not a valid time zone; write one at the end, like Europe/Berlin", w.zone)
	}
	for one := range strings.SplitSeq(times, ",") {
		from, to, _ := strings.Cut(one, "-")
		if to == "24:00" {
			to = "00:00"
		}
		for _, timeOfDay := range []string{from, to} {
			if _, err := time.Parse("15:04", timeOfDay); err != nil {
				return w, fmt.Errorf("%q: write FROM-TO, like 01:00-05:00, with a comma before the next", one)
			}
		}
		w.times = append(w.times, v1.Window{From: from, To: to})
	}
	return w, nil
}

// tidy removes spaces that people add between times. The first one that is left is before the time zone.
var tidy = strings.NewReplacer(", ", ",", " - ", "-")

// String returns the window for people, like 01:00 to 05:00 UTC.
func (w Window) String() string {
	var all []string
	for _, t := range w.times {
		all = append(all, t.From+" to "+t.To)
	}
	zone := cmp.Or(w.zone, "UTC")
	return strings.Join(all, " and ") + " " + zone
}

// ClosedError says that the pull window is closed.
type ClosedError struct {
	Window Window
	Now    time.Time // by the clock of this machine
	Opens  time.Time
}

// Error implements error.
func (e ClosedError) Error() string {
	text := "waits for the pull window, " + e.Window.String()
	if !meta.IsClockSet(e.Now) {
		text += ", and for the clock of this machine to be set: it says " + e.Now.UTC().Format(time.DateOnly)
	}
	return text
}

// Wait returns how long to wait before the next attempt. Another node may have the content before the window opens.
func (e ClosedError) Wait() time.Duration {
	return min(max(e.Opens.Sub(e.Now), time.Second), time.Minute)
}

// check returns a ClosedError outside of the window.
func (w Window) check(now time.Time) error {
	if len(w.times) == 0 {
		return nil
	}
	open, next := v1.InWindow(w.times, w.zone, now)
	switch {
	case !meta.IsClockSet(now): // it could be noon
		return ClosedError{w, now, now.Add(time.Minute)}
	case !open:
		return ClosedError{w, now, next}
	}
	return nil
}
