package shortage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Verdict is what a node does after a look at a resource. Mostly it is empty.
type Verdict struct {
	// Evict is the task to act on, or nil.
	Evict *Eviction
	// Killed explains the kernel's kills, for each task with Task.Killed.
	Killed []Eviction
	// Scores are set after a measurement of memory, by task.
	Scores map[string]Score
}

// Eviction is why a task ends in a shortage, and when it may start again. It is stored with the container.
type Eviction struct {
	Task     string            `json:"-"`
	Resource v1.SharedResource `json:"resource"`
	Path     string            `json:"path,omitempty"`
	// Reason is v1.ReasonEvicted or v1.ReasonPreempted. Message begins with a participle: "stopped because ...".
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// OneProcess asks to kill only the largest process, as the kernel would later. If none has Least, that process is
	// ending already.
	OneProcess bool  `json:"-"`
	Least      int64 `json:"-"`
	// AtOnce is set if there is no time for a grace period.
	AtOnce bool `json:"-"`
	// Hold is the time from its end to its next start. If Waits is set, it also waits for the resource, and for Room
	// beyond what the node keeps for itself.
	Hold  time.Duration `json:"hold,omitempty"`
	Waits bool          `json:"waits,omitempty"`
	Room  int64         `json:"room,omitempty"`
}

// Score tells the kernel whom to kill if it has to act first. The kernel adds the size of a process to its score, in
// thousandths of the memory. Except from ScoreGrowing, the caller subtracts that size, so that only growth counts.
type Score int

// The values of Score.
const (
	ScoreGrowing   Score = 1000
	ScoreLow       Score = 900 // another task has a higher priority
	ScoreOrdinary  Score = 800
	ScoreProtected Score = 600 // a database, or a task within its reservation
)

// minCycle is the least time between two starts of a task that is stopped again and again.
const minCycle = 5 * time.Minute

// startTime is how long a program may take to reach its usual size.
const startTime = 2 * time.Minute

// judge records a measurement, and decides.
func (t *Tracker) judge(u Usage) (v Verdict) {
	free := t.level.Free
	killed := slices.IndexFunc(u.Tasks, func(x Task) bool { return x.Killed && len(x.Accounts) > 0 })
	if killed >= 0 { // Nothing was free a moment ago, so what is free now is what the process had.
		a := &u.Tasks[killed].Accounts[0]
		if a.Used += free; u.Tasks[killed].StartedAt.After(t.history.newest().at) {
			a.New = a.Used
		}
		free = 0
	}
	t.history.add(t.at, free, u.Tasks, t.thresholds)
	r := rank(&t.history, u.Tasks, t.thresholds)
	if t.isThrashing() || killed >= 0 { // nobody can grow any more
		if _, ok := r.offender(); !ok {
			r.accuse(t.hasGrown)
		}
	}
	t.report.note(r)
	if isStorage(t.Resource) {
		free -= t.overrun(u)
	}
	if killed >= 0 {
		v.Killed = t.explainKills(r)
	}
	if free < t.floor || t.isThrashing() {
		v.Evict = t.choose(r, killed >= 0)
	}
	if v.Evict != nil {
		v.Evict.AtOnce = killed >= 0 || t.isThrashing() || t.rate > float64(free)/2
	}
	t.pending = u.Partial || v.Evict != nil
	if t.Resource == v1.SharedMemory {
		v.Scores = t.scores(r)
		t.pending = t.pending || slices.ContainsFunc(r.all, func(c candidate) bool {
			return c.isRising || v.Scores[c.Task] == ScoreGrowing
		})
	}
	return v
}

// overrun returns what a writer takes until the next measurement has ended. Space is quick to count, and a burst may end
// before it is gone, so its overrun is limited. Files take as long to count as to create.
func (t *Tracker) overrun(u Usage) int64 {
	n := int64(t.rate * (2*u.Took + stopTime).Seconds())
	if t.Resource == v1.SharedDisk {
		return min(n, 2*t.floor)
	}
	return n
}

