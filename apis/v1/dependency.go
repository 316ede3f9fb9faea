package v1

import (
	"slices"

	"warren.io/warren/apis/meta"
)

// Dependency is a service that must be up before the tasks of another service start, both the first time and after their machine was off. If
// the dependency goes down later, no task is stopped. Since 0.2.
type Dependency struct {
	// Service is the name of the other service.
	Service string `json:"service"`
	// Condition is the state of the other service to wait for: Started, Ready or Completed. Default Ready.
	Condition DependencyCondition `json:"condition,omitempty"`
	// Restart replaces the tasks whenever an update or a restart of the other service completes. Since 0.2.1.
	Restart bool `json:"restart,omitempty"`
	// Optional lets tasks start even if the other service does not exist, has no replicas, or has failed. Since 0.2.1.
	Optional bool `json:"optional,omitempty"`
}

// DependencyCondition is the state that tasks wait for.
type DependencyCondition string

// The values of DependencyCondition.
const (
	DependsStarted   DependencyCondition = "Started"   // a process of one of its tasks runs, or has succeeded
	DependsReady     DependencyCondition = "Ready"     // one of its tasks is ready
	DependsCompleted DependencyCondition = "Completed" // all of its tasks have succeeded, with restart policy OnFailure or Never
)

// ReasonNotCompleted is why a service is not Available: others wait until it is Completed, so it is not enough that its tasks run.
const ReasonNotCompleted = "NotCompleted"

// HasToComplete reports whether others wait for the completion of a service, and that is still to come.
func HasToComplete(s *Service) bool {
	return s.Status.Conditions.Find(ConditionAvailable).Reason == ReasonNotCompleted
}

// AwaitedUpdates says for which updates of its dependencies the new tasks of a service wait, or returns "".
func AwaitedUpdates(s *Service) string {
	if c := s.Status.Conditions.Find(ConditionUpdated); c.Reason == ReasonDependency {
		return c.Message
	}
	return ""
}

// MaxDependencies limits the dependencies of a service.
const MaxDependencies = 50

func (s *ServiceSpec) defaultDependencies() {
	for i := range s.DependsOn {
		if s.DependsOn[i].Condition == "" {
			s.DependsOn[i].Condition = DependsReady
		}
	}
}

func (s *ServiceSpec) checkDependencies(p *meta.Problems, at string) {
	if len(s.DependsOn) > MaxDependencies {
		p.Add(at, "has %d entries; at most %d are allowed", len(s.DependsOn), MaxDependencies)
	}
	allowed := []string{string(DependsStarted), string(DependsReady), string(DependsCompleted)}
	seen := map[string]bool{}
	for i, d := range s.DependsOn {
		here := at + index(i)
		if why := meta.CheckName(d.Service); why != "" {
			p.Add(here+".service", "%s", why)
		} else if seen[d.Service] {
			p.Add(here+".service", "%s is listed twice", d.Service)
		}
		seen[d.Service] = true
		if !slices.Contains(allowed, string(d.Condition)) {
			p.Add(here+".condition", "%s", notAllowed(string(d.Condition), allowed))
		}
	}
}

// Dependencies implements meta.Dependent. Tasks also wait for the service whose network they share.
func (s *ServiceSpec) Dependencies() (names []string, at string) {
	for _, d := range s.DependsOn {
		names = append(names, d.Service)
	}
	if s.NetworkOf != "" && !slices.Contains(names, s.NetworkOf) {
		names = append(names, s.NetworkOf)
	}
	if len(s.DependsOn) == 0 && s.NetworkOf != "" {
		return names, "spec.networkOf"
	}
	return names, "spec.dependsOn"
}

// DependencyStatus is what the reconciler knows about the dependencies of a service that have restart or optional.
type DependencyStatus struct {
	// Versions identify the last completed update of each dependency with restart, by service.
	Versions map[string]string `json:"versions,omitempty"`
	// RestartUpTo is the number in the name of the newest task that is older than such an update. Tasks up to it are replaced.
	RestartUpTo int64 `json:"restartUpTo,omitempty"`
	// RestartOf is the hash of the template that had run well before that. If its new tasks fail, it is not rolled back.
	RestartOf string `json:"restartOf,omitempty"`
	// Failed are the optional dependencies that tasks do not wait for, since they have failed.
	Failed []string `json:"failed,omitempty"`
}

// FailedDependencies returns the optional dependencies of a service that have failed.
func FailedDependencies(s *Service) []string {
	if s.Status.Dependencies == nil {
		return nil
	}
	return s.Status.Dependencies.Failed
}
