package why

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/policy"
)

// DescribeMigrationWait says that something waits for a running migration, and how to end that.
func DescribeMigrationWait(t *v1.Task) string {
	const format = "waits until the running migration %s has ended; if that hangs, run warrenctl %s, or deploy %s with %s"
	workload := name(v1.WorkloadOf(t))
	if t.Spec.Job != "" { // deleting only the task would have it retried
		return fmt.Sprintf(format, t.Metadata.Name, "delete --ignore-not-found "+workload+" "+name(t.Key()), workload, "suspend: true")
	}
	return fmt.Sprintf(format, t.Metadata.Name, "delete "+name(t.Key()), workload, "replicas: 0")
}

// assessMigration reports an interrupted migration, and one that holds up its successor for long.
func (v *Input) assessMigration(svc *v1.Service) Assessment {
	if c := svc.Status.Conditions.Find(policy.ConditionInterrupted); c.Status == meta.True {
		return ofCondition(Degraded, c).in(v1.TopicJob)
	}
	c := svc.Status.Conditions.Find(policy.ConditionMigrating)
	if c.Status == meta.True && !v.within(c.TransitionTime, time.Duration(*svc.Spec.EffectiveUpdate().ProgressDeadline)) {
		return ofCondition(Degraded, c).prefixed("it ").in(v1.TopicJob)
	}
	return Assessment{}
}

// wasNotRun reports whether a task only stands for a run from before a rollback.
func wasNotRun(t *v1.Task) bool { return t.Status.Phase == v1.TaskComplete && t.Spec.Node == "" }

// addMigration adds what migrations mean for a service.
func (s *explainer) addMigration(svc *v1.Service, tasks []*v1.Task) {
	if old := AwaitedStop(s.Input, tasks...); old != nil && policy.IsMigrating(old) {
		s.addDetail("it %s", DescribeMigrationWait(old))
	}
	if c := svc.Status.Conditions.Find(policy.ConditionMigrating); c.Status == meta.True && v1.AwaitedUpdates(svc) == "" {
		s.addDetail("it %s", c.Message)
	}
	c := svc.Status.Conditions.Find(policy.ConditionInterrupted)
	if c.Status != meta.True {
		return
	}
	s.More = slices.Insert(s.More, 0, s.Cause)
	s.setCause("has not completed: %s", c.Message)
	if len(tasks) > 0 && !slices.ContainsFunc(tasks, policy.IsMigrating) {
		s.addCommand("warrenctl restart %s   # runs it again; check the data first", name(svc.Key()))
	}
}
