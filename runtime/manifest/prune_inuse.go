package manifest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// ErrPruneBreaks means that pruning would delete a service that is in use. Leaving a service out of the files does not
// show that somebody means that. Nothing was changed.
var ErrPruneBreaks = errors.New("would prune a service that is in use")

// checkPruned refuses a plan that deletes a service which an object that stays needs, or that has an update lock. Whether
// a task holds its lock is known only while something waits for it, so each one counts.
func (p Plan) checkPruned(o Options, before State) error {
	deleted := p.deletedServices()
	if !o.Prune || len(deleted) == 0 {
		return nil
	}
	var tasks []*v1.Task
	for _, t := range before(v1.TaskKind) {
		tasks = append(tasks, t.(*v1.Task))
	}
	return inUse(append(p.lostServices(before), IgnoredLocks(deleted, tasks)...))
}

func (p Plan) deletedServices() (keys []meta.Key) {
	for _, step := range p.Steps {
		if step.Action == Deleted && step.Key.Kind == v1.ServiceKind.Name {
			keys = append(keys, step.Key)
		}
	}
	return keys
}

// lostServices returns the findings about the objects that lose a service to the plan.
func (p Plan) lostServices(before State) []Finding {
	deleted := p.deletedServices()
	if len(deleted) == 0 {
		return nil
	}
	findingsOf := func(steps []Step) []Finding {
		c := newChecker(Plan{Steps: steps}, before)
		c.references()
		was, is := c.states(Options{})
		c.orphanedObjects(Options{}, was, is)
		return c.findings
	}
	withoutPruning := slices.Clone(p.Steps)
	for i, step := range withoutPruning {
		if slices.Contains(deleted, step.Key) {
			withoutPruning[i] = Step{Key: step.Key, Action: Unchanged, From: step.From, To: step.From}
		}
	}
	anyway := findingsOf(withoutPruning)
	return slices.DeleteFunc(findingsOf(p.Steps), func(f Finding) bool { return slices.Contains(anyway, f) })
}

func inUse(findings []Finding) error {
	if len(findings) == 0 {
		return nil
	}
	var lines []string
	for _, f := range findings {
		lines = append(lines, f.Message)
	}
	return fmt.Errorf("%w; keep it in the files, change what needs it, or first delete it by its name:\n  %s",
		ErrPruneBreaks, strings.Join(lines, "\n  "))
}

// IgnoredLocks returns a warning for each task with an update lock that the deletion of some objects stops. The tasks
// have to be from before the deletion.
func IgnoredLocks(deleted []meta.Key, tasks []*v1.Task) (warnings []Finding) {
	withLock := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool { return t.Spec.UpdateLock == nil })
	gate := policy.Gate{Clients: func(string) []*v1.Task { return withLock }}
	named := map[*v1.Task]bool{}
	for _, t := range tasks {
		service := v1.WorkloadOf(t)
		if service.Kind != v1.ServiceKind.Name || !slices.Contains(deleted, service) {
			continue
		}
		for _, locker := range gate.Lockers(t) {
			if !named[locker] {
				named[locker] = true
				relation := ""
				if locker != t {
					relation = ", which shares its namespaces,"
				}
				warnings = append(warnings, Finding{Object: service, Message: fmt.Sprintf(
					"deleting %s stops task %s%s without waiting for its update lock", refName(service),
					locker.Metadata.Name, relation)})
			}
		}
	}
	return warnings
}
