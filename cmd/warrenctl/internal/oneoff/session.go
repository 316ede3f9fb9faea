package oneoff

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/tasks"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// annotationSession tells the job of this command from another one of the same name.
const annotationSession = "run.warren.io/session"

// codeNotStarted is the exit code of docker run for a container that has not started.
const codeNotStarted = 125

// cleanupTimeout limits the deletion of the job.
const cleanupTimeout = 15 * time.Second

// session is a run of a job.
type session struct {
	p                         *ctl.Program
	job                       *v1.Job
	parts                     []meta.Key // that are deleted with the job
	stdin, tty, remove, quiet bool
	detach                    bool // the program starts without a client
	timeout                   time.Duration
}

func (x *session) ref() string { return ctl.RefName(x.job.Kind, x.job.Metadata.Name) }

func (x *session) isMine(o meta.Object) bool {
	return o != nil && o.Key() == x.job.Key() && o.Meta().Annotations[annotationSession] == x.job.Metadata.Annotations[annotationSession]
}

// startWith is start with a job that w creates. The hint is for a name that is taken.
func (x *session) startWith(ctx context.Context, w *write.Writer, hint string) error {
	if w.Silent = true; w.Values != nil {
		x.parts = []meta.Key{w.Values.Key()}
	}
	return x.start(ctx, func() error { return w.Create(x.job, hint) })
}

// start creates the job so that it waits for this client, and runs it.
func (x *session) start(ctx context.Context, create func() error) error {
	job := x.job
	if !x.detach {
		x.stdin, x.tty = job.Spec.Stdin, job.Spec.TTY
		job.Spec.Command, job.Spec.Stdin, job.Spec.TTY = append([]string{host.AttachProgram}, job.Spec.Command...), false, false
		job.Spec.ActiveDeadlineSeconds = int64((x.timeout + attachTime).Seconds())
	}
	job.Metadata.Annotate(annotationSession, rand.Text())
	if err := create(); err != nil {
		if ctx.Err() != nil && x.p.Conn != nil { // the commit may have arrived
			_ = x.delete(ctx)
		}
		return err
	}
	return x.run(ctx)
}

// run attaches to the task of the job. A job whose program has not started is deleted even without --rm: nothing of it can be used.
func (x *session) run(ctx context.Context) error {
	task, err := x.awaitTask(ctx)
	if err == nil && x.detach {
		x.p.Printf("%s\n", ctl.RefName(v1.TaskKind.Name, task))
		return nil
	}
	if err == nil {
		err = x.liftDeadline(ctx)
	}
	code, started := 0, err == nil
	if started {
		code, err = tasks.Attach(x.p, ctx, x.p.Conn.Host, task, x.stdin, x.tty)
	}
	if x.remove || !started {
		if err := x.delete(ctx); err != nil {
			x.p.Note("warning: %s is not gone yet: %v", x.ref(), err)
		}
	}
	var exit *ctl.ExitError
	switch {
	case errors.As(err, &exit):
		return err
	case err != nil:
		return &ctl.ExitError{Err: fmt.Errorf("%s: %w", x.ref(), err), Code: codeNotStarted}
	case code != 0:
		return &ctl.ExitError{Code: code}
	}
	return nil
}

