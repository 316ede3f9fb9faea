package why

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// last returns the newest decision that had an effect of this kind on an object.
func (s *explainer) last(k meta.Key, done control.Verb) (control.Decision, control.Effect, bool) {
	for _, d := range s.Decisions {
		for _, deed := range d.Effects {
			if deed.Key == k && deed.Verb == done {
				return d, deed, true
			}
		}
	}
	return control.Decision{}, control.Effect{}, false
}

// reason returns the reason of an effect and, if known, the user whose change led to it.
func (s *explainer) reason(d control.Decision, deed control.Effect) string {
	if d.Seen == 0 {
		return describeUserChange(d, deed)
	}
	from := deed.From
	if from.Name == "" {
		return deed.Reason
	}
	if from.Kind == v1.TaskKind.Name {
		return deed.Reason + s.successorReason(from)
	}
	inputs := []meta.Key{from}
	if svc, ok := s.Object(from).(*v1.Service); ok {
		_, pinned := svc.Spec.Sources()
		inputs = append(inputs, pinned...)
	}
	for _, by := range s.Decisions {
		if by.Seen != 0 || by.Revision > d.Revision {
			continue
		}
		for _, key := range inputs {
			if i := slices.IndexFunc(by.Effects, func(x control.Effect) bool { return x.Key == key }); i >= 0 {
				return deed.Reason + "; " + describeUserChange(by, by.Effects[i]) + fmt.Sprintf(" %s (store revision %d)", s.ago(by.At), by.Revision)
			}
		}
	}
	if who := s.lastChange(from); who != "" {
		return deed.Reason + "; " + who
	}
	return deed.Reason
}

// successorReason says why the task was created that has taken the place of another.
func (s *explainer) successorReason(successor meta.Key) string {
	if _, created, known := s.last(successor, control.Created); known {
		return "; " + successor.Name + " was created because " + created.Reason
	}
	return ""
}

// lastChange returns the last change of an object according to its events, which survive a restart of Warren.
func (s *explainer) lastChange(k meta.Key) string {
	for _, e := range slices.Backward(s.EventsAbout(k)) {
		if e.Spec.Source == Source {
			return fmt.Sprintf("last changed %s by %s", s.ago(e.Status.Last), e.Status.Message)
		}
	}
	return ""
}

// addSourceChanges adds the Secrets and Configs of a service that were changed after the service itself.
func (s *explainer) addSourceChanges(svc *v1.Service) {
	since := svc.Metadata.Created
	if e := health.Get[v1.Event](&s.Input, v1.EventName(svc.Key(), v1.ReasonChanged)); e != nil && e.Status.Last.After(since) {
		since = e.Status.Last
	}
	sources, _ := svc.Spec.Sources()
	for _, key := range sources {
		e := health.Get[v1.Event](&s.Input, v1.EventName(key, v1.ReasonChanged))
		if e == nil || e.Status.Last.Before(since) {
			continue
		}
		how := " by " + e.Status.Message
		if key.Kind == v1.SecretKind.Name {
			how = ""
		}
		s.addDetail("%s: %s, which it uses, was changed%s", s.ago(e.Status.Last), name(key), how)
	}
}

// describeUserChange returns what a user did.
func describeUserChange(d control.Decision, deed control.Effect) string {
	text := fmt.Sprintf("%s %s %s", d.Source, deed.Verb, name(deed.Key))
	if deed.Reason != "" && deed.Key.Kind != v1.SecretKind.Name { // not everybody may know its keys
		text += ": " + deed.Reason
	}
	return text
}

// gone explains what is known about an object that does not exist any more. It returns false if nothing is.
func (s *explainer) gone() bool {
	if d, deed, ok := s.last(s.key, control.Deleted); ok {
		s.removed(d, deed)
		return true
	}
	about := s.EventsAbout(s.key)
	if s.key.Kind == v1.TaskKind.Name {
		about = append(about, s.mentions()...)
		health.SortEvents(about)
	}
	if len(about) == 0 {
		return false
	}
	e := about[len(about)-1]
	s.setCause("is gone; its last known event, %s: %s: %s", s.ago(e.Status.Last), e.Spec.Reason, e.Status.Message)
	return true
}

func (s *explainer) removed(d control.Decision, deed control.Effect) {
	verb := "was removed"
	if next := s.successor(d, deed); next != "" {
		verb = "was replaced by " + next
	}
	reason := s.reason(d, deed)
	if owner, by, ok := s.deletedOwner(d, deed); ok {
		reason = describeUserChange(owner, by)
	}
	s.setCause("%s %s because %s", verb, s.ago(d.At), reason)
	if d.Seen != 0 {
		s.addDetail("%s decided this at revision %d and committed it as revision %d", d.Source, d.Seen, d.Revision)
	}
	if d.Trigger.Key.Name != "" {
		s.addDetail("it was triggered because %s changed at revision %d", name(d.Trigger.Key), d.Trigger.Revision)
	}
	s.events(false)
}

// successor returns the task that replaced another one: in the same commit or, in an update or an outage, earlier.
func (s *explainer) successor(d control.Decision, gone control.Effect) string {
	all := []control.Decision{d}
	if gone.From.Kind != v1.TaskKind.Name && d.Seen != 0 { // otherwise the reason names the successor
		all = s.Decisions
	}
	for _, by := range all {
		for _, x := range by.Effects {
			if x.Verb == control.Created && place(x.Key.Name) == place(gone.Key.Name) && by.Revision <= d.Revision && number(x.Key.Name) > number(gone.Key.Name) {
				return x.Key.Name
			}
		}
	}
	return ""
}

// place returns a task's name without the count: service and slot.
func place(task string) string { return task[:max(strings.LastIndexByte(task, '-'), 0)] }

// number returns the count at the end of a task's name.
func number(task string) int {
	n, _ := strconv.Atoi(task[strings.LastIndexByte(task, '-')+1:])
	return n
}

// deletedOwner returns who deleted the service of a task that was removed with it.
func (s *explainer) deletedOwner(d control.Decision, gone control.Effect) (control.Decision, control.Effect, bool) {
	if gone.Key.Kind != v1.TaskKind.Name || gone.From.Name != "" || d.Seen == 0 {
		return control.Decision{}, control.Effect{}, false
	}
	for _, by := range s.Decisions {
		for _, x := range by.Effects {
			if by.Seen == 0 && x.Verb == control.Deleted && by.Revision <= d.Revision && x.Key == serviceKey(serviceIn(gone.Key.Name)) {
				return by, x, true
			}
		}
	}
	return control.Decision{}, control.Effect{}, false
}

// serviceIn returns the service in a task's name, which is SERVICE-SLOT-COUNT.
func serviceIn(task string) string { return place(place(task)) }

// mentions returns the events about the task's service that name the task.
func (s *explainer) mentions() []*v1.Event {
	var out []*v1.Event
	for _, e := range s.EventsAbout(serviceKey(serviceIn(s.key.Name))) {
		if health.Mentions(e.Status.Message, s.key) || e.Spec.Reason == "Deleted" {
			out = append(out, e)
		}
	}
	return out
}
