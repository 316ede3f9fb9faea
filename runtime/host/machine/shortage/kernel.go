package shortage

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Score tells the kernel whom to kill if it has to act first. The kernel adds the size of a process to its score, in
// thousandths of the memory. Except from ScoreGrowing, the caller subtracts that size, so that only growth counts.
type Score int

// The values of Score.
const (
	ScoreGrowing   Score = 1000
	ScoreLow       Score = 900 // another task has a higher priority
	ScoreOrdinary  Score = 800
	ScoreProtected Score = 600 // it has data, or is within its reservation
)

func (f facts) scores() map[string]Score {
	scores := map[string]Score{}
	for _, u := range f.users {
		isOutranked := slices.ContainsFunc(f.users, func(x user) bool { return x.Priority > u.Priority })
		isTakingLast := u.isHeavy && f.free < 3*f.floor && f.now.Sub(u.grewAt) < 2*Interval
		switch {
		case u.isReserved():
			scores[u.Name] = ScoreProtected
		case isTakingLast, u.isRising && !u.Stateful:
			scores[u.Name] = ScoreGrowing
		case u.Stateful:
			scores[u.Name] = ScoreProtected
		case isOutranked:
			scores[u.Name] = ScoreLow
		default:
			scores[u.Name] = ScoreOrdinary
		}
	}
	return scores
}

// rewindKill goes back to the moment of a kill by the kernel. Nothing was free then, so the process had what is free now.
func (f *facts) rewindKill(tasks []Task, lastMeasured time.Time) {
	i := slices.IndexFunc(tasks, func(t Task) bool { return t.Killed && len(t.Accounts) > 0 })
	if i < 0 {
		return
	}
	a := &tasks[i].Accounts[0]
	a.Used += f.free
	if tasks[i].StartedAt.After(lastMeasured) {
		a.New = a.Used
	}
	f.freeAfterKill, f.free = f.free, 0
	f.hasKilled, f.isExhausted, f.isUrgent = true, true, true
}

// explainKill says whose fault it is that the kernel has killed a process of a task.
func (f facts) explainKill(u user) *Eviction {
	offender, isKnown := f.mainOffender()
	if !isKnown {
		offender = user{}
	}
	e := f.end(u, v1.ReasonPreempted, offender.Task, []string{u.Service})
	if isKnown && offender.Service == u.Service { // even for a replica or a sidecar, the service has failed
		e = f.end(u, v1.ReasonEvicted, offender.Task, services(f.neighboursOf(u)))
	}
	e.KillCause = "because the machine ran out of memory, "
	switch {
	case f.isReturning(u):
		return f.preemptAgain(u)
	case !isKnown:
		e.KillCause += "which no task had taken lately"
	case offender.Name == u.Name:
		e.KillCause += "of which it had taken " + count(f.resource, u.used)
	default:
		e.KillCause += fmt.Sprintf("of which task %s had taken %s", offender.Name, count(f.resource, offender.used))
	}
	e.Message = "killed " + e.KillCause
	return e
}
