package shortage

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// facts are all that a decision depends on.
type facts struct {
	thresholds
	resource v1.SharedResource
	path     string
	now      time.Time

	free, swap   int64 // swap is a part of free
	isRunningOut bool  // free is below the floor, or will be before a stop takes effect
	isHalfGone   bool  // the same, for half of the floor
	isNearlyGone bool  // the same, for a quarter of the floor
	isExhausted  bool  // so little is left that nobody can grow
	isUrgent     bool  // there is no time for a grace period
	isRoomKept   bool  // a task has been stopped for what is free

	hasKilled     bool // the kernel has; free is that of the moment before
	freeAfterKill int64

	users   []user // the first to give way first
	outside int64  // the growth that no running task accounts for
}

// user is a task with what it has done to a resource.
type user struct {
	Task
	used   int64
	growth int64 // its part of what was taken last
	gain   int64 // what it has taken since it last rested
	lately int64 // what it has taken within about an hour
	grewAt time.Time

	isHeavy   bool  // its growth is a large part of all
	isRising  bool  // it has just exceeded its peak
	isGrowing bool  // it has not been seen to stop
	isIdle    bool  // it runs without a volume or host path to write to, and has no growth
	cleansUp  bool  // see cleanup
	stalls    uint8 // a bit for each of the last seconds in which it waited for its own pages
}

func (u user) isReserved() bool { return u.Reserved > 0 && u.used <= u.Reserved }

// compareUsers is negative if a gives way before b. By their gain, an old leak goes before the burst that meets it.
func compareUsers(a, b user) int {
	claim := func(u user) v1.Claim {
		return v1.Claim{Task: u.Name, Reserved: u.Reserved, Used: u.used, Priority: u.Priority, Growth: u.gain}
	}
	return v1.CompareClaims(claim(a), claim(b))
}

// offenders returns the tasks that have taken the last of the resource, and go on. There is none if the machine is
// steady, or if a program outside Warren is the cause.
func (f facts) offenders() []user {
	return filter(f.users, func(u user) bool { return u.isHeavy && u.isGrowing })
}

// mainOffender returns the one that has taken most, unless something else has taken more than all of them.
func (f facts) mainOffender() (top user, ok bool) {
	var sum int64
	for _, u := range f.offenders() {
		sum += u.growth
		if u.growth > top.growth {
			top = u
		}
	}
	return top, sum > 0 && sum >= f.outside
}

func (f facts) neighboursOf(of user) []user {
	return filter(f.users, func(u user) bool { return u.Service != of.Service })
}

func filter(users []user, keep func(user) bool) []user {
	return slices.DeleteFunc(slices.Clone(users), func(u user) bool { return !keep(u) })
}

const maxVictims = 3

// services names the most important services of some tasks.
func services(users []user) (names []string) {
	byImportance := func(a, b user) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(b.used, a.used), cmp.Compare(a.Name, b.Name))
	}
	for _, u := range slices.SortedFunc(slices.Values(users), byImportance) {
		if len(names) < maxVictims && !slices.Contains(names, u.Service) {
			names = append(names, u.Service)
		}
	}
	return names
}

// levelFacts returns the facts that need no measurement of tasks. took is how long one takes.
func (t *Tracker) levelFacts(took time.Duration) facts {
	f := facts{thresholds: t.thresholds, resource: t.Resource, path: t.Path, now: t.at, free: t.level.Free, swap: t.level.Swap}
	overrun := min(int64(t.rate*(2*took+t.stopTime).Seconds()), t.maxOverrun)
	f.isRunningOut = f.free-overrun < t.floor
	f.isHalfGone = f.free-overrun < t.floor/2
	f.isNearlyGone = f.free-overrun < t.floor/4
	f.isUrgent = t.isThrashing() || t.rate > float64(f.free-overrun)/2
	f.isExhausted = t.isFull() || t.isThrashing() && t.IsShort()
	return f
}

// gather records a measurement, and returns the facts.
func (t *Tracker) gather(usage Usage) facts {
	f := t.levelFacts(usage.Took)
	f.rewindKill(usage.Tasks, t.history.newest().at)
	t.history.add(t.at, f.free, usage.Tasks, t.thresholds)
	t.recordStalls(usage.Tasks)
	f.isRoomKept = t.lastStop != nil
	lacksMemory := t.Resource == v1.SharedMemory && (f.isNearlyGone || f.isExhausted)
	f.users, f.outside = t.history.users(usage.Tasks, t.thresholds, lacksMemory)

	anyRises := slices.ContainsFunc(f.users, func(u user) bool { return u.isHeavy && u.isRising })
	for i := range f.users {
		u := &f.users[i]
		rest := t.at.Sub(u.grewAt)
		switch {
		case anyRises: // stopping a slower task helps only if that frees something
			u.isGrowing = u.isRising || u.isGrowing && !isStorage(t.Resource)
		case f.isExhausted: // whoever grew last would go on if it could
			u.isGrowing = !u.grewAt.Before(u.StartedAt) && (rest < recent || isStorage(t.Resource))
		default: // thrashing slows a leak down
			u.isGrowing = t.isThrashing() && rest < 2*Interval
		}
		u.isIdle = !u.Stateful && u.growth <= 0
		u.cleansUp = t.cleanups[u.Service].isDone
		u.stalls = t.stalls[u.Name]
	}
	for _, task := range t.Starting {
		f.users = append(f.users, user{Task: task})
	}
	slices.SortFunc(f.users, compareUsers)
	return f
}

// recordStalls keeps five samples of each task, a second apart, while the machine thrashes.
func (t *Tracker) recordStalls(tasks []Task) {
	if !t.isThrashing() || t.at.Sub(t.stallsAt) < settleTime {
		return
	}
	stalls := map[string]uint8{}
	for _, task := range tasks {
		stalls[task.Name] = t.stalls[task.Name] << 1 & 0b11111
		if task.Stalled {
			stalls[task.Name] |= 1
		}
	}
	t.stalls, t.stallsAt = stalls, t.at
}
