package logship

import "time"

const (
	// tick is the precision of syslog.
	tick = time.Microsecond
	// bytesPerTick is less than any message of syslog holds of a record, so that each has a tick of its own.
	bytesPerTick = 128
	// maxLead is how far a flood can push times ahead at that precision. Beyond it they differ by a nanosecond.
	maxLead = 100 * time.Millisecond
	// clockStep is how far a record must be behind the others to show that the clock was set back.
	clockStep = time.Second
)

// Stamp gives a record of a log a time of its own, no earlier than free, and returns free for the next record.
//
// Lines that were read at once have the same time, and Loki keeps only one of those that also have the same text.
// The result depends on nothing but the earlier records, so Loki still recognizes a record that is sent again.
func (r *logRecord) Stamp(free time.Time) time.Time {
	lead := free.Sub(r.Time)
	if lead > 0 && lead < clockStep {
		r.Time = free
		if lead > maxLead {
			return free.Add(time.Nanosecond)
		}
	}
	return r.Time.Add(tick * time.Duration(1+len(r.Text)/bytesPerTick))
}