// hasGrown reports whether a task is to blame although it does not grow at this moment. Above the floor, programs may
// wait for the disk for other reasons, so it must have grown until just now.
func (t *Tracker) hasGrown(c candidate) bool {
	within := time.Minute
	if t.history.newest().free < t.floor {
		within = recent
	}
	return c.isHeavy && t.at.Sub(c.grewAt) < within
}

// leakTime is how long a task has to keep growing to be told from a burst.
const leakTime = 30 * time.Second

// isLeaking reports whether a task that may be stopped has grown for long, and still does.
func (t *Tracker) isLeaking(r ranking, c candidate) bool {
	duration := c.grewAt.Sub(c.growsSince)
	return c.isHeavy && duration > leakTime && t.at.Sub(c.grewAt) < duration/share && !r.isSpared(c)
}

// choose returns the first task in the rank whose end helps, or nil. Without a growing task the machine is steady, or
// no task is to blame.
func (t *Tracker) choose(r ranking, kernelHasActed bool) *Eviction {
	if isStorage(t.Resource) {
		if c, ok := r.first(func(c candidate) bool { return c.Growing && r.mayNotFill(c) }); ok {
			return t.evict(r, c)
		}
		return nil
	}
	grower, ok := r.first(func(c candidate) bool { return c.Growing })
	if !ok {
		return nil
	}
	// A burst, like the start of a release, would have fitted without an older and larger leak.
	isStarting := t.at.Sub(grower.task.StartedAt) < startTime
	leaksMore := func(c candidate) bool {
		isWorthNoMore := compareWorth(c, grower) <= 0 && (c.Others >= grower.Others || isStarting)
		return t.isLeaking(r, c) && c.Used > grower.Used && isWorthNoMore
	}
	if c, ok := r.first(leaksMore); ok {
		return t.evict(r, c)
	}
	for _, c := range r.all {
		if c.Growing && !r.isSpared(c) {
			return t.evict(r, c)
		}
		if g, ok := r.displacer(c); ok {
			return t.preempt(r, c, g)
		}
	}
	// Only spared tasks grow now. A slow leak may have taken the room that they used to have.
	leaks := func(c candidate) bool {
		return t.hasGrown(c) && c.grewAt.Sub(c.task.StartedAt) > startTime && !r.isSpared(c)
	}
	if c, ok := r.first(leaks); ok {
		return t.evict(r, c)
	}
	harmsDatabase := !grower.IsReserved() && r.threatensDatabase(grower)
	isHopeless := t.isThrashing() && t.IsShort()
	if kernelHasActed { // that is enough, unless it has hit a neighbour or freed too little
		harmsDatabase, isHopeless = false, (t.IsShort() || !grower.task.Killed) && !grower.IsReserved()
	}
	if !harmsDatabase && !isHopeless {
		return nil
	}
	return t.evict(r, grower)
}

// evict ends a task for what it has taken.
func (t *Tracker) evict(r ranking, c candidate) *Eviction {
	e := t.blame(r, c)
	hasLargeProcess := c.task.Largest == 0 || c.task.Largest >= t.floor/2
	if e.OneProcess = t.Resource == v1.SharedMemory && r.isSpared(c) && hasLargeProcess; e.OneProcess {
		e.Least = t.floor / 2
	}
	verb := "stopped"
	if e.OneProcess {
		verb = "killed"
	}
	victims := r.victims(c.task.Service)
	cause := fmt.Sprintf("it took %s%s and left only %s for %s",
		amount(t.Resource, c.Used), t.where(), count(t.Resource, t.history.newest().free), list(append(victims, "the node")))
	e.Message = verb + " because " + cause
	subject := "task " + c.Task
	if e.OneProcess {
		subject = "the largest process of " + subject
	}
	last := t.report.incident
	isStopping := strings.HasPrefix(last.Message, subject+" was "+verb) && t.at.Sub(t.report.incidentAt) < Interval
	if !isStopping { // the task keeps the first message, too
		t.report.raise(t.at, c.task, victims, subject+" was "+e.Message)
	}
	return &e
}

