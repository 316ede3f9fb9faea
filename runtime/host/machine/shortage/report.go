package shortage

import (
	"fmt"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// aftermath is how long a shortage is reported as acute after a task has ended in it. Its victims recover meanwhile.
const aftermath = time.Minute

// report is what the node says about a resource. It changes only with the facts, since each change is a write.
type report struct {
	incident   v1.Shortage // the last end of a task
	incidentAt time.Time
	ended      string // that task

	isLow, isOut bool
	// offender is the last task that has taken most of a fall, and victims are its neighbours.
	offender Task
	victims  []string
	seenAt   time.Time // when it last grew
	left     int64     // what was free then
}

// raise reports the end of a task, or of a part such as "a process of ".
func (p *report) raise(now time.Time, part string, e *Eviction) {
	if e.Task == p.ended && now.Sub(p.incidentAt) < Interval { // it is still stopping, and keeps the first message, too
		return
	}
	p.incident = v1.Shortage{Acute: true, Offender: e.culpritService, Task: e.culprit, Victims: e.Victims,
		Message: part + "task " + e.Task + " was " + e.Message}
	p.ended, p.incidentAt = e.Task, now
}

// note remembers who is growing.
func (p *report) note(f facts) {
	u, ok := f.mainOffender()
	wasStopped := p.incident.Offender == p.offender.Service // its files count as those of others now
	switch {
	case ok:
		if u.Name != p.offender.Name {
			p.offender, p.victims = u.Task, services(f.neighboursOf(u))
		}
		p.seenAt, p.left = f.now, f.free
	case f.now.Sub(p.seenAt) < settleTime: // it may have crashed at the end of the resource
		p.left = f.free
	case min(f.outside, p.left-f.free) >= f.depth*3/4 && !wasStopped:
		p.offender, p.victims = Task{}, nil
	}
}

// updateReport raises and clears the reports about the level. They clear later than they are raised, so that a level
// near a threshold causes no writes.
func (t *Tracker) updateReport() {
	p, free := &t.report, t.level.Free
	wasLow := p.isLow
	p.isLow = free < t.warning || p.isLow && free < t.warning+t.warning/4
	if t.Resource == v1.SharedMemory { // which may be scarce for months without harm
		p.isOut = t.isThrashing() && t.IsShort()
	} else {
		p.isOut = free < t.floor/4 || p.isOut && free < t.floor/2
	}
	if wasLow && !p.isLow {
		p.offender, p.victims = Task{}, nil
	}
}

// Report returns the shortage, if there is one.
func (t *Tracker) Report() (s v1.Shortage, ok bool) {
	p := &t.report
	switch {
	case p.incident.Acute && t.at.Sub(p.incidentAt) < aftermath:
		s = p.incident
	case p.isOut || p.isLow:
		s = v1.Shortage{Acute: p.isOut, Offender: p.offender.Service, Task: p.offender.Name, Victims: p.victims,
			Message: t.describeLevel()}
	default:
		return s, false
	}
	s.Resource, s.Path = t.Resource, t.Path
	return s, true
}

func (t *Tracker) describeLevel() string {
	p := &t.report
	text := fmt.Sprintf("less than %s are left%s", amount(t.Resource, t.warning+t.warning/4), at(t.Path))
	if p.isOut {
		text = fmt.Sprintf("the machine is out of %s%s", strings.TrimPrefix(units[t.Resource], "of "), at(t.Path))
	}
	if p.offender.Name == "" {
		return text
	}
	return text + "; task " + p.offender.Name + " has taken most lately"
}

// list joins words as in a sentence.
func list(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
