package batches

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

const (
	// DefaultTimeout is how long a site may be away for its reboot. Its tasks have 10 minutes to stop.
	DefaultTimeout = 15 * time.Minute
	// maxBatch bounds the harm of a kernel that fails only on some hardware.
	maxBatch = 32
	// roundTime is how long reboots vouch for others. Tomorrow's updates may break a boot with the same kernel.
	roundTime = 12 * time.Hour
	// unusedTime is when the relay takes back a turn from a site that neither begins nor returns it.
	unusedTime = 2 * beginTime
)

// Service is how well a site serves. Higher is better.
type Service int

// The values of Service.
const (
	NoService Service = iota
	UnknownService
	FullService
)

// Sighting is what the relay knows of a site now. It is zero unless a manager with a quorum has reported.
type Sighting struct {
	Request Request
	Service Service
}

// State is what a relay keeps on disk.
type State struct {
	// Turns are those of the present batch, by site.
	Turns map[string]Turn `json:"turns,omitempty"`
	// Rounds are only in memory, so that a restored copy begins with one site.
	Rounds []Round `json:"-"`
	Stop   Stop    `json:"stop,omitzero"`
	// Lifted covers all stops up to the last resume, which sites that were off then still report.
	Lifted StopID `json:"lifted,omitempty"`
}

// Turn lets one node of a site reboot.
type Turn struct {
	Number int64     `json:"number"`
	Node   string    `json:"node"`
	Target Target    `json:"target"`
	Given  time.Time `json:"given"`
	// Service is that of the site before its reboot.
	Service Service `json:"service"`
}

// Round counts the nodes that have come back with one target.
type Round struct {
	Target Target
	Began  time.Time
	Proven int
}

// Stop holds all reboots until an administrator resumes them. It is zero if there is none.
type Stop struct {
	Since time.Time `json:"since,omitzero"`
	// Sites have not come back, or do not serve.
	Sites []string `json:"sites,omitempty"`
	// ReportedBy is the site from which the relay has learned of a stop that it had lost.
	ReportedBy string `json:"reportedBy,omitempty"`
}

// IsInForce reports whether reboots are stopped.
func (s Stop) IsInForce() bool { return !s.Since.IsZero() }

func (s Stop) id() StopID {
	if !s.IsInForce() {
		return 0
	}
	return StopID(s.Since.UnixNano())
}

// Answer returns the answer to a request of a site.
func (s *State) Answer(site string, r Request) Answer {
	a := Answer{Number: r.Number, Verdict: Wait}
	turn, has := s.Turns[site]
	switch {
	case s.Stop.IsInForce():
		a.Verdict, a.Stop = Stopped, s.Stop.id()
	case r.Stop > s.Lifted: // the site must not forget a stop that the relay could not save
		a.Verdict, a.Stop = Stopped, r.Stop
	case has && turn.Number == r.Number:
		a.Verdict = Go
	}
	return a
}

// Resumed returns the state without its stop. The next batch is one site.
func (s *State) Resumed(now time.Time) *State {
	return &State{Turns: s.Turns, Lifted: max(StopID(now.UnixNano()), s.Stop.id())}
}

// lostStop returns the latest stop that a site reports and no resume has lifted. It is zero if there is none.
func (s *State) lostStop(sites map[string]Sighting) (stop Stop) {
	for name, site := range sites {
		if id := site.Request.Stop; id > max(s.Lifted, stop.id()) {
			stop = Stop{Since: time.Unix(0, int64(id)).UTC(), ReportedBy: name}
		}
	}
	return stop
}

// Scheduler has what a relay may forget. After a restart, each site has the whole Timeout to dial again.
type Scheduler struct {
	Timeout time.Duration

	// away has since when a site with a turn has not been seen waiting to begin.
	away map[string]time.Time
	// queue has the sites that ask. One that has not used its turn goes to the end, so that it holds up no other.
	queue []string
}

