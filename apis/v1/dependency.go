package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// Dependency is a service that must be up before tasks start, both the first time and after their machine was off, or
// a job that must have completed. If a service goes down later, no task is stopped.
type Dependency struct {
	// Service is the name of the other service. Either it or job is required.
	Service string `json:"service,omitempty" hint:"usual"`
	// Job is the name of a job. Until it has completed, a service keeps running its earlier template.
	Job string `json:"job,omitempty"`
	// Condition is the state to wait for: Started, Ready or Completed. Default: Ready, and Completed for a job.
	Condition DependencyCondition `json:"condition,omitempty" project:"confined"`
	// Restart replaces the tasks whenever an update or a restart of the other service completes.
	Restart bool `json:"restart,omitempty" project:"confined"`
	// Optional lets tasks start even if the dependency does not exist, has no replicas, or has failed.
	Optional bool `json:"optional,omitempty" project:"confined"`
}

// Key returns the key of the service or job.
func (d Dependency) Key() meta.Key {
	if d.Job != "" {
		return meta.Key{Kind: "Job", Name: d.Job}
	}
	return meta.Key{Kind: "Service", Name: d.Service}
}

// DependenciesOf returns the dependsOn of a Service, Job, CronJob or Task, and nil for other objects.
func DependenciesOf(o meta.Object) []Dependency {
	switch o := o.(type) {
	case *Service:
		return o.Spec.DependsOn
	case *Job:
		return o.Spec.DependsOn
	case *CronJob:
		return o.Spec.JobTemplate.DependsOn
	case *Task:
		return o.Spec.DependsOn
	}
	return nil
}

// OnServices returns the dependencies that name a service. Nodes wait only for these: the leader waits for jobs.
func OnServices(all []Dependency) (services []Dependency) {
	for _, d := range all {
		if d.Job == "" {
			services = append(services, d)
		}
	}
	return services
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

func defaultDependencies(all []Dependency) {
	for i := range all {
		switch d := &all[i]; {
		case d.Condition != "":
		case d.Job != "":
			d.Condition = DependsCompleted
		default:
			d.Condition = DependsReady
		}
	}
}

func checkDependencies(p *meta.Problems, at string, all []Dependency) {
	if len(all) > MaxDependencies {
		p.Add(at, "has %d entries; at most %d are allowed", len(all), MaxDependencies)
	}
	seen := map[meta.Key]bool{}
	for i, d := range all {
		key := d.Key()
		field := at + index(i) + "." + strings.ToLower(key.Kind)
		if why := meta.CheckName(key.Name); why != "" {
			p.Add(field, "%s", why)
		} else if seen[key] {
			p.Add(field, "%s is listed twice", key.Name)
		}
		seen[key] = true
		d.check(p, at+index(i))
	}
}

func (d Dependency) check(p *meta.Problems, at string) {
	if d.Job == "" {
		allowed := []string{string(DependsStarted), string(DependsReady), string(DependsCompleted)}
		if !slices.Contains(allowed, string(d.Condition)) {
			p.Add(at+".condition", "%s", notAllowed(string(d.Condition), allowed))
		}
		return
	}
	if d.Service != "" {
		p.Add(at, "names both a service and a job; write an entry for each")
	}
	if d.Condition != DependsCompleted {
		p.Add(at+".condition", "is %q; only Completed is allowed for a job", d.Condition)
	}
	if d.Restart {
		p.Add(at+".restart", "has no effect with a job, which completes only once; leave it out")
	}
}

func (s *JobSpec) checkDependencies(p *meta.Problems, at string) {
	checkDependencies(p, at, s.DependsOn)
	for i, d := range s.DependsOn {
		if d.Job == "" && (d.Restart || d.Optional) {
			p.Add(at+index(i), "a job cannot wait for a service with restart or optional; leave them out")
		}
	}
}

func dependencyKeys(all []Dependency) (keys []meta.Key) {
	for _, d := range all {
		keys = append(keys, d.Key())
	}
	return keys
}

// Prerequisites returns the services and jobs that the tasks wait for, and the path of the field that names them.
func (s *JobSpec) Prerequisites() (keys []meta.Key, at string) {
	return dependencyKeys(s.DependsOn), "spec.dependsOn"
}

// Prerequisites is like Dependencies, but includes jobs.
func (s *ServiceSpec) Prerequisites() (keys []meta.Key, at string) {
	keys = dependencyKeys(s.DependsOn)
	if owner := (meta.Key{Kind: "Service", Name: s.NamespaceOwner()}); owner.Name != "" && !slices.Contains(keys, owner) {
		keys = append(keys, owner)
	}
	if len(s.DependsOn) == 0 && s.NamespaceOwner() != "" {
		return keys, "spec." + s.ownerField()
	}
	return keys, "spec.dependsOn"
}

// Dependencies implements meta.Dependent. Tasks also wait for the service whose namespaces they share.
func (s *ServiceSpec) Dependencies() (names []string, at string) {
	keys, at := s.Prerequisites()
	for _, key := range keys {
		if key.Kind == s.Kind() {
			names = append(names, key.Name)
		}
	}
	return names, at
}

// DependencyStatus is what the reconciler knows about the dependencies of a service.
type DependencyStatus struct {
	// Versions identify the last completed update of each dependency with restart, by service.
	Versions map[string]string `json:"versions,omitempty"`
	// RestartUpTo is the number in the name of the newest task that is older than such an update. Tasks up to it are replaced.
	RestartUpTo int64 `json:"restartUpTo,omitempty"`
	// RestartOf is the hash of the template that had run well before that. If its new tasks fail, it is not rolled back.
	RestartOf string `json:"restartOf,omitempty"`
	// Failed are the optional dependencies that tasks do not wait for, since they have failed.
	Failed []string `json:"failed,omitempty"`
	// AwaitedServices are the services for whose updates new tasks wait.
	AwaitedServices []string `json:"awaitedServices,omitempty"`
	// AwaitedJobs are the jobs that have yet to complete, including those that they depend on.
	AwaitedJobs []string `json:"awaitedJobs,omitempty"`
	// CompletedJobs are the jobs in dependsOn that have completed, even if they were deleted since.
	CompletedJobs []string `json:"completedJobs,omitempty"`
	// StoppedFor is the job for which tasks are stopped, since it needs their SingleWriter volume.
	StoppedFor string `json:"stoppedFor,omitempty"`
}

// FailedDependencies returns the optional dependencies of a service that have failed.
func FailedDependencies(s *Service) []string {
	if s.Status.Dependencies == nil {
		return nil
	}
	return s.Status.Dependencies.Failed
}
