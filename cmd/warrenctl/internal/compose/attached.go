package compose

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/cmd/warrenctl/internal/tasks"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// attachment is an up without -d: it shows what its services write and how they end.
type attachment struct {
	judge    *rollouts.Judge // of all that was applied
	services []meta.Key      // those that are shown
	logs     *tasks.Follower
	// ends has, for each task, the end of the last process that was told or is from before the command.
	ends     map[string]time.Time
	before   map[string]*v1.Task // the tasks from before the command
	problems map[string]string   // the last one that was told, by task
}

// attach follows the services of a change until all have ended, or the change has failed.
func (x *call) attach(s *client.Store, up *resource.Up) error {
	ctx := x.c.Context
	w, err := rollout.WaiterFor(x.p, ctx, s, up.Plan)
	if err != nil {
		return err
	}
	a := &attachment{judge: w.Judge, services: up.Services, logs: tasks.NewFollower(x.p, ctx, s),
		ends: map[string]time.Time{}, before: map[string]*v1.Task{}, problems: map[string]string{}}
	defer a.logs.Close()
	for _, key := range up.Services {
		for _, t := range up.Before.Tasks(key) {
			a.before[t.Metadata.Name], a.ends[t.Metadata.Name] = t, t.Status.FinishedAt
		}
	}
	err = resource.WatchCommits(x.p, ctx, resource.Current(s.Only(rollouts.Kinds...)), func(all []meta.Object) error {
		a.judge.TakeAll(all)
		return a.update()
	}, func(changes []store.Change) error {
		a.judge.TakeCommit(changes)
		return a.update()
	})
	if errors.Is(err, resource.ErrDone) {
		return nil
	}
	return err
}

// update shows what is new. It returns resource.ErrDone, or the failure, when there is nothing more to wait for.
func (a *attachment) update() error {
	for _, key := range a.services {
		for _, t := range a.judge.TasksOf(key.Name) {
			a.show(t)
		}
	}
	for _, key := range a.judge.Keys {
		if err := a.obstacle(a.judge.Service(key)); err != nil {
			return err
		}
	}
	var failed error
	for _, key := range a.services {
		svc := a.judge.Service(key)
		if svc == nil { // somebody has deleted it
			continue
		}
		if !a.hasEnded(svc) {
			return nil
		}
		if t := a.failedTask(svc); t != nil {
			failed = errors.Join(failed, failure(t.Key(), "%s has failed: %s", ctl.RefName(key.Kind, key.Name), t.Status.Message))
		}
	}
	if failed != nil {
		return failed
	}
	return resource.ErrDone
}

// show follows the log of a task that runs or has run, and tells when it ends or cannot start.
func (a *attachment) show(t *v1.Task) {
	name, st := t.Metadata.Name, &t.Status
	hasNewEnd := st.PID == 0 && health.HasExited(t) && !st.FinishedAt.Equal(a.ends[name])
	if st.PID != 0 || hasNewEnd {
		a.logs.Follow(name, a.newLines(name))
	}
	if hasNewEnd {
		a.ends[name] = st.FinishedAt
		if st.Phase.Terminal() {
			a.logs.Finish(name)
		}
		isRestarted := !st.Phase.Terminal() && t.Metadata.Deleted.IsZero()
		a.logs.Note("%s exited with code %d%s", name, *st.ExitCode, ctl.When(isRestarted, " (restarting)"))
	}
	problem := health.Assess(a.judge.Input(), t)
	cannotStart := problem.Health == health.Failing && st.StartedAt.IsZero() && !st.Phase.Terminal()
	if cannotStart && a.problems[name] != problem.Reason {
		a.problems[name] = problem.Reason
		a.logs.Note("%s %s", name, ctl.Sanitize(problem.Message))
	}
}

// newLines selects the lines of a task that are not from before the command. Times are those of its node.
func (a *attachment) newLines(task string) host.LogOptions {
	old, end := a.before[task], a.ends[task]
	if old != nil && old.Status.PID != 0 && end.Equal(old.Status.FinishedAt) {
		return host.LogOptions{Tail: 0}
	}
	return host.LogOptions{Tail: -1, Since: end}
}

// hasEnded reports whether all tasks of a service have ended, and the leader will create no others.
func (a *attachment) hasEnded(svc *v1.Service) bool {
	st, all := &svc.Status, a.judge.TasksOf(svc.Metadata.Name)
	isUpdating := st.Rollout != nil && st.Rollout.Phase == v1.RolloutProgressing
	isChanging := !a.judge.IsObserved(svc) || v1.HasOpenRunRequest(svc) || isUpdating
	if isChanging || st.Ready+st.Unready > 0 || len(all) < st.Desired {
		return false
	}
	return !slices.ContainsFunc(all, func(t *v1.Task) bool {
		isFinal := v1.IsStopped(svc) || policy.IsCurrent(svc, t) && !v1.IsToResume(svc, t)
		return !v1.StaysEnded(t) || !isFinal
	})
}

// failedTask returns a task of a service that has failed by itself, or nil.
func (a *attachment) failedTask(svc *v1.Service) *v1.Task {
	for _, t := range a.judge.TasksOf(svc.Metadata.Name) {
		if t.Status.Phase == v1.TaskFailed && t.Status.Reason != v1.StopRequested {
			return t
		}
	}
	return nil
}

// obstacle returns why a service, which may be nil, will not run as the files say. That its own tasks end is none.
func (a *attachment) obstacle(svc *v1.Service) error {
	if svc == nil || !a.judge.IsObserved(svc) {
		return nil
	}
	name, all := ctl.RefName(svc.Kind, svc.Metadata.Name), a.judge.TasksOf(svc.Metadata.Name)
	if other := a.failedDependency(svc); other != nil {
		return failure(other.Key(), "%s cannot start: service/%s, on which it depends, has ended", name, other.Metadata.Name)
	}
	change := health.AssessChange(a.judge.Input(), svc)
	hasOnlyExited := !slices.ContainsFunc(all, func(t *v1.Task) bool {
		return t.Status.Phase == v1.TaskRejected || !policy.IsCurrent(svc, t) && t.Metadata.Deleted.IsZero()
	})
	if change.Health != health.Failing || hasOnlyExited && change.Reason != string(v1.RolledBack) {
		return nil
	}
	return failure(svc.Key(), "%s does not run as written: %s%s", name, change.Message, rollouts.StillServes(a.judge.Input(), svc))
}

// failedDependency returns a service that has ended without meeting the condition for which svc waits, or nil.
func (a *attachment) failedDependency(svc *v1.Service) *v1.Service {
	isHeld := func(t *v1.Task) bool { return t.Status.Reason == v1.ReasonDependency }
	if v1.AwaitedUpdates(svc) == "" && !slices.ContainsFunc(a.judge.TasksOf(svc.Metadata.Name), isHeld) {
		return nil
	}
	for _, on := range v1.OnServices(svc.Spec.DependsOn) {
		other := a.judge.Service(on.Key())
		hasExited := other != nil && !v1.IsStopped(other) && a.hasEnded(other)
		if on.Optional || !hasExited {
			continue
		}
		if on.Condition == v1.DependsReady || on.Condition == v1.DependsCompleted && a.failedTask(other) != nil {
			return other
		}
	}
	return nil
}

func failure(cause meta.Key, format string, args ...any) error {
	return &ctl.ExitError{Err: errors.New(ctl.Sanitize(fmt.Sprintf(format, args...))), Code: ctl.CodeNegative, Hint: resource.WhyHint(cause)}
}
