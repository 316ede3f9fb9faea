package shortage

import (
	"cmp"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// candidate is a task with its place in the rank.
type candidate struct {
	v1.Claim
	task Task
	// rise is by how much it has just exceeded its peak, lately by how much within about an hour.
	rise, lately       int64
	grewAt, growsSince time.Time
	isRising           bool // its rise is a large part of all
	isHeavy            bool // its growth is
}

// ranking is the tasks of a node after a measurement, the first to give way first.
type ranking struct {
	thresholds
	all []candidate
	// others is the growth that no running task accounts for.
	others int64
}

// share: what is less than this part of the largest growth is no cause of a shortage.
const share = 4

func rank(h *history, tasks []Task, t thresholds) ranking {
	r := ranking{thresholds: t, others: h.fall(t.depth)}
	var largestGrowth, largestRise int64
	for _, task := range tasks {
		c := candidate{task: task, Claim: v1.Claim{Task: task.Name, Priority: task.Priority, Others: task.Others,
			Needed: task.Needed, Database: task.Stateful && (task.Listens || task.Needed), Reserved: task.Reserved}}
		for _, a := range task.Accounts {
			p := h.peaks[a.ID]
			c.Used, c.Growth = c.Used+a.Used, c.Growth+h.growth(a.ID, t.depth)
			c.rise, c.lately = c.rise+p.rise, c.lately+p.lately
			if p.at.After(c.grewAt) {
				c.grewAt, c.growsSince = p.at, p.since
			}
		}
		r.others -= c.Growth
		largestGrowth, largestRise = max(largestGrowth, c.Growth), max(largestRise, c.rise)
		r.all = append(r.all, c)
	}
	least := t.floor / share
	if byTasks := h.fall(t.depth) - r.others; byTasks >= t.depth*3/4 { // several may have taken it together
		least = min(least, t.depth/share/share)
	}
	heavy := max(largestGrowth/share, r.others/share, least)
	for i := range r.all {
		c := &r.all[i]
		c.isRising = c.rise > 0 && c.rise >= largestRise/share
		c.isHeavy = c.Growth >= heavy
	}
	r.accuse(func(c candidate) bool { return c.isHeavy && c.isRising })
	return r
}

// accuse sorts the tasks anew, with these as the growing ones.
func (r ranking) accuse(isGrowing func(candidate) bool) {
	for i, c := range r.all {
		r.all[i].Growing = isGrowing(c)
	}
	slices.SortFunc(r.all, func(a, b candidate) int { return v1.CompareClaims(a.Claim, b.Claim) })
}

func (r ranking) first(is func(candidate) bool) (candidate, bool) {
	if i := slices.IndexFunc(r.all, is); i >= 0 {
		return r.all[i], true
	}
	return candidate{}, false
}

// offender returns the growing task that has taken most, unless something else has taken more than all of them.
func (r ranking) offender() (top candidate, ok bool) {
	var sum int64
	for _, c := range r.all {
		if !c.Growing {
			continue
		}
		if sum += c.Growth; !ok || c.Growth > top.Growth {
			top, ok = c, true
		}
	}
	return top, ok && sum >= r.others
}

// compareWorth compares what two tasks are worth to their site, whatever they use.
func compareWorth(a, b candidate) int {
	return v1.CompareClaims(
		v1.Claim{Priority: a.Priority, Database: a.Database, Needed: a.Needed},
		v1.Claim{Priority: b.Priority, Database: b.Database, Needed: b.Needed})
}

// hasEqual reports whether a task of another service is worth at least as much as c, and passes a test.
func (r ranking) hasEqual(c candidate, is func(candidate) bool) bool {
	return slices.ContainsFunc(r.all, func(x candidate) bool {
		return x.task.Service != c.task.Service && compareWorth(x, c) >= 0 && is(x)
	})
}

// threatensDatabase reports whether a database would suffer that is worth more than c. Among equals, c may be the one
// with the data, and the other a cache or a web server with a volume.
func (r ranking) threatensDatabase(c candidate) bool {
	return r.hasEqual(c, func(x candidate) bool { return x.Database && compareWorth(x, c) > 0 })
}

// isSpared reports whether stopping a task for its growth would cost more than it saves, or break a promise.
func (r ranking) isSpared(c candidate) bool {
	return c.Database || c.IsReserved() || !r.hasEqual(c, func(candidate) bool { return true })
}

// displacer returns a growing task for which c has to make room although it is steady.
func (r ranking) displacer(c candidate) (candidate, bool) {
	mayServeGrower := c.Database || c.Needed
	wouldHelp := c.Used-c.Reserved >= r.floor/2
	if c.Growing || c.IsReserved() || mayServeGrower || !wouldHelp {
		return candidate{}, false
	}
	return r.first(func(g candidate) bool {
		isEntitled := g.Priority > c.Priority || g.Priority == c.Priority && g.IsReserved()
		return g.Growing && isEntitled
	})
}

// mayNotFill reports whether a growing task is stopped before it fills a disk. That frees nothing and lasts, so it has
// to protect a database, or end a flood. A database that grows as databases do goes on until the disk is full.
func (r ranking) mayNotFill(c candidate) bool {
	isFlood := c.lately >= r.depth
	if c.Database {
		hasPeer := !c.Needed && r.hasEqual(c, func(x candidate) bool { return x.Database })
		return isFlood && (hasPeer || r.threatensDatabase(c))
	}
	isPreferred := c.Priority > 0 && !slices.ContainsFunc(r.all, func(x candidate) bool {
		return x.task.Service != c.task.Service && x.Priority >= c.Priority
	})
	return r.threatensDatabase(c) || isFlood && !isPreferred
}

const maxVictims = 3

// victims returns the other services on the node, the most important first.
func (r ranking) victims(offender string) (services []string) {
	all := slices.SortedFunc(slices.Values(r.all), func(a, b candidate) int {
		return cmp.Or(compareWorth(b, a), cmp.Compare(b.Used, a.Used), cmp.Compare(a.Task, b.Task))
	})
	for _, c := range all {
		if s := c.task.Service; s != offender && len(services) < maxVictims && !slices.Contains(services, s) {
			services = append(services, s)
		}
	}
	return services
}
