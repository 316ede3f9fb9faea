package health

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ReasonRequirementMissing is the reason of a workload that could not start again, because something that it needs has
// been taken away. It is also that of a source with such a member, or with an object that no controller answers for.
const ReasonRequirementMissing = "RequirementMissing"

// presentState is an Input as a RequirementState.
type presentState struct{ in *Input }

func (s presentState) Object(key meta.Key) meta.Object { return s.in.Object(key) }
func (s presentState) Nodes() []*v1.Node               { return ObjectsOf[v1.Node](s.in) }
func (s presentState) TasksOn(node string) []*v1.Task  { return s.in.Tasks(v1.ByNode, node) }

// MissingRequirements returns what an object lacks. A workload that does not run has other aspects to tell why.
func (v *Input) MissingRequirements(o meta.Object) []Requirement {
	var tasks []*v1.Task
	switch user := o.(type) {
	case *v1.CronJob, *v1.CustomResource:
		return MissingRequirements(presentState{v}, o, nil)
	case *v1.Service:
		tasks = v.Tasks(v1.ByService, user.Metadata.Name)
	case *v1.Job:
		tasks = v.Tasks(v1.ByService, v1.JobService(user.Metadata.Name))
	case *v1.Task:
		o, tasks = v.Object(v1.WorkloadOf(user)), []*v1.Task{user}
	}
	if o == nil || !slices.ContainsFunc(tasks, isRunning) {
		return nil
	}
	return MissingRequirements(presentState{v}, o, tasks)
}

// assessRequirements says whether a workload or task could start again. Rollbacks, trials and upgrades ignore the
// result: all of it runs, and going back would only restart it.
func (v *Input) assessRequirements(o meta.Object) Assessment {
	missing := v.MissingRequirements(o)
	if len(missing) == 0 {
		return Assessment{}
	}
	a := assessed(Degraded, ReasonRequirementMissing, "%s: %s", missing[0].Effect(), missing[0])
	if _, isTask := o.(*v1.Task); isTask { // its message continues its name
		return a
	}
	return a.Prefixed("it ")
}

// assessRequirementsOfMembers returns the first member of a set that could not start again, or that no controller
// answers for.
func (v *Input) assessRequirementsOfMembers(set string) (first Assessment) {
	for _, kind := range []*meta.Kind{v1.ServiceKind, v1.CronJobKind, v1.CustomResourceKind} {
		v.Snapshot.Each(kind.Name, func(o meta.Object) bool {
			if o.Meta().Labels[v1.SetLabel] != set {
				return true
			}
			if a := v.assessRequirementsOfMember(o); a.Health == Degraded {
				key := o.Key().Unwrap()
				first = a.Prefixed(strings.ToLower(key.Kind) + " " + key.Name + ": ").because(o.Key())
				first.Reason = ReasonRequirementMissing
			}
			return first.Health == Healthy
		})
		if first.Health != Healthy {
			break
		}
	}
	return first
}

func (v *Input) assessRequirementsOfMember(o meta.Object) Assessment {
	switch o := o.(type) {
	case *v1.CustomResource:
		return v.assessAnswer(o)
	case *v1.CronJob:
		if o.Spec.Suspend {
			return Assessment{}
		}
	case *v1.Service:
		// The reconciler checks the keys of Secrets and Configs, since it knows which versions the service is to have.
		if c := o.Status.Conditions.Find(v1.ConditionUpdated); c.Reason == v1.ReasonSourceMissing && o.Status.Desired > 0 {
			return ofCondition(Degraded, c)
		}
	}
	return v.assessRequirements(o)
}
