package shortage

import (
	"fmt"
	"math/bits"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// Plan is what a node does after a look at a resource. Mostly it is empty.
type Plan struct {
	// Evict is the task to act on, or nil.
	Evict *Eviction
	// Killed explains the kernel's kills, for each task with Task.Killed.
	Killed []Eviction
	// Scores are set after a measurement of memory, by task.
	Scores map[string]Score
}

// decide asks who causes the shortage, who is about to suffer from it, and what is the least that helps.
func decide(f facts) *Eviction {
	for _, offender := range f.offenders() {
		victims := f.victimsOf(offender)
		isHarmful := len(victims) > 0 || f.harmsNode(offender)
		if steady, ok := f.givesWayTo(offender); ok && (isHarmful || f.isRunningOut) {
			return f.preempt(steady, offender)
		}
		if isHarmful && !offender.Exempt {
			return f.evict(offender, victims)
		}
	}
	return nil
}

// minStalls is in how many of the last seconds services must have waited for their own pages to count as suffering.
const minStalls = 3

// victimsOf returns the other services that are about to suffer from a task, and need not put up with that.
func (f facts) victimsOf(offender user) []string {
	peers := filter(f.neighboursOf(offender), func(u user) bool { return u.Priority >= offender.Priority })
	switch {
	case isStorage(f.resource):
		if f.takesLastRoom(offender) {
			return services(filter(peers, func(u user) bool { return f.hasClaim(u, offender) }))
		}
	case offender.isReserved():
	case f.isNearlyGone, f.isRunningOut && !f.mayUseCache(offender, peers):
		return services(peers)
	case stalledSeconds(peers) >= minStalls:
		return services(filter(peers, func(u user) bool { return u.stalls != 0 }))
	}
	return nil
}

// takesLastRoom reports whether a task takes the room on a file system that is kept for the others. After a stop, slow
// writers may use most of that room, or a till would be stopped for the sales that the room was kept for.
func (f facts) takesLastRoom(u user) bool {
	switch {
	case u.lately < f.free/2: // the rest lasts for hours, and the pace of a short burst predicts nothing
		return f.free < f.floor/4
	case f.isRoomKept && f.isSlow(u), u.cleansUp:
		return f.isNearlyGone
	}
	return f.isRunningOut
}

// isSlow reports whether a task writes at the pace of ordinary work.
func (f facts) isSlow(u user) bool { return u.Last == nil && u.lately < f.floor/2 }

// hasClaim reports whether the last room on a file system is kept for a task, against an offender.
func (f facts) hasClaim(u, offender user) bool {
	mayBeWorking := f.isSlow(offender) && (offender.Stateful || !f.isNearlyGone)
	if u.isIdle && mayBeWorking { // a till is not stopped for a web server that writes nothing
		return false
	}
	// A task that was stopped for this disk has no claim to the room that the stop has saved.
	return u.Last == nil || offender.wasStoppedFor(u.Task)
}

// mayUseCache reports whether a task may go on growing below the floor of memory, where it takes the page cache of the
// others. A program that just fits looks like a leak until it stops growing, so it gets that chance while nobody waits.
func (f facts) mayUseCache(u user, peers []user) bool {
	// Thrashing alone does not show that a task starves: it may come from one that reads through a mapped file.
	anyStarves := f.isExhausted && stalledSeconds(f.users) > 0
	switch {
	case f.resource != v1.SharedMemory, anyStarves:
		return false
	case u.Stateful: // it may lose work if it is stopped
		return true
	}
	anyWaits := slices.ContainsFunc(peers, func(peer user) bool { return peer.Stalled })
	return !f.isHalfGone && !anyWaits && !f.isExhausted // a JVM or a browser starves without counting as stalled
}

// harmsNode reports whether the machine as a whole is about to fail.
func (f facts) harmsNode(offender user) bool {
	switch {
	case isStorage(f.resource): // the node has a reserve
		return false
	case f.resource != v1.SharedMemory:
		return f.isNearlyGone
	case f.hasKilled: // that is enough, unless the kernel has hit a bystander or freed too little
		main, _ := f.mainOffender()
		hasHitOffender := offender.Killed || main.Killed
		return !offender.isReserved() && (!hasHitOffender || f.freeAfterKill < f.floor)
	}
	return f.isExhausted && (f.isNearlyGone || stalledSeconds(f.users) >= minStalls)
}

func stalledSeconds(users []user) int {
	var seconds uint8
	for _, u := range users {
		seconds |= u.stalls
	}
	return bits.OnesCount8(seconds)
}

// givesWayTo returns a task that has to make room for a growing one, because the operator has ranked them so.
func (f facts) givesWayTo(grower user) (user, bool) {
	for _, u := range f.neighboursOf(grower) {
		isOutranked := u.Priority < grower.Priority || u.Priority == grower.Priority && grower.isReserved()
		isProtected := u.Exempt || u.isReserved()
		mayServeGrower := u.Needed || u.Stateful
		wouldHelp := !isStorage(f.resource) && u.used-u.Reserved >= f.floor/2
		if isProtected || mayServeGrower {
			continue
		}
		if isOutranked && wouldHelp {
			return u, true
		}
	}
	return user{}, false
}

// evict ends a task, or one of its processes, for what it has taken.
func (f facts) evict(offender user, victims []string) *Eviction {
	if f.isReturning(offender) {
		return f.preemptAgain(offender)
	}
	e := f.end(offender, v1.ReasonEvicted, offender.Task, victims)
	verb := "stopped"
	if offender.LargestChild > offender.used/2 {
		e.OneProcess, verb = true, "killed"
	}
	e.Message = fmt.Sprintf("%s because it took %s%s and left only %s for %s", verb, amount(f.resource, offender.used),
		at(f.path), count(f.resource, f.free-f.swap), list(slices.Concat(victims, []string{"the node"})))
	return e
}

// preempt ends a steady task for a growing one.
func (f facts) preempt(steady, grower user) *Eviction {
	right := "a higher priority"
	if grower.Priority == steady.Priority {
		right = "a reservation"
	}
	e := f.end(steady, v1.ReasonPreempted, grower.Task, []string{steady.Service})
	e.Message = fmt.Sprintf("stopped to free %s for task %s, which has %s", amount(f.resource, steady.used), grower.Name, right)
	return e
}
