package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// wasNotRun reports whether a task only stands for a run from before a rollback.
func wasNotRun(t *v1.Task) bool { return t.Status.Phase == v1.TaskComplete && t.Spec.Node == "" }

// addMigration adds what migrations mean for a service.
func (s *explainer) addMigration(svc *v1.Service, tasks []*v1.Task) {
	if old := health.AwaitedStop(s.Input, tasks...); old != nil && policy.IsMigrating(old) {
		s.addDetail("it %s", health.DescribeMigrationWait(old))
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
