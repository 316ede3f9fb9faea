package shortage

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Eviction is why a task ends in a shortage, and when it is tried again. It is stored with the container.
type Eviction struct {
	Task     string            `json:"-"`
	Resource v1.SharedResource `json:"resource"`
	Path     string            `json:"path,omitempty"`
	// Reason is v1.ReasonEvicted or v1.ReasonPreempted. Message begins with a participle: "stopped because ...".
	Reason  string   `json:"reason"`
	Message string   `json:"message"`
	Victims []string `json:"victims,omitempty"`
	// KillCause is set if the kernel has acted: "because ...".
	KillCause string `json:"-"`
	// OneProcess asks to kill only the largest process, as the kernel would later.
	OneProcess bool `json:"-"`
	// AtOnce is set if there is no time for a grace period.
	AtOnce bool `json:"-"`
	// Hold is the time from its end to its next try. It ends early once Room is free; see Tracker.HasRoom.
	Hold time.Duration `json:"hold,omitempty"`
	Room int64         `json:"room,omitempty"`
	// Tries counts those that have failed.
	Tries int `json:"tries,omitempty"`
	// Held is the sum of the holds before this one.
	Held time.Duration `json:"held,omitempty"`

	culprit, culpritService string
}

const (
	firstHold, maxBackoff = 2 * time.Second, 5 * time.Minute
	day                   = 24 * time.Hour
	// tryTime is how long a task is watched closely after its start.
	tryTime = time.Minute
)

// end returns the end of a task with its hold, but without a message.
func (f facts) end(u user, reason string, culprit Task, victims []string) *Eviction {
	e := &Eviction{Task: u.Name, Resource: f.resource, Path: f.path, Reason: reason, Victims: victims, AtOnce: f.isUrgent,
		culprit: culprit.Name, culpritService: culprit.Service}
	if u.Last != nil {
		e.Tries, e.Held = u.Last.Tries+1, u.Last.Held+u.Last.Hold
	}
	backoff := min(firstHold<<min(e.Tries, 10), maxBackoff)
	switch {
	case isStorage(f.resource):
		e.Hold, e.Room = max(backoff, f.priceOfTry(u)), max(f.free, f.floor)
	case reason == v1.ReasonPreempted:
		e.Hold, e.Room = backoff, u.used
	default: // its end has freed what it took, so it restarts as after a crash
	}
	return e
}

// spare returns the storage that tries may use up. The lower half of the floor is for the victims.
func (f facts) spare() int64 { return f.free - f.floor/2 }

// allowance returns what a try may take. The first get enough to recover, the later ones only enough to start.
func (f facts) allowance(failed int) int64 {
	const filesOfStart = 64
	return min(max(f.spare()/4>>failed, f.floor/256, filesOfStart), f.free)
}

// priceOfTry returns the hold after a failed try, whose files stay. Once there is nothing to spare for more like it,
// that is the part of a horizon that it has taken of what was left.
func (f facts) priceOfTry(u user) time.Duration {
	if u.Last == nil {
		return 0
	}
	took := min(u.gain, min(u.Last.Room, f.floor)-f.free) // what is above the floor is free for all
	if took <= 0 || 2*took <= f.spare() {
		return 0
	}
	part := float64(took) / float64(f.free+took)
	ran := f.now.Sub(u.StartedAt)
	// Tries would outlast any fixed horizon. With this one, they halve the room while the holds grow a thousandfold.
	horizon := max(day, 10*(u.Last.Held+u.Last.Hold))
	price := time.Duration(part*float64(horizon)) - ran
	// The cause may soon be gone, so hours of waiting need hours of shortage. Mere doubling would cost too many tries.
	return min(price, 4*max(u.Last.Hold+ran, maxBackoff))
}

// HasRoom reports whether the shortage is over for a task that was stopped in it.
func (t *Tracker) HasRoom(e Eviction) bool {
	hasNoVictim := isStorage(t.Resource) && t.presence.areGone(t.at, e.Victims)
	return hasNoVictim || t.level.Free >= t.floor+max(e.Room, t.floor)
}

// IsOnTry reports whether the task has just started after a hold.
func (t Task) IsOnTry(now time.Time) bool { return t.Last != nil && now.Sub(t.StartedAt) < tryTime }

