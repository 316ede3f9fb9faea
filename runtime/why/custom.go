package why

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// customAspects assesses an object of a declared kind by its condition Ready, if it has one, and by whether a
// controller answers for it.
//
// The result is only reported. Rollbacks, trials and upgrades do not look at it: Warren cannot tell whether a camera is
// offline because of a change.
func (v *Input) customAspects(r *v1.CustomResource) []Assessment {
	answer := v.assessAnswer(r)
	ready := customReady(r)
	if ready.Status == "" || !r.Metadata.Deleted.IsZero() {
		return []Assessment{answer.in(v1.TopicCustom)}
	}
	a := v.assessReady(r, ready)
	if ready.Status == meta.Unknown && v.within(ready.TransitionTime, startTime) { // the controller is at work
		a = a.atMost(Progressing)
	}
	if answer.Health > a.Health && answer.Health >= Degraded {
		return []Assessment{answer.in(v1.TopicCustom), a}
	}
	return []Assessment{a.in(v1.TopicCustom), answer}
}

const reasonNoController = "NoController"

// assessAnswer is Progressing while a custom object waits for its controller. It is Degraded if that has lasted for too
// long, or if the controller is known to be gone.
func (v *Input) assessAnswer(r *v1.CustomResource) (a Assessment) {
	switch {
	case !r.Metadata.Deleted.IsZero():
		a = v.assessDeletion(r)
		a.Message = "its deletion waits for the controller " + plainLine(strings.Join(r.Metadata.Finalizers, " and "))
	case isBehind(r):
		a = customPending.since(v.lastChangeOf(r))
	case customReady(r).Status == "" && v.expectsReady(r):
		a = customUnreported.since(r.Metadata.Created)
	}
	if a.Reason == ReasonPending && !v.within(a.Since, startTime) {
		a.Health, a.Reason = Degraded, reasonNoController
	}
	if gone := v.assessRequirements(r); gone.Health > a.Health {
		a.Health, a.Reason, a.Message = gone.Health, reasonNoController, cmp.Or(a.Message, gone.Message)
	}
	return a
}

// lastChangeOf returns the latest time at which the spec of a custom object may have changed. A commit records events
// for only some of its objects, so that of the object's set counts, too, unless the last write is known to have one.
func (v *Input) lastChangeOf(r *v1.CustomResource) time.Time {
	times := []time.Time{r.Metadata.Created}
	if e := get[v1.Event](v, v1.EventName(r.Key(), v1.ReasonChanged)); e != nil {
		if e.Metadata.Revision == r.Metadata.Revision {
			return e.Status.Last
		}
		times = append(times, e.Status.Last)
	}
	if set := get[v1.Set](v, r.Metadata.Labels[v1.SetLabel]); set != nil {
		times = append(times, set.Status.AppliedAt)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

var (
	customPending    = assessed(Progressing, ReasonPending, "its controller has not processed the latest change yet")
	customUnreported = assessed(Progressing, ReasonPending, "no controller has set its condition Ready yet")
)

// isBehind reports whether the status is known to be about an earlier spec.
func isBehind(r *v1.CustomResource) bool {
	observed := r.Status.ObservedGeneration
	return observed != 0 && observed < r.Metadata.Generation
}

// assessCustomChange is never Failing, since only the controller knows whether waiting is pointless.
func assessCustomChange(r *v1.CustomResource) Assessment {
	ready := customReady(r)
	switch {
	case ready.Status == "":
		return customUnreported
	case isBehind(r):
		return customPending
	}
	return assessReadiness(ready, false)
}

var reasonWord = meta.Pattern(`^[A-Za-z0-9]{1,64}$`)

// customReady returns the condition Ready with one word as its reason and one line as its message, whatever the
// controller has written.
func customReady(r *v1.CustomResource) meta.Condition {
	ready := r.Status.Conditions.Find(v1.ConditionReady)
	ready.Message = plainLine(cmp.Or(ready.Message, ready.Reason, "its condition Ready is "+string(ready.Status)))
	if !reasonWord().MatchString(ready.Reason) {
		ready.Reason = "NotReady"
	}
	return ready
}

// plainLine keeps a controller's text from posing as further lines of an answer.
func plainLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
}

func (s *explainer) custom(r *v1.CustomResource) {
	switch ready := customReady(r); {
	case !r.Metadata.Deleted.IsZero():
		s.setCause("was deleted %s, and %s", s.ago(r.Metadata.Deleted), s.assessment.Message)
		s.addCommand("warrenctl delete %s --remove-finalizers   # only if that controller will never run again", name(s.key))
	case ready.Status == "" && s.expectsReady(r):
		s.setCause("has no condition Ready: no controller has reported on it")
		s.suggestController(r.Key().Unwrap().Kind)
	case ready.Status == "":
		s.setCauseUpTo(Healthy, "has no condition Ready, so its health is not assessed")
	case ready.Status == meta.True:
		s.setCauseUpTo(Healthy, "is ready: %s", ready.Message)
	default:
		s.setCause("is not ready (for %s): %s", v1.Age(ready.TransitionTime, s.Now), ready.Message)
		if isBehind(r) {
			s.addDetail("%s", customPending.Message)
		}
	}
	for _, c := range r.Status.Conditions {
		if c.Type != v1.ConditionReady {
			text := c.Type + " is " + string(c.Status) + ": " + cmp.Or(c.Message, c.Reason)
			s.addDetail("its condition %s", strings.TrimSuffix(text, ": "))
		}
	}
	s.events(false)
	for i, line := range s.More {
		s.More[i] = plainLine(line)
	}
	s.addCommand("warrenctl describe %s", name(s.key))
}

// expectsReady reports whether the object's kind announces the condition Ready with a column.
func (v *Input) expectsReady(r *v1.CustomResource) bool {
	d := get[v1.CustomResourceDefinition](v, v1.DefinitionKey(r.Key().Unwrap().Kind).Name)
	isReady := func(c v1.CustomColumn) bool { return c.Field == "status.conditions."+v1.ConditionReady }
	return d != nil && slices.ContainsFunc(d.Spec.Columns, isReady)
}

func (s *explainer) suggestController(kind string) {
	s.addDetail("check that its controller runs and may write the kind %s, and read its log", kind)
	s.addCommand("warrenctl describe cluster   # shows which service may write it")
}

// isOutdated reports whether an event is about an earlier custom object of the same name, or a cancelled deletion.
func (v *Input) isOutdated(e *v1.Event) bool {
	r, ok := v.object(e.Spec.About).(*v1.CustomResource)
	if !ok {
		return false
	}
	isUndone := e.Spec.Source == Source && e.Spec.Reason == "Deleted" && r.Metadata.Deleted.IsZero()
	return isUndone || e.Status.Last.Before(r.Metadata.Created.Truncate(time.Second))
}
