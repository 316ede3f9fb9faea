// Package why explains why objects are as they are. It decides nothing: it words what the packages below
// runtime/policy have decided, and no controller imports it.
//
// To the assessment of an object's health, an explanation adds what the controllers know: the reasons of their last
// decisions (control.Trace), and why they leave objects as they are (control.Explain).
package why

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// Answer is a sentence with the cause, further details, and commands that show more.
type Answer struct {
	Cause string
	More  []string
	Try   []string
}

// Lines returns the answer as it is printed. If an undo is the remedy, only the log stands between it and the cause.
func (a Answer) Lines() []string {
	out := []string{a.Cause}
	add := func(prefix string, lines ...string) {
		for _, l := range lines {
			out = append(out, prefix+l)
		}
	}
	if LeadsWithUndo(a.Try) {
		details := FoldSplit(a.More)
		add("  ", details.Quotes...)
		add("try: ", a.Try[0])
		a.More, a.Try = slices.Concat(details.Others, details.History), a.Try[1:]
	}
	add("  ", a.More...)
	add("try: ", a.Try...)
	return out
}

// Explain explains the state of an object. It returns false if nothing is known about it.
func Explain(v health.Input, key meta.Key) (Answer, bool) {
	s := &explainer{Input: v, key: key}
	s.Stale = false // first explain the last known state
	o, there := v.Snapshot.Get(key)
	switch {
	case there && hasHealth(key.Kind):
		aspects := health.Aspects(s.Input, o)
		if len(aspects) > 0 {
			s.assessment = aspects[0]
		}
		s.explain(o)
		s.addRequirements(o, aspects)
		s.addCauses(aspects)
		s.addUnboundFence(o)
		if v.Stale {
			s.markStale()
			s.addMissingLease()
		}
	case key.Kind == v1.SetKind.Name: // a directory that was never read has no set
		there = s.set(nil)
	}
	if !there && !s.gone() {
		if !v.Stale {
			return Answer{}, false
		}
		s.setCause("is in an unknown state: this node has no current view of the cluster, and no copy of that object")
	}
	// Conditions and events quote the messages of tasks, too.
	s.Cause = withRestartDue(s.Cause)
	for i, line := range s.More {
		s.More[i] = withRestartDue(line)
	}
	return s.Answer, true
}

// explainer builds an answer.
type explainer struct {
	health.Input
	Answer
	key   meta.Key
	depth int // how many services wait for each other so far
	// assessment is that of the object. The cause must agree with it.
	assessment health.Assessment
	// paraphrased is a message that the cause gives in other words.
	paraphrased string
	// remedies is the number of commands that stay first, since they end an outage.
	remedies int
	// logs has the results of LastLogLines.
	logs map[string][]string
}

func (s *explainer) setCause(format string, args ...any) {
	s.Cause = name(s.key) + " " + fmt.Sprintf(format, args...)
}

func (s *explainer) addDetail(format string, args ...any) {
	s.More = append(s.More, fmt.Sprintf(format, args...))
}

// tells reports whether the cause quotes a message. The cause may quote those of conditions and of other objects, too,
// so its assessment cannot say. It decides only whether a detail would repeat the cause.
func (s *explainer) tells(message string) bool { return strings.Contains(s.Cause, message) }

func (s *explainer) addUntold(message string) {
	if !s.tells(message) {
		s.More = append(s.More, message)
	}
}

func (s *explainer) addCommand(format string, args ...any) {
	s.Try = append(s.Try, fmt.Sprintf(format, args...))
}

// addExplanations adds the explanations of the controllers for an object.
func (s *explainer) addExplanations(k meta.Key) {
	s.More = append(s.More, s.Explanations[k]...)
}

func (s *explainer) ago(t time.Time) string { return v1.Age(t, s.Now) + " ago" }

func name(k meta.Key) string {
	k = k.Unwrap()
	return strings.ToLower(k.Kind) + "/" + k.Name
}

func taskKey(task string) meta.Key       { return meta.Key{Kind: v1.TaskKind.Name, Name: task} }
func serviceKey(service string) meta.Key { return meta.Key{Kind: v1.ServiceKind.Name, Name: service} }

// maxEvents is the number of events in an answer.
const maxEvents = 3

// events adds the last events about the object, oldest first. It skips those that repeat the cause and, if the last change was
// mentioned, those about changes.
func (s *explainer) events(toldChanges bool) {
	all := slices.DeleteFunc(s.EventsAbout(s.key), s.isOutdated)
	if LeadsWithUndo(s.Try) && len(all) > 0 { // what the controllers did since the change only retells the cause
		s.addCommand("warrenctl events --for %s   # the whole history", name(s.key))
		all = slices.DeleteFunc(all, func(e *v1.Event) bool { return e.Spec.Source != Source })
	}
	for _, e := range all[max(0, len(all)-maxEvents):] {
		if s.tells(e.Status.Message) || e.Status.Message == s.paraphrased || toldChanges && e.Spec.Source == Source {
			continue
		}
		times := ""
		switch {
		case e.Status.Count <= 1:
		case s.key.Kind == v1.UpgradeKind.Name: // the earlier ones may have been about other versions
			times = fmt.Sprintf(", the last of %d", e.Status.Count)
		default:
			times = fmt.Sprintf(", %d times", e.Status.Count)
		}
		s.addDetail("%s%s: %s: %s", s.ago(e.Status.Last), times, e.Spec.Reason, e.Status.Message)
	}
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// allTasks returns a subject for the n tasks of an object, with the form of the verb that agrees with it.
func allTasks(n int, singular, plural string) string {
	if n == 1 {
		return "its task " + singular
	}
	return fmt.Sprintf("all %d tasks %s", n, plural)
}
