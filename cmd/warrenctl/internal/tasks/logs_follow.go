package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// followMemory is the memory above which garbage is collected more often: each log may have 4 MiB on its way.
const followMemory = 100 << 20

// follow prints new lines, including those of new tasks, until all named tasks and services are deleted, and all jobs have finished.
func (l *logs) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !l.p.Embedded {
		debug.SetMemoryLimit(followMemory)
	}
	l.out.prefix = l.isPrefixed()
	f := &followers{logs: l, ctx: ctx, fail: cancel, reading: map[string]context.CancelFunc{}}
	err := resource.WatchChanges(l.p, ctx, l.view(), func(all []meta.Object) error {
		there := map[meta.Key]bool{}
		for _, o := range all {
			there[o.Key()] = !hasFinished(o)
			f.take(o)
		}
		for kind, names := range l.named() { // some were deleted or have finished before the first list
			maps.DeleteFunc(names, func(name string, _ bool) bool { return !there[meta.Key{Kind: kind, Name: name}] })
		}
		if len(all) == 0 && l.isOpenEnded() {
			l.p.Note("no tasks%s yet; waiting for them", l.selectionText())
		}
		return l.checkDone()
	}, func(c store.Change) error {
		if f.take(c.Object); c.Object == nil || hasFinished(c.Object) {
			l.forget(c.Key)
		}
		return l.checkDone()
	})
	if errors.Is(err, resource.ErrDone) {
		f.endJobs()
		f.running.Wait()
		return nil
	}
	cause := context.Cause(ctx)
	cancel(nil)
	f.running.Wait()
	if cause != nil {
		return cause
	}
	return err
}

// followers follow the logs of tasks.
type followers struct {
	*logs
	ctx     context.Context
	fail    func(error)
	running sync.WaitGroup
	// reading has the tasks that are or were followed. The function, for tasks of jobs only, says that the task has ended.
	reading map[string]context.CancelFunc
}

// take begins to follow a task that has started, and ends that when the task of a job has ended: its log stays.
func (f *followers) take(o meta.Object) {
	t, ok := o.(*v1.Task)
	if !ok || !f.wants(o) || t.Status.StartedAt.IsZero() {
		return
	}
	name := t.Metadata.Name
	if _, known := f.reading[name]; !known {
		live := f.ctx
		if f.reading[name] = nil; t.Spec.Job != "" {
			live, f.reading[name] = context.WithCancel(f.ctx)
		}
		if t.Spec.Job != "" && t.Spec.Slot > 1 && !f.out.prefix && f.jobs[t.Spec.Job] {
			f.p.Note("job/%s continues with task %s", t.Spec.Job, name)
		}
		f.running.Go(func() {
			if err := f.followTask(f.ctx, live, name, f.options); err != nil {
				f.fail(err)
			}
		})
	}
	if hasFinished(t) {
		f.reading[name]()
	}
}

// endJobs ends the following of all tasks of jobs, also of those that were given up with their node.
func (f *followers) endJobs() {
	for _, ended := range f.reading {
		if ended != nil {
			ended()
		}
	}
}

// named returns the names that are followed, by their kind.
func (l *logs) named() map[string]map[string]bool {
	return map[string]map[string]bool{
		v1.TaskKind.Name: l.tasks, v1.ServiceKind.Name: l.services, v1.JobKind.Name: l.jobs, v1.CronJobKind.Name: l.cronJobs,
	}
}

// forget records that a task or service was deleted, or that a job has finished. The rest of the logs is still read.
func (l *logs) forget(key meta.Key) { delete(l.named()[key.Kind], key.Name) }

// checkDone returns resource.ErrDone when no task can write any more.
func (l *logs) checkDone() error { return resource.DoneIf(!l.selectsTasks()) }

// followTask follows one task, also after lost connections, without repeating or skipping lines. As lines can have the same time,
// it reads those of the last time again and skips the ones already printed. When live ends, it reads the rest.
func (l *logs) followTask(ctx, live context.Context, task string, o host.LogOptions) error {
	printed := 0 // printed lines with the time of the last one
	why := ""    // reason for missing lines
	for {
		pass, began := printed, time.Now()
		read := live
		if o.Follow = live.Err() == nil; !o.Follow {
			read = ctx
		}
		err := l.s.Host.ReadLogs(read, v1.ContainerName(task, l.container), o, func(x host.LogLine) error {
			if x.Stream == host.Notice {
				l.out.writeLine(task, x)
				return nil
			}
			same := x.Time.Equal(o.Since)
			if same && pass > 0 {
				pass--
				return nil
			}
			if !same {
				printed = 0
			}
			l.out.writeLine(task, x)
			printed++
			o.Since, o.Tail = x.Time, -1
			return nil
		})
		switch {
		case ctx.Err() == nil && o.Follow && live.Err() != nil:
			continue
		case err == nil || errors.Is(err, host.ErrNotFound) || ctx.Err() != nil:
			return nil
		case !o.Follow:
			l.p.Note("the rest of the logs of %s is missing: %v", task, err)
			return nil
		case !errors.Is(err, store.ErrUnavailable):
			return fmt.Errorf("logs of %s: %w", task, err)
		}
		if time.Since(began) > SilenceTimeout {
			why = l.forgetReported(why)
		}
		if !client.IsUnreachable(err) { // otherwise the watch of the store has reported it
			why = l.noteUnavailable(err)
		}
		if ctl.Sleep(ctx, resource.RetryInterval) != nil {
			return nil
		}
	}
}

// noteUnavailable reports why lines are missing, once for all tasks with the same reason, such as those on one node.
func (l *logs) noteUnavailable(err error) string {
	why, _, _ := strings.Cut(err.Error(), "\n")
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.reported[why] {
		l.reported[why] = true
		l.p.Note("%s; waiting for it", why)
	}
	return why
}

// forgetReported clears a reason, so that it is reported again if it returns.
func (l *logs) forgetReported(why string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.reported, why)
	return ""
}