// awaitTask waits until the task of the job runs, and returns its name.
func (x *session) awaitTask(ctx context.Context) (string, error) {
	timed, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	var job *v1.Job
	var task *v1.Task
	candidates, said := map[meta.Key]*v1.Task{}, ""
	err := resource.WatchState(x.p, timed, x.p.Conn.Only(v1.JobKind.Name, v1.TaskKind.Name), func(key meta.Key, o meta.Object) {
		if t, ok := o.(*v1.Task); ok && t.Metadata.Owner.Kind == v1.JobKind.Name && t.Metadata.Owner.Name == x.job.Metadata.Name {
			candidates[key] = t
		} else if delete(candidates, key); key == x.job.Key() {
			job, _ = o.(*v1.Job)
		}
	}, func() error {
		if job == nil || !x.isMine(job) {
			return errors.New("it was deleted")
		}
		task = nil
		for _, t := range candidates {
			if t.Metadata.Owner.UID == job.Metadata.UID && t.Metadata.Deleted.IsZero() {
				task = t
			}
		}
		if task != nil && v1.TaskProblem(task) != "" && v1.TaskProblem(task) != said && !task.Status.Phase.Terminal() {
			if said = v1.TaskProblem(task); !x.quiet && !isAboutToRun(task) {
				x.p.Note("%s: %s", x.ref(), ctl.Sanitize(said))
			}
		}
		return x.verdict(job, task)
	})
	switch {
	case errors.Is(err, resource.ErrDone):
		return task.Metadata.Name, nil
	case ctl.TimedOut(ctx, timed, err):
		return "", fmt.Errorf("it has not started after %s%s", x.timeout, ctl.When(said != "", ": "+ctl.Sanitize(said)))
	}
	return "", err
}

// isAboutToRun is also true of a task whose Secrets are on their way, as they are at first for each job that has its own.
func isAboutToRun(t *v1.Task) bool {
	return t.Status.Phase == v1.TaskRunning || t.Status.Reason == v1.ReasonUndelivered
}

// verdict returns resource.ErrDone if the task runs, an error if it never will, and otherwise nil. t may be nil.
func (x *session) verdict(job *v1.Job, t *v1.Task) error {
	if t != nil && t.Status.Phase == v1.TaskRunning && t.Status.PID != 0 {
		return resource.ErrDone
	}
	if t != nil && x.detach && !t.Status.StartedAt.IsZero() { // it may have ended already
		return resource.ErrDone
	}
	if t == nil || !t.Status.Phase.Terminal() && !health.LacksHostPath(t) {
		if failed := job.Status.Conditions.Find(v1.ConditionFailed); failed.Status == meta.True {
			return errors.New(ctl.Sanitize(failed.Message))
		}
		return nil
	}
	why, code := ctl.Sanitize(cmp.Or(v1.TaskProblem(t), string(t.Status.Phase))), codeNotStarted
	if t.Status.Phase == v1.TaskRejected && t.Status.ExitCode != nil {
		code = *t.Status.ExitCode
	}
	return &ctl.ExitError{Err: fmt.Errorf("%s: %s", x.ref(), why), Code: code}
}

// liftDeadline removes the deadline, which is only there to end a job whose client was killed before it could attach.
func (x *session) liftDeadline(ctx context.Context) error {
	_, _, err := resource.ModifySilently(ctx, x.p.Conn, []meta.Key{x.job.Key()}, func(o meta.Object) (string, error) {
		if !x.isMine(o) {
			return "", errors.New("it was deleted")
		}
		o.(*v1.Job).Spec.ActiveDeadlineSeconds = 0
		return "", nil
	})
	return err
}

// delete deletes the job and waits until its task is gone, also after Ctrl-C.
func (x *session) delete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	key := x.job.Key()
	for {
		o, err := x.p.Conn.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) || err == nil && !x.isMine(o) {
			return nil
		} else if err != nil {
			return err
		}
		ops := []store.Op{store.DeleteOp(o)}
		for _, part := range x.parts {
			if _, err := x.p.Conn.Get(ctx, part); err == nil {
				ops = append(ops, resource.DeleteOp(part))
			}
		}
		switch _, err := x.p.Conn.Commit(ctx, ops...); {
		case err == nil:
			w := resource.DeletionWaiter{Keys: []meta.Key{key}, UIDs: map[meta.Key]int64{key: o.Meta().UID}, Remaining: map[meta.Key]bool{}}
			return w.Wait(ctx, x.p, x.p.Conn, cleanupTimeout)
		case !errors.Is(err, store.ErrConflict) && !errors.Is(err, store.ErrNotFound):
			return err
		}
	}
}
