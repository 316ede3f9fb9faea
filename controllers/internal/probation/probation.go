// Package probation decides whether the tasks of a change keep failing. The reconciler uses it to judge the revision of a service,
// and controllers/sets to judge the revision of a set.
package probation

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

const (
	// MaxFailures is how often in a row a new task may fail. Many programs fail a few times while they wait for another one.
	MaxFailures = 5
	// MaxCrashes is how often a task may crash although it runs for its restart.window in between.
	MaxCrashes = 3
)

// Crashes counts the crashes of tasks that have been ready; failures in a row are one. It is kept in memory and by the leader's clock,
// since the status of a task forgets a crash after restart.window. A new leader starts over, and so does the probation. The nil value counts nothing.
type Crashes struct {
	tasks map[string]record // by name
	swept time.Time
}

type record struct {
	uid         int64
	failing     bool
	count       int
	last, asked time.Time
}

// retention is how long a task is remembered after the last question.
const retention = v1.MaxHealthyTime + time.Hour

// Of returns how often a task has crashed with less than calm between two crashes, and how long it takes until they are forgotten.
func (c *Crashes) Of(t *v1.Task, now time.Time, calm time.Duration) (count int, left time.Duration) {
	if c == nil {
		return 0, 0
	}
	r, known := c.tasks[t.Metadata.Name]
	if !known || r.uid != t.Metadata.UID {
		if !t.Status.Ready {
			return 0, 0
		}
		c.sweep(now)
		r = record{uid: t.Metadata.UID, failing: t.Status.Failures > 0}
	}
	if now.Before(r.last) || now.Sub(r.last) >= calm {
		r.count = 0
	}
	if !r.failing && t.Status.Failures > 0 && !notItsFault(t) && calm > 0 {
		r.count, r.last = r.count+1, now
	}
	r.failing, r.asked = t.Status.Failures > 0, now
	c.tasks[t.Metadata.Name] = r
	if r.count == 0 {
		return 0, 0
	}
	return r.count, calm - now.Sub(r.last)
}

func (c *Crashes) sweep(now time.Time) {
	if c.tasks == nil {
		c.tasks = map[string]record{}
	}
	if now.Sub(c.swept).Abs() > retention {
		maps.DeleteFunc(c.tasks, func(_ string, r record) bool { return now.Sub(r.asked).Abs() > retention })
		c.swept = now
	}
}

// notItsFault reports whether the last process of a task has ended with its machine, or with its node's connection.
func notItsFault(t *v1.Task) bool {
	return t.Status.ExitReason == "Lost" || t.Status.ExitReason == "Unconfirmed"
}

// Fails reports whether a task fails again and again, or was given up for a failure of its own.
func Fails(t *v1.Task, crashes int) bool {
	return crashes >= MaxCrashes || t.Status.Failures >= MaxFailures || t.Status.Phase == v1.TaskFailed && !notItsFault(t)
}

// CannotStart reports whether the node of a task has failed to start its process. If the revision has run before, that is for something
// that the node lacks now, like the data of a volume, and a rollback would not help.
func CannotStart(t *v1.Task) bool { return t.Status.Failures > 0 && t.Status.StartedAt.IsZero() }

// Doubtful reports whether a task has failed so often that its revision is not one to return to.
func Doubtful(t *v1.Task, crashes int) bool {
	return crashes >= MaxCrashes-1 || crashes > 0 && t.Status.Failures >= MaxCrashes
}

// CannotRun reports whether a node has refused a task. If only its platform is wrong, the task is replaced on another node.
func CannotRun(t *v1.Task) bool {
	elsewhere := t.Status.Reason == v1.ReasonPlatformMismatch && len(t.Spec.Platforms) == 0
	return t.Status.Phase == v1.TaskRejected && !elsewhere
}

// Describe returns why a task fails, without parts that change each time.
func Describe(t *v1.Task, crashes int) string {
	why, _, _ := strings.Cut(v1.TaskProblem(t), "; started again at ")
	switch {
	case crashes > 1 && t.Status.ExitCode != nil:
		return fmt.Sprintf("keeps crashing; last: %s with code %d", strings.ToLower(cmp.Or(t.Status.ExitReason, "exited")), *t.Status.ExitCode)
	case t.Status.Ready:
		return "has been restarted after a failure"
	case t.Status.Failures > 1:
		return "keeps failing: " + why
	}
	return "is not ready: " + why
}
