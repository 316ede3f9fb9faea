package batches

import (
	"cmp"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// The annotations of a Relay. The leader writes the request, and a manager's link the answer.
const (
	requestAnnotation = "warren.io/reboot-request"
	answerAnnotation  = "warren.io/reboot-answer"
)

const (
	// lockTime is how long a node may keep a batch waiting for an update lock, and beginTime for all, with its backups.
	lockTime, beginTime = 3 * time.Minute, 30 * time.Minute
	// requestLifetime makes a site whose window stays open notice that the relay no longer answers.
	requestLifetime = 6 * time.Hour
	// shortestSilence is how long a site asks in vain before it goes on alone. Its name adds up to as much again, so that
	// the sites of a dead relay do not all reboot in one night.
	shortestSilence = 7 * 24 * time.Hour
	// answerTime gives a relay that is back the chance to answer a site that has asked in vain for long. It is shorter
	// than the pause between the runs of a CronJob, each of which ends the request.
	answerTime = 15 * time.Second
)

// Site is a site's side of the turns. The zero value is a cluster without a relay, which needs none.
type Site struct {
	name   string
	record record
	answer Answer
}

type record struct {
	Request
	// Boot is the boot of the node that is to end.
	Boot  string    `json:"boot"`
	Asked time.Time `json:"asked"`
	// Granted is when the node got the turn, and Locked when it first had to wait for an update lock.
	Granted time.Time `json:"granted,omitzero"`
	Locked  time.Time `json:"locked,omitzero"`
	// Unanswered is when the first request was made since the relay's last answer.
	Unanswered time.Time `json:"unanswered"`
}

// SiteOf reads a Relay, which may be nil. An annotation that cannot be read counts as absent.
func SiteOf(r *v1.Relay) *Site {
	if r == nil {
		return &Site{}
	}
	s := &Site{name: r.Spec.Site}
	_ = json.Unmarshal([]byte(r.Metadata.Annotations[requestAnnotation]), &s.record)
	_ = json.Unmarshal([]byte(r.Metadata.Annotations[answerAnnotation]), &s.answer)
	return s
}

// Store writes the request into a Relay.
func (s *Site) Store(r *v1.Relay) {
	if s.record.Number != 0 {
		annotate(r, requestAnnotation, s.record)
	}
}

// StoreAnswer writes an answer into a Relay, and reports whether this is a change. Of an answer that the Relay does not
// ask for, it takes only the stop.
func StoreAnswer(r *v1.Relay, a Answer) bool {
	s := SiteOf(r)
	if s.record.Phase != Asking || s.record.Number != a.Number {
		a.Number, a.Verdict = s.answer.Number, s.answer.Verdict
	}
	isNew := s.answer != a
	if isNew {
		annotate(r, answerAnnotation, a)
	}
	return isNew
}

func annotate(r *v1.Relay, name string, value any) {
	text, _ := json.Marshal(value) // it has only plain values
	meta.SetEntry(&r.Metadata.Annotations, name, string(text))
}

// Request returns what the relay is told.
func (s *Site) Request(now time.Time) Request {
	r := s.record.Request
	r.Stop = s.answer.Stop
	if r.Phase == Asking && now.Sub(s.record.Asked) > requestLifetime { // there may be no leader to end it
		r.Phase = Ended
	}
	return r
}

// Ask reports whether a node that is otherwise ready may begin its reboot. If it has no request, one is made.
func (s *Site) Ask(n *v1.Node, nodes []*v1.Node, now time.Time) bool {
	if s.name == "" {
		return true
	}
	if !s.isCurrent(n, now) {
		s.End(nodes)
		if n.Status.Reboot.State == "" { // otherwise it does not name its kernel
			s.open(n, now)
		}
		return false
	}
	if !s.allows(now) {
		return false
	}
	s.record.Granted = cmp.Or(s.record.Granted, now.UTC())
	if n.Status.Reboot.State == v1.RebootLocked {
		s.record.Locked = cmp.Or(s.record.Locked, now.UTC())
	}
	return true
}

// unnamed precedes the running kernel of a node that does not name its next one.
const unnamed = "after "

func (t Target) isRunBy(n *v1.Node) bool {
	return t.Kernel == n.Status.Kernel || strings.HasPrefix(t.Kernel, unnamed)
}

func targetOf(n *v1.Node) Target {
	t := Target{Arch: n.Status.Arch, Kernel: n.Status.Reboot.Message}
	if t.Kernel == "" {
		t.Kernel = unnamed + n.Status.Kernel
	}
	const limit = 64 // of a kernel's release; a summary has little room
	t.Arch, t.Kernel = t.Arch[:min(len(t.Arch), limit)], t.Kernel[:min(len(t.Kernel), limit)]
	return t
}

// isCurrent reports whether the request is for the reboot that a node wants now, and has not run out of time.
func (s *Site) isCurrent(n *v1.Node, now time.Time) bool {
	r, report := s.record, n.Status.Reboot
	isOver := func(since time.Time, d time.Duration) bool { return !since.IsZero() && now.Sub(since).Abs() > d }
	switch {
	case r.Phase != Asking, r.Node != n.Metadata.Name, r.Boot != report.Boot:
		return false
	case isOver(r.Asked, requestLifetime), isOver(r.Granted, beginTime):
		return false
	case report.State == v1.RebootLocked:
		return !isOver(r.Locked, lockTime)
	}
	return report.State != "" || r.Target == targetOf(n)
}

func (s *Site) open(n *v1.Node, now time.Time) {
	was := s.record
	s.record = record{
		Request: Request{Number: was.Number + 1, Phase: Asking, Node: n.Metadata.Name, Target: targetOf(n), Last: was.Last},
		Boot:    n.Status.Reboot.Boot, Asked: now.UTC(), Unanswered: now.UTC(),
	}
	if was.Number != s.answer.Number {
		s.record.Unanswered = slices.MaxFunc([]time.Time{was.Unanswered, n.Status.Reboot.RequiredSince}, time.Time.Compare)
	}
}

func (s *Site) isAnswered() bool { return s.answer.Number == s.record.Number }

func (s *Site) allows(now time.Time) bool {
	if s.isAnswered() {
		return s.answer.Verdict == Go
	}
	return now.After(s.goesOnAlone()) && now.Sub(s.record.Asked) >= answerTime
}

// goesOnAlone returns from when a site does without an answer.
func (s *Site) goesOnAlone() time.Time {
	const steps = 7 * 24
	share := time.Duration(crc32.ChecksumIEEE([]byte(s.name)) % steps)
	return s.record.Unanswered.Add(shortestSilence + shortestSilence/steps*share)
}

// Begin notes that the node with the turn reboots, or has done so.
func (s *Site) Begin(n *v1.Node) {
	if s.record.Phase == Asking && s.record.Node == n.Metadata.Name {
		s.record.Phase = Begun
	}
}

// End ends the request, with what has become of its node.
func (s *Site) End(nodes []*v1.Node) {
	r := &s.record
	if r.Phase == Begun {
		i := slices.IndexFunc(nodes, func(n *v1.Node) bool { return n.Metadata.Name == r.Node })
		switch {
		case i < 0, nodes[i].Status.State == v1.NodeDown:
			r.Last = Result{r.Number, GivenUp}
		case nodes[i].Status.Reboot.Boot == r.Boot, nodes[i].Status.Reboot.Boot == "": // it could not reboot after all
		case r.Target.isRunBy(nodes[i]):
			r.Last = Result{r.Number, Booted}
		default:
			r.Last = Result{r.Number, OtherKernel}
		}
	}
	r.Phase = Ended
}

// Obstacle says why the relay keeps a node from rebooting, or returns "".
func (s *Site) Obstacle(n *v1.Node, now time.Time) string {
	switch r := s.record; {
	case s.IsStopped():
		return "the relay has stopped all reboots"
	case r.Phase != Asking, s.allows(now):
		return ""
	case r.Node != n.Metadata.Name:
		return "node " + r.Node + " goes first, and waits for its turn at the relay"
	case s.isAnswered():
		return "it waits for its turn among the sites of the relay"
	}
	return "the relay has not answered; without an answer it reboots in its first window after " +
		s.goesOnAlone().Format("2006-01-02 15:04 MST")
}

// IsStopped reports whether the relay's answer to the latest request was that all reboots are stopped.
func (s *Site) IsStopped() bool { return s.isAnswered() && s.answer.Verdict == Stopped }
