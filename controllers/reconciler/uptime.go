package reconciler

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// Uptimes remembers since when tasks have been in their state. It uses the leader's clock, since the times in a
// task's status are by the clock of its node, which may be wrong by years. It is kept in memory. A new leader
// starts over, so that a task may count as healthy too late, but never too early.
type Uptimes struct {
	tasks   map[string]uptime // by name
	marks   map[string]mark   // see unchangedFor; the first word of a key is the name of a service
	history rollback.History
	swept   time.Time // when old entries were last removed

	taskSweeps, markSweeps control.SweepPace
}

// uptime is the state of a process, or of the wait for one.
type uptime struct {
	uid           int64
	restarts, pid int
	ready         bool
	since, last   time.Time // last is when it was asked about
}

// mark is a state that may last.
type mark struct {
	is          string
	best, again int  // again is how often it started over, see stuckFor
	suspended   bool // the time since last does not count
	since, last time.Time
}

// retention is how long entries are kept after the last question.
const retention = v1.MaxHealthyTime + time.Hour

// NewUptimes returns an empty memory.
func NewUptimes() *Uptimes { return &Uptimes{tasks: map[string]uptime{}, marks: map[string]mark{}} }

// judge returns the judge of one reconcile.
func (u *Uptimes) judge(tx *control.Tx) *rollback.Judge {
	if u == nil {
		return &rollback.Judge{Tx: tx}
	}
	return &rollback.Judge{Tx: tx, History: &u.history}
}

// of returns how long a task has been in its current state. Without a memory it is forever.
func (u *Uptimes) of(t *v1.Task, now time.Time) time.Duration {
	if u == nil {
		return math.MaxInt64
	}
	is := uptime{t.Metadata.UID, t.Status.Restarts, t.Status.PID, t.Status.Ready, now, now}
	if was, ok := u.tasks[t.Metadata.Name]; ok && was.of(t) && !now.Before(was.since) {
		is.since = was.since
	} else {
		u.sweep(now)
	}
	u.tasks[t.Metadata.Name] = is
	return now.Sub(is.since)
}

// sweep removes old entries, but not each time: an update of all services asks about all tasks.
func (u *Uptimes) sweep(now time.Time) {
	if now.Sub(u.swept).Abs() > retention {
		maps.DeleteFunc(u.tasks, func(_ string, x uptime) bool { return now.Sub(x.last).Abs() > retention })
		maps.DeleteFunc(u.marks, func(_ string, x mark) bool { return now.Sub(x.last).Abs() > retention })
		u.swept = now
	}
}

// forgetDeleted removes the entries of deleted tasks and services, which would otherwise pile up for a day or two.
func (u *Uptimes) forgetDeleted(tx *control.Tx) {
	if u == nil {
		return
	}
	control.Sweep(tx, &u.taskSweeps, u.tasks, v1.TaskKind, control.SweepByName)
	control.Sweep(tx, &u.markSweeps, u.marks, v1.ServiceKind, func(key string) string {
		service, _, _ := strings.Cut(key, " ")
		return service
	})
}

func (x uptime) of(t *v1.Task) bool {
	s := &t.Status
	return x.uid == t.Metadata.UID && x.restarts == s.Restarts && x.pid == s.PID && x.ready == s.Ready
}

// observe notices that the state of a task has changed, even if nobody asks.
func (u *Uptimes) observe(t *v1.Task) {
	if u == nil {
		return
	}
	if was, ok := u.tasks[t.Metadata.Name]; ok && !was.of(t) {
		delete(u.tasks, t.Metadata.Name)
	}
}

// unchangedFor returns how long a state has lasted without more progress than ever before. Without a memory it is
// 0, so that everything waits.
func (u *Uptimes) unchangedFor(what, is string, far int, now time.Time) time.Duration {
	if u == nil {
		return 0
	}
	m, ok := u.marks[what]
	if !ok || m.is != is || far > m.best || now.Before(m.since) {
		u.sweep(now)
		if m.is != is {
			m.again = 0
		}
		m = mark{is: is, best: far, again: m.again, since: now}
	}
	m.last = now
	u.marks[what] = m
	return now.Sub(m.since)
}

// stuckFor returns how long a task that is not ready has made no progress. When its node was off or is lost, its
// init containers run again and get new time; but not without limit, or a version that crashes its node would never
// fail.
func (u *Uptimes) stuckFor(t *v1.Task, is string, suspended bool, now time.Time) time.Duration {
	if u == nil {
		return 0
	}
	name, far := slotMark(t), startProgress(t)
	if m, ok := u.marks[name]; ok {
		if m.suspended {
			m.since = m.since.Add(now.Sub(m.last))
		}
		if far < m.best && m.again < rollback.MaxFailures {
			m.best, m.since, m.again = far, now, m.again+1
		}
		u.marks[name] = m
	}
	stuck := u.unchangedFor(name, is, far, now)
	m := u.marks[name]
	m.suspended = suspended
	u.marks[name] = m
	return stuck
}

// suspendsDeadline reports whether a task waits for something that may take as long as it needs. The deadline does
// not start over afterwards, or an update whose pulls keep failing would never reach it.
func suspendsDeadline(t *v1.Task) bool {
	return t.Status.Reason == v1.ReasonDependency || v1.FetchesImage(t)
}

// reset forgets how long a task has waited. If it becomes unready again, it starts over.
func (u *Uptimes) reset(t *v1.Task) {
	if u != nil {
		delete(u.marks, slotMark(t))
	}
}

// slotMark returns the key of a task's mark. Successors in its slot share it: a task whose image cannot be pulled
// is replaced again and again.
func slotMark(t *v1.Task) string { return fmt.Sprint(t.Spec.Service, " waits in ", slotOf(t)) }

// startProgress returns how far a task that is not ready has come.
func startProgress(t *v1.Task) int {
	if t.Status.ImageDigest == "" || v1.FetchesImage(t) || t.Status.Reason == v1.ReasonImagePull {
		return t.Status.Initialized
	}
	return t.Status.Initialized + 1
}
