package alerts

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

const (
	// maxIncidents bounds the status. Further failures are only counted, until there is room.
	maxIncidents = 500
	// reservedIncidents are closed to declared kinds, so that hundreds of offline cameras cannot hide a dead node.
	reservedIncidents = maxIncidents - 100
	// relapseWithin is how long after its recovery the same failure counts as flapping.
	relapseWithin = 2 * time.Hour
	// maxHold limits how long something that flaps has to be healthy before its recovery is reported.
	maxHold = time.Hour
	// blipMemory is for how many delays a failure is remembered that was too short to report. If it comes back, it is reported.
	blipMemory = 10
)

// incidents are the reported failures.
type incidents map[subject]v1.Incident

// room returns how many more incidents can be opened.
func (known incidents) room() int {
	room := maxIncidents
	for _, x := range known {
		if isOpen(x) {
			room--
		}
	}
	return room
}

// report queues the failures and recoveries that are due, and returns when the next ones will be, or 0.
func (r *run) report(found findings) time.Duration {
	st, now, delay := r.status, r.tx.Now(), time.Duration(r.of.Spec.Delay)
	st.Incidents = slices.DeleteFunc(st.Incidents, func(x v1.Incident) bool { return !r.wants(x.Topic) })
	known := incidents{}
	for _, x := range st.Incidents {
		known[subject{x.Topic, x.About}] = x
	}
	c := r.Memory.of(r.of)
	if losses := slices.Concat(r.failovers(known), r.interruptions(known)); len(losses) > 0 {
		st.Incidents = worthKeeping(known, now)
		r.enqueue(losses, found.failing())
	}
	c.observe(known, found, now)
	due := c.recoveries(known, found, now, delay)
	maps.Copy(due, c.failures(known, found, now, delay))
	for i, x := range st.Incidents {
		st.Incidents[i] = known[subject{x.Topic, x.About}]
	}
	if len(due) == 0 {
		return 0
	}
	next := slices.MinFunc(slices.Collect(maps.Values(due)), time.Time.Compare)
	if wait := max(next.Sub(now), r.untilNextMessage()); wait > 0 {
		return wait
	}
	var alerts []v1.Alert
	for _, s := range slices.SortedFunc(maps.Keys(due), compareSubjects) {
		switch x, f := known[s], found[s]; {
		case due[s].Sub(now) > delay: // what is due sooner comes along, so that an outage is one message
		case f.Failed():
			known[s] = opened(x, s, f, c.failing[s].began.UTC())
			a := alert(v1.AlertFailure, s, f, c.failing[s].began)
			if f.Cause != s.about {
				a.Cause = f.Cause
			}
			alerts = append(alerts, a)
		case due[s].After(now) && s.isAboutServing(): // it may be between two crashes
		default:
			x.Ended = now.UTC()
			known[s] = x
			alerts = append(alerts, alert(v1.AlertRecovery, s, r.recovery(s, x.Reason), c.well[s]))
		}
	}
	st.Incidents = worthKeeping(known, now)
	r.enqueue(alerts, found.failing())
	return 0 // the commit triggers the next run
}

// untilNextMessage keeps messages a delay apart.
func (r *run) untilNextMessage() time.Duration {
	last := r.status.LastSent
	if q := r.status.Queue; len(q) > 0 {
		last = q[len(q)-1].Time
	}
	if last.IsZero() || last.After(r.tx.Now()) { // by another clock
		return 0
	}
	return time.Duration(r.of.Spec.Delay) - r.tx.Now().Sub(last)
}

func (s subject) isAboutServing() bool {
	return s.topic == v1.TopicService || s.topic == v1.TopicIngress
}

func isOpen(x v1.Incident) bool { return x.Topic != "" && x.Ended.IsZero() }

// observe notes since when each subject does not serve, and what the receiver was last told of it.
func (c *clocks) observe(known incidents, found findings, now time.Time) {
	unavailable := map[subject]time.Time{}
	for s := range found {
		if s.isAboutServing() {
			unavailable[s] = cmp.Or(c.unavailable[s], now)
		}
	}
	maps.DeleteFunc(c.blamed, func(s subject, _ string) bool { return !isOpen(known[s]) })
	c.unavailable = unavailable
	maps.DeleteFunc(c.told, func(n news, at time.Time) bool { return !isOpen(known[n.subject]) || now.Sub(at) > maxHold })
	for s, x := range known {
		if !isOpen(x) {
			continue
		}
		c.told[newsOf(s, x.Reason, x.Revision)] = now
		known[s] = c.noteShortage(s, x, found[s], now)
		if s.isAboutServing() && found[s].Failed() {
			c.blamed[s] = serviceOf(s, found[s])
		}
	}
}

