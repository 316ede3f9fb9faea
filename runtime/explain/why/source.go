package why

import (
	"cmp"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) setNamed(name string) *v1.Set {
	set, _ := s.Object(meta.Key{Kind: v1.SetKind.Name, Name: name}).(*v1.Set)
	return set
}

func (s *explainer) gitSource(g *v1.GitSource) {
	state, name := v1.StateOfGitSource(g), g.Metadata.Name
	set := s.setNamed(v1.GitSetPrefix + name)
	switch {
	case v1.IsSuspended(g):
		s.setCauseUpTo(health.Progressing, "is suspended: the repository is not checked, and manual changes are not reverted")
		s.addRunning(set)
		s.addCommand("warrenctl gitops resume %s", name)
	case state.Applied.Status == "":
		s.setCauseUpTo(health.Progressing, "is being fetched: the leader has no result for its latest change or request yet")
		s.addRunning(set)
	default:
		retry := "warrenctl gitops sync " + name + " --wait"
		if set != nil && set.Status.Applied.Partial {
			retry += " --retry"
		}
		s.source(state, "commit "+v1.ShortCommit(state.Revision), set, retry)
	}
	s.addOverrides(set)
	s.events(false)
}

func (s *explainer) bundle(b *v1.Bundle) {
	set := s.setNamed(v1.BundleSetPrefix + b.Metadata.Name)
	switch state := v1.StateOfBundle(b, set); {
	case state.Applied.Status != "":
		s.source(state, "bundle "+state.Revision, set, "warrenctl bundle apply FILE --wait")
	case set != nil && set.Spec.Wanted.Number != 0:
		s.setCauseUpTo(health.Progressing, "has %s, which the leader has not applied yet", set.Spec.Wanted.Title)
	default:
		s.setCause("has not received a bundle yet")
		s.addCommand("warrenctl bundle apply FILE --wait")
	}
	s.addOverrides(set)
	s.events(false)
}

// set explains a set, which is nil if it does not exist. It reports whether anything is known.
func (s *explainer) set(set *v1.Set) bool {
	state, title := v1.SourceState{}, ""
	if set != nil {
		state, title = v1.StateOfSet(set), set.Spec.Wanted.Title
	}
	if s.key.Name == v1.KioskSet {
		state = v1.StateOfKiosk(set, health.ObjectsOf[v1.Node](&s.Input)...)
	}
	switch {
	case state.Applied.Status != "":
		s.source(state, title, set, "")
	case set == nil:
		return false
	case set.Spec.Wanted.Number == 0:
		s.setCause("has no revision yet")
	default:
		s.setCauseUpTo(health.Progressing, "has %s, which the leader has not applied yet", title)
	}
	s.addOverrides(set)
	s.events(false)
	return true
}

// addOverrides says what the source of a set, which may be nil, leaves alone.
func (s *explainer) addOverrides(set *v1.Set) {
	overridden := health.OverridesOf(set)
	if overridden.Status != meta.True {
		return
	}
	s.addUntold(overridden.Message)
	s.addCommand("warrenctl gitops resume --object KIND/NAME   # for each, once a revision with the fix is applied")
}

// source explains the newest revision of a source. set may be nil. retry is the command that tries it again, if any.
func (s *explainer) source(state v1.SourceState, title string, set *v1.Set, retry string) {
	switch is := state.Applied; {
	case is.Reason == v1.SourceUnreachable:
		s.setProblem("cannot be fetched", is.Message)
	case is.Reason == v1.SourceRefused:
		s.setProblem("is refused", is.Message)
	case state.Failed:
		s.setProblem("has failed", is.Message)
	case is.Status != meta.True:
		s.setProblem("is still in progress", is.Message)
	case state.Healthy.Status == meta.True, state.Healthy.Reason == health.ReasonRequirementMissing:
		s.setCauseUpTo(health.Healthy, "has applied %s, and its services are running", title)
		return
	default:
		s.setCauseUpTo(health.Progressing, "has applied %s, which is not healthy yet: %s", title, cmp.Or(state.Healthy.Message, "its health is not known yet"))
	}
	if reason := state.Applied.Reason; set != nil && reason != v1.SourceUnreachable && reason != v1.SourceRefused {
		for _, w := range set.Spec.Wanted.Files.Warnings { // they may name the cause
			s.addDetail("warning: %s", w)
		}
	}
	if state.Applied.Status != meta.True {
		s.addRunning(set)
	} else if set != nil {
		s.More = append(s.More, health.DescribeMix(set.Status.Services)...)
	}
	if cause := causeOfFailure(set); state.Failed && cause.Name != "" { // others are only on their way back
		s.addCommand("warrenctl why %s", name(cause))
	} else if svc := s.updatingMember(set); svc != nil {
		s.addCommand("warrenctl why %s", name(svc.Key()))
	}
	if state.Failed && retry != "" {
		s.addCommand("%s   # once the cause is fixed", retry)
	}
}

// setProblem sets the cause to the first line of a message. Manifests may have a mistake in each of many lines.
func (s *explainer) setProblem(state, message string) {
	lines := strings.Split(message, "\n")
	s.setCause("%s: %s", state, lines[0])
	s.More = append(s.More, lines[1:]...)
}

// addRunning says what the cluster has in place of the newest revision.
func (s *explainer) addRunning(set *v1.Set) {
	if set == nil || set.Status.Applied.Number == 0 {
		return
	}
	st := &set.Status
	s.addDetail("the cluster has %s, applied %s: %s", st.Applied.About(), s.ago(st.AppliedAt),
		cmp.Or(st.Conditions.Find(v1.ConditionHealthy).Message, "its health is not known yet"))
	for _, line := range health.DescribeMix(st.Services) {
		s.addDetail("%s", line)
	}
	for _, step := range st.Applied.Steps {
		s.addDetail("%s", step)
	}
}

// causeOfFailure returns the object for which the wanted revision has failed, if any. set may be nil.
func causeOfFailure(set *v1.Set) meta.Key {
	if set != nil {
		if f := set.Status.FailureOf(set.Spec.Wanted); f != nil {
			return f.Cause
		}
	}
	return meta.Key{}
}

// updatingMember returns a service of a set that does not run what its spec says, or nil. set may be nil.
func (s *explainer) updatingMember(set *v1.Set) *v1.Service {
	if set == nil {
		return nil
	}
	for _, svc := range health.ObjectsOf[v1.Service](&s.Input) {
		if svc.Metadata.Labels[v1.SetLabel] == set.Metadata.Name && health.AssessRollout(s.Input, svc).Health != health.Healthy {
			return svc
		}
	}
	return nil
}