// blame returns the eviction of an offender, without a message.
func (t *Tracker) blame(r ranking, c candidate) Eviction {
	e := Eviction{Task: c.Task, Resource: t.Resource, Path: t.Path, Reason: v1.ReasonEvicted}
	restartsAsUsual := !isStorage(t.Resource) && (c.task.Stateful || r.isSpared(c))
	if !restartsAsUsual && !t.getsSecondChance(r, c) {
		e.Hold, e.Waits = max(minCycle-t.at.Sub(c.task.StartedAt), 0), true
	}
	return e
}

// getsSecondChance reports whether a database that has flooded a disk starts again as usual. Beside an equal it may be
// the one that matters, and the stop has ended its import. A recorder goes on, and is then held back.
func (t *Tracker) getsSecondChance(r ranking, c candidate) bool {
	exceedsSize := c.Reserved > 0 && !c.IsReserved()
	wasStopped := t.report.incident.Task == c.Task && t.at.Sub(t.report.incidentAt) < recent
	return c.Database && !r.threatensDatabase(c) && !exceedsSize && !wasStopped
}

// preempt ends a steady task for a growing one.
func (t *Tracker) preempt(r ranking, c, grower candidate) *Eviction {
	right := "a higher priority"
	if grower.Priority == c.Priority {
		right = "a reservation"
	}
	e := &Eviction{Task: c.Task, Resource: t.Resource, Reason: v1.ReasonPreempted, Waits: true, Room: c.Used}
	e.Message = fmt.Sprintf("stopped to free %s for task %s, which has %s", amount(t.Resource, c.Used), grower.Task, right)
	t.report.raise(t.at, grower.task, []string{c.task.Service}, "task "+c.Task+" was "+e.Message)
	return e
}

// explainKills says whose fault it is that the kernel has killed processes.
func (t *Tracker) explainKills(r ranking) (all []Eviction) {
	offender, known := r.offender()
	for _, c := range r.all {
		if !c.task.Killed {
			continue
		}
		e := Eviction{Task: c.Task, Resource: t.Resource, Reason: v1.ReasonPreempted}
		e.Message = "killed because the machine ran out of memory, which no task had taken lately"
		culprit, victims := Task{}, []string{c.task.Service}
		switch {
		case known && offender.Task == c.Task:
			e, culprit, victims = t.blame(r, c), c.task, r.victims(c.task.Service)
			e.Message = "killed because the machine ran out of memory, of which it had taken " + count(t.Resource, c.Used)
		case known:
			culprit = offender.task
			e.Message = fmt.Sprintf("killed because the machine ran out of memory, of which task %s had taken %s",
				offender.Task, count(t.Resource, offender.Used))
			if culprit.Service == c.task.Service { // a replica or a sidecar: the service has failed all the same
				e.Reason, victims = v1.ReasonEvicted, r.victims(culprit.Service)
			}
		}
		t.report.raise(t.at, culprit, victims, "a process of task "+c.Task+" was "+e.Message)
		all = append(all, e)
	}
	return all
}

// scores passes the rank on to the kernel.
func (t *Tracker) scores(r ranking) map[string]Score {
	_, otherRises := r.first(func(c candidate) bool { return c.isRising && !r.isSpared(c) })
	scores := map[string]Score{}
	for _, c := range r.all {
		_, isOutranked := r.first(func(x candidate) bool { return x.Priority > c.Priority })
		// Or the kernel would kill all of its neighbours before it.
		hasJustGrown := c.isHeavy && t.at.Sub(c.grewAt) < leakTime
		isAboutToExhaust := hasJustGrown && t.MayThrash() && !otherRises && !c.IsReserved()
		switch {
		case c.isRising && !r.isSpared(c), isAboutToExhaust:
			scores[c.Task] = ScoreGrowing
		case c.IsReserved():
			scores[c.Task] = ScoreProtected
		case isOutranked && !c.Database:
			scores[c.Task] = ScoreLow
		case !isOutranked && c.Database:
			scores[c.Task] = ScoreProtected
		default:
			scores[c.Task] = ScoreOrdinary
		}
	}
	return scores
}
