package standby

import (
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// Member is a follower, and the newest view of its volume.
type Member struct {
	*Follower
	View host.Volume
}

// Step is what a member has to do now. The rounds of a set that fetch are one piece of work, and count all or none.
type Step struct {
	Start  *Round
	Cancel bool // the running round
}

// InOneSet reports whether a standby copies two volumes at one instant. A volume is in a set with itself.
func InOneSet(a, b host.Volume) bool {
	isWrittenTogether := a.Standby.Set != "" && a.Standby.Set == b.Standby.Set
	return a.ID() == b.ID() || isWrittenTogether && a.From == b.From
}

// Next returns a step for each member of a set. When one is due for a copy, all fetch; each takes over by itself.
func Next(set []Member, now time.Duration) []Step {
	steps, isDue := make([]Step, len(set)), false
	for i, m := range set {
		m.see(m.View, now)
		switch {
		case m.running != nil:
			steps[i].Cancel = m.mustCancel(now)
			continue
		case m.isSealed():
			continue
		case m.silence.ask(now):
			m.due = now
		}
		isDue = isDue || now >= m.due
		if m.mayTakeOver(now) && (now >= m.due || m.ended.Fetch) {
			steps[i].Start = m.begin(false, true, now)
		}
	}
	// A copy that is about to take over stays as it is, so the others have to stay at its instant.
	takesOver := func(m Member) bool { return m.mayTakeOver(now) || m.forced() && m.isSealed() }
	holdsBack := func(m Member) bool { return m.running != nil || takesOver(m) }
	if !isDue || slices.ContainsFunc(set, holdsBack) {
		return steps
	}
	// A sealed copy takes no part in later rounds, so those of a switchover are sealed in the last.
	isLast := !slices.ContainsFunc(set, func(m Member) bool { return m.View.Move == host.MoveFetch && !m.isSealed() })
	for i, m := range set {
		if !m.isSealed() {
			steps[i].Start = m.begin(true, isLast && m.View.Move == host.MoveFinish, now)
		}
	}
	return steps
}