// wasStoppedFor reports whether the task's last stop was for the sake of a task, which still has a claim to the room.
func (t Task) wasStoppedFor(victim Task) bool {
	return t.Last != nil && victim.Priority >= t.Priority && slices.Contains(t.Last.Victims, victim.Service)
}

// isReturning reports whether a preempted task only takes back what it had, which is no offence.
func (f facts) isReturning(u user) bool {
	return u.IsOnTry(f.now) && u.Last.Reason == v1.ReasonPreempted && u.used <= u.Last.Room+f.floor
}

func (f facts) preemptAgain(u user) *Eviction {
	e := f.end(u, v1.ReasonPreempted, Task{Name: u.Last.culprit, Service: u.Last.culpritService}, u.Last.Victims)
	e.Room = u.Last.Room
	e.Message = "stopped again, since there is still no room for its " + amount(f.resource, e.Room)
	return e
}

// try identifies the run of a task after a hold.
type try struct {
	task      string
	startedAt time.Time
}

// tryStart is what was free when a try began, and what the other tasks had written. Both move on as those write.
type tryStart struct{ free, forRoot, others int64 }

func (t *Tracker) writtenByOthers(task Task) int64 {
	if t.WrittenByOthers == nil || t.Resource != v1.SharedDisk {
		return 0
	}
	return t.WrittenByOthers(task.Name)
}

// charge returns what a try has taken. A large fall that nobody has written is its own, since fallocate writes nothing.
func (t *Tracker) charge(task Task, start *tryStart) int64 {
	fall, large := start.free-t.level.Free, min(t.step(), t.level.Free)
	if unexplained := fall - task.Written; fall >= large && unexplained > 0 {
		others := t.writtenByOthers(task)
		theirs := clamp(others-start.others, 0, unexplained) // such as a new segment of a database's log
		start.free, start.others = start.free-theirs, others
		fall -= theirs
		t.othersGrow = t.othersGrow || theirs >= t.step()/2
	}
	if fall < large {
		return min(fall, task.Written)
	}
	return fall
}

// chargeForRoot returns what a try has written to the room that is kept for root, which the level does not show.
// The node writes there too, so a small fall proves nothing.
func (t *Tracker) chargeForRoot(task Task, start tryStart) int64 {
	if took := min(start.forRoot-t.level.ForRoot, task.Written); took >= t.step() {
		return took
	}
	return 0
}

// takenUnwatched returns what a try has taken before the first look, as while warren was dead. Its writes may have been
// in place, so they count only if they are many and the disk is full.
func (t *Tracker) takenUnwatched(task Task) int64 {
	wasUnwatched := t.Resource == v1.SharedDisk && task.StartedAt.Before(t.firstLook)
	if wasUnwatched && t.isFull() && task.Written >= t.step() {
		return min(task.Written, task.Last.Room)
	}
	return 0
}

// checkTries stops a try that goes on filling a disk. Counting files would take too long, so it is charged with the
// fall of the level since it began. before is the level at the last look.
func (t *Tracker) checkTries(tasks []Task, before Level) (e *Eviction) {
	f, known := t.levelFacts(0), t.tries
	t.tries = map[try]tryStart{}
	t.othersGrow = t.othersGrow && len(known) > 0
	for _, task := range tasks {
		if !task.IsOnTry(t.at) || task.Exempt || !slices.ContainsFunc(tasks, task.wasStoppedFor) {
			continue
		}
		id := try{task.Name, task.StartedAt}
		start, ok := known[id]
		if !ok {
			free := max(before.Free, f.free+t.takenUnwatched(task))
			start = tryStart{free: free, forRoot: max(before.ForRoot, t.level.ForRoot), others: t.writtenByOthers(task)}
		}
		took := max(t.charge(task, &start), 0) + t.chargeForRoot(task, start)
		t.tries[id] = start
		if took > f.allowance(task.Last.Tries) && f.isRunningOut {
			e = f.end(user{Task: task, gain: took}, v1.ReasonEvicted, task, task.Last.Victims)
			e.AtOnce = true
			e.Message = fmt.Sprintf("stopped because the disk went on filling when it ran again, which left only %s%s for %s",
				amount(f.resource, f.free), at(f.path), list(e.Victims))
		}
	}
	return e
}