// Step returns the next state, which counts once it is on disk, and after how long to call again if no site changes.
// That is 0 if there is no need. The sites are all that the relay has.
func (c *Scheduler) Step(was *State, sites map[string]Sighting, now time.Time) (_ *State, again time.Duration) {
	s := &State{Rounds: slices.Clone(was.Rounds), Stop: was.Stop, Lifted: was.Lifted}
	if !s.Stop.IsInForce() {
		s.Stop = was.lostStop(sites)
	}
	turns, away := map[string]Turn{}, map[string]time.Time{}
	for _, name := range meta.SortedKeys(was.Turns) {
		turn := was.Turns[name]
		site, exists := sites[name]
		r := site.Request
		waits := r.Number == turn.Number && r.Phase == Asking
		var left time.Duration
		switch {
		case !exists, s.ends(turn, site), waits && was.Stop.IsInForce():
			continue
		case waits:
			left = unusedTime - now.Sub(turn.Given).Abs()
		default:
			away[name] = cmp.Or(c.away[name], now)
			left = c.Timeout - now.Sub(away[name])
			if left <= 0 {
				s.Stop = Stop{Since: cmp.Or(s.Stop.Since, now.UTC()), Sites: append(slices.Clone(s.Stop.Sites), name)}
			}
		}
		if left > 0 {
			turns[name], again = turn, min(left, cmp.Or(again, left))
		}
	}
	c.away = away
	c.enqueue(sites, was.Turns)
	if len(turns) == 0 && !s.Stop.IsInForce() {
		c.enqueue(sites, nil)
		turns = s.nextBatch(c.queue, sites, now)
		if len(turns) > 0 {
			c.away, again = nil, unusedTime
		}
	}
	if len(turns) > 0 {
		s.Turns = turns
	}
	return s, again
}

// ends reports whether a turn is over and has done no harm. If it proves its target, that is counted.
func (s *State) ends(turn Turn, site Sighting) bool {
	r := site.Request
	switch {
	case r.Number < turn.Number, r.Number == turn.Number && r.Phase != Ended:
		return false
	case r.Last.Number != turn.Number: // it was not used
		return true
	case r.Last.Outcome == GivenUp, site.Service < turn.Service:
		return false
	}
	if i := s.roundOf(turn.Target); i >= 0 && r.Last.Outcome == Booted {
		s.Rounds[i].Proven++
	}
	return true
}

func (s *State) roundOf(t Target) int {
	return slices.IndexFunc(s.Rounds, func(r Round) bool { return r.Target == t })
}

// enqueue makes the queue have the sites that ask and have no turn.
func (c *Scheduler) enqueue(sites map[string]Sighting, turns map[string]Turn) {
	asking := maps.Clone(sites)
	maps.DeleteFunc(asking, func(name string, site Sighting) bool {
		_, hasTurn := turns[name]
		return hasTurn || site.Request.Phase != Asking
	})
	c.queue = slices.DeleteFunc(c.queue, func(name string) bool {
		_, asks := asking[name]
		delete(asking, name)
		return !asks
	})
	c.queue = append(c.queue, meta.SortedKeys(asking)...)
}

// nextBatch gives turns for the target of the first site: one more than have come back with it, so 1, 2, 4 and so on.
func (s *State) nextBatch(queue []string, sites map[string]Sighting, now time.Time) map[string]Turn {
	if len(queue) == 0 {
		return nil
	}
	target := sites[queue[0]].Request.Target
	s.Rounds = slices.DeleteFunc(s.Rounds, func(r Round) bool { return now.Sub(r.Began).Abs() > roundTime })
	if s.roundOf(target) < 0 {
		s.Rounds = append(s.Rounds, Round{Target: target, Began: now.UTC()})
	}
	size := min(s.Rounds[s.roundOf(target)].Proven+1, maxBatch)
	turns := map[string]Turn{}
	for _, name := range queue {
		if r := sites[name].Request; r.Target == target && len(turns) < size {
			turns[name] = Turn{Number: r.Number, Node: r.Node, Target: target, Given: now.UTC(), Service: sites[name].Service}
		}
	}
	return turns
}

// Cause says why reboots are stopped.
func (s Stop) Cause() string {
	const named = 5
	switch {
	case len(s.Sites) > 0:
	case s.ReportedBy != "":
		return s.ReportedBy + " reports a stop that the relay had lost, as after a restore"
	default:
		return "the relay could not read its record of them"
	}
	sites := strings.Join(s.Sites[:min(len(s.Sites), named)], ", ")
	if more := len(s.Sites) - named; more > 0 {
		sites += fmt.Sprintf(" and %d more", more)
	}
	return sites + " did not come back from a reboot, or did not serve again"
}
