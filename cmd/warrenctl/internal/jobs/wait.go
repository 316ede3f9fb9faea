package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// ResultError returns the error for a job that has finished in another way than somebody waits for.
func ResultError(j *v1.Job) error {
	result, how := v1.JobResult(j), "has failed"
	if result.Type == v1.ConditionComplete {
		how = "is complete"
	}
	return &ctl.ExitError{Err: fmt.Errorf("job/%s %s: %s", j.Metadata.Name, how, ctl.Sanitize(result.Message)), Code: ctl.CodeNegative,
		Hint: resource.WhyHint(j.Key())}
}

// Wait waits until the jobs of a plan are complete, except for suspended ones. Each success of a task is progress. It returns the
// timeout for what is waited for next.
func Wait(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most ctl.Timeout) (ctl.Timeout, error) {
	w := &waiter{p: p, succeeded: map[string]int{}, blocked: map[string]string{}}
	for _, step := range plan.Steps {
		if j, ok := step.To.(*v1.Job); ok && j.Spec.Suspend && v1.JobResult(j).Type == "" {
			p.Note("job/%s is suspended, so the command does not wait for it", step.Key.Name)
		} else if ok {
			w.succeeded[step.Key.Name] = 0
		}
	}
	if len(w.succeeded) == 0 {
		return most, nil
	}
	began := time.Now()
	timed, further, cancel := most.Context(ctx)
	defer cancel()
	w.onProgress = further
	err := resource.WatchChanges(p, timed, resource.Current(s.Only(v1.JobKind.Name)), w.takeAll, func(c store.Change) error { return w.take(c.Key.Name, c.Object) })
	switch {
	case errors.Is(err, resource.ErrDone):
		if most.Total {
			most.Limit -= time.Since(began).Truncate(time.Second)
		}
		return most, nil
	case ctl.TimedOut(ctx, timed, err):
		key := meta.Key{Kind: v1.JobKind.Name, Name: meta.SortedKeys(w.succeeded)[0]}
		state := cmp.Or(ctl.Sanitize(w.blocked[key.Name]), "the cluster continues with it")
		err = fmt.Errorf("job/%s is not complete %s; %s", key.Name, most, state)
		return most, &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: resource.WhyHint(key)}
	}
	return most, err
}

type waiter struct {
	p          *ctl.Program
	succeeded  map[string]int    // tasks of the jobs that are not complete yet
	blocked    map[string]string // what each job waits for, if anything
	onProgress func()
}

func (w *waiter) takeAll(all []meta.Object) error {
	there := map[string]meta.Object{}
	for _, o := range all {
		there[o.Key().Name] = o
	}
	for _, name := range meta.SortedKeys(w.succeeded) {
		if err := w.take(name, there[name]); err != nil {
			return err
		}
	}
	return nil
}

// take takes the state of a job, nil if it is gone. It returns resource.ErrDone when all are complete.
func (w *waiter) take(name string, o meta.Object) error {
	before, awaited := w.succeeded[name]
	j, _ := o.(*v1.Job)
	if awaited && j != nil {
		w.blocked[name] = j.Status.Conditions.Find(v1.ConditionJobBlocked).Message
	}
	switch {
	case !awaited:
	case j == nil:
		return &ctl.ExitError{Err: fmt.Errorf("job/%s was deleted, and its result is unknown", name), Code: ctl.CodeNegative}
	case v1.JobResult(j).Type == v1.ConditionFailed:
		return ResultError(j)
	case v1.JobResult(j).Type == v1.ConditionComplete:
		w.p.Note("job/%s is complete", name)
		if delete(w.succeeded, name); len(w.succeeded) == 0 {
			return resource.ErrDone
		}
		w.onProgress()
	case j.Status.Succeeded > before:
		w.succeeded[name] = j.Status.Succeeded
		w.onProgress()
	}
	return nil
}