// isReported reports whether an open incident covers what is found of its subject.
func (c *clocks) isReported(s subject, x v1.Incident, f health.Assessment) bool {
	switch {
	case !isOpen(x):
		return false
	case !f.Failed(), f.Reason == v1.ReasonDiskLow, f.Reason == health.ReasonFailedOver:
		return true
	case s.topic == v1.TopicNode, s.topic == v1.TopicVolume, s.topic == v1.TopicDisk && s.isNode():
		// That a node is locked must not hide that it goes down, nor a warning that its disk is full.
		_, told := c.told[newsOf(s, f.Reason, f.Revision)]
		return told
	case (x.Reason == v1.ConditionOverridden) != (f.Reason == v1.ConditionOverridden):
		return false // an override lasts long, and must not hide that its source fails or recovers
	case (x.Reason == health.ReasonRequirementMissing) != (f.Reason == health.ReasonRequirementMissing):
		// The warning that a service cannot start again must not hide the outage that follows.
		_, told := c.told[newsOf(s, f.Reason, f.Revision)]
		return told
	case (x.Reason == policy.ReasonCrashing) != (f.Reason == policy.ReasonCrashing): // nor may crashes, between which it serves
		_, told := c.told[newsOf(s, f.Reason, f.Revision)]
		return told
	case s.topic == v1.TopicUpgrade: // nor a refusal that the release then fails
		_, told := c.told[newsOf(s, f.Reason, "")]
		return told && f.Revision == x.Revision
	}
	return f.Revision == "" || f.Revision == x.Revision
}

// beginning returns from when the delay of a new failure counts. The assessment grants a gap before it calls something
// failed, and clients would wait for both. So that gap counts as up to two thirds of the delay.
func (c *clocks) beginning(s subject, now time.Time, delay time.Duration) time.Time {
	gap := max(now.Sub(cmp.Or(c.unavailable[s], now)), 0)
	return now.Add(-min(gap, delay*2/3))
}

// failures returns when each failure is due that is not reported yet.
func (c *clocks) failures(known incidents, found findings, now time.Time, delay time.Duration) map[subject]time.Time {
	isReported := func(s subject) bool { return c.isReported(s, known[s], found[s]) }
	for s, f := range c.failing {
		switch {
		case isReported(s) || !f.ended.IsZero() && now.Sub(f.ended) > blipMemory*delay:
			delete(c.failing, s)
		case f.ended.IsZero() && !found[s].Failed():
			c.failing[s] = failure{began: f.began, ended: now}
		}
	}
	due, room := map[subject]time.Time{}, known.room()
	for _, s := range slices.SortedFunc(maps.Keys(found), compareSubjects) {
		isFull := room <= 0 || s.topic == v1.TopicCustom && room <= reservedIncidents
		if !found[s].Failed() || isReported(s) || !isOpen(known[s]) && isFull {
			continue
		}
		if !isOpen(known[s]) {
			room--
		}
		began := c.beginning(s, now, delay)
		if f, ok := c.failing[s]; ok && !f.began.After(now) {
			began = f.began
		}
		c.failing[s], due[s] = failure{began: began}, began.Add(delay)
	}
	return due
}

// recoveries returns when each recovery is due that is not reported yet.
func (c *clocks) recoveries(known incidents, found findings, now time.Time, delay time.Duration) map[subject]time.Time {
	due, well := map[subject]time.Time{}, map[subject]time.Time{}
	for s, x := range known {
		if _, doubtful := found[s]; doubtful || !isOpen(x) {
			continue
		}
		since, ok := c.well[s]
		if !ok || since.After(now) {
			since = now
		}
		if x.Reason == v1.ReasonShortage {
			x.Relapses += shortageRelapses
		}
		if well[s] = since; !c.awaitsEndOfShortage(s, known) {
			due[s] = since.Add(hold(delay, x.Relapses))
		}
	}
	c.well = well
	return due
}

// hold returns how long a recovery has to last: four times as long with each relapse.
func hold(delay time.Duration, relapses int) time.Duration {
	for ; relapses > 0 && delay < maxHold; relapses-- {
		delay = min(4*delay, maxHold)
	}
	return delay
}

// opened returns the incident of a failure. was is the previous one of its subject, if any.
func opened(was v1.Incident, s subject, f health.Assessment, began time.Time) v1.Incident {
	if s.topic == v1.TopicVolume {
		f.Revision = was.Revision // see failovers
	}
	x := v1.Incident{Topic: s.topic, About: s.about, Reason: f.Reason, Revision: f.Revision, Began: began}
	if isOpen(was) && was.Revision == f.Revision {
		x.Relapses = was.Relapses
	}
	if !was.Ended.IsZero() && was.Revision == f.Revision && began.Sub(was.Ended) < relapseWithin {
		x.Relapses = was.Relapses + 1
	}
	return x
}

// worthKeeping returns the incidents that go on, and as many of those that could have a relapse as there is room for. Old ones are removed
// with the next message and not by a timer, since an idle cluster writes nothing.
func worthKeeping(known incidents, now time.Time) []v1.Incident {
	var open, ended []v1.Incident
	for _, s := range slices.SortedFunc(maps.Keys(known), compareSubjects) {
		if x := known[s]; isOpen(x) {
			open = append(open, x)
		} else if now.Sub(x.Ended) < relapseWithin {
			ended = append(ended, x)
		}
	}
	return append(open, ended[:min(len(ended), max(maxIncidents-len(open), 0))]...)
}

// maxText limits the message of an alert. With the limits of incidents and of the queue, the status fits into the store.
const maxText = 500

func alert(is v1.AlertType, s subject, f health.Assessment, at time.Time) v1.Alert {
	if s.isNode() {
		f.Revision = "" // see withOffender
	}
	return v1.Alert{Type: is, Time: at.UTC(), Topic: s.topic, About: s.about,
		Reason: f.Reason, Message: oneLine(f.Message), Revision: f.Revision}
}

// oneLine keeps the subject of a commit, or a line of a log, from posing as another alert.
func oneLine(text string) string {
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }), " | ")
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }), " ")
	if len(text) > maxText {
		text = text[:maxText] + " ..."
	}
	return strings.ToValidUTF8(text, "")
}
