package batches

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	tick       = 20 * time.Second
	day        = 24 * time.Hour
	windowTime = 2 * time.Hour
	good, bad  = "6.1.0-30", "6.1.0-31"
)

var start = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)

// shop is a site of one box. Its methods stand for the leader's controller and the machine.
type shop struct {
	name  string
	turns Site
	node  *v1.Node
	opens time.Duration // after midnight
	// backAt is set while it reboots, and cutUntil while its link is down.
	backAt, cutUntil time.Time
	dead, locked     bool
	service          Service
	rebooted         []time.Time
}

// chain has 200 shops and their relay.
type chain struct {
	t         *testing.T
	rng       *rand.Rand
	now       time.Time
	shops     []*shop
	disk      *State
	scheduler Scheduler
	downUntil time.Time
	// chaos kills the relay, cuts links and loses answers.
	chaos bool
	// boot is called as a shop comes back.
	boot    func(*shop)
	batches []int
	writes  int
}

func newChain(t *testing.T, seed uint64, zones int) *chain {
	c := &chain{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: start, disk: &State{}, scheduler: Scheduler{Timeout: DefaultTimeout}}
	c.boot = func(s *shop) { s.dead = s.node.Status.Kernel == bad }
	for i := range 200 {
		s := &shop{name: fmt.Sprint("shop-", i), node: meta.New[v1.Node]("a"), service: FullService}
		s.turns.name, s.opens = s.name, time.Duration(c.rng.IntN(zones))*time.Hour
		s.node.Status = v1.NodeStatus{State: v1.NodeReady, Arch: "amd64", Kernel: "6.1.0-29"}
		s.node.Status.Reboot.Boot = "0"
		c.shops = append(c.shops, s)
	}
	return c
}

func (c *chain) publish(kernel string) {
	for _, s := range c.shops {
		if s.backAt.IsZero() {
			s.node.Status.Reboot.Message, s.node.Status.Reboot.RequiredSince = kernel, c.now
		}
	}
}

func (c *chain) upTo(d time.Duration) time.Time {
	return c.now.Add(time.Duration(c.rng.Int64N(int64(d))))
}

func (c *chain) happens(oneIn int) bool { return c.chaos && c.rng.IntN(oneIn) == 0 }

func (c *chain) run(d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end); c.now = c.now.Add(tick) {
		for _, s := range c.shops {
			c.runShop(s)
		}
		if !c.now.Before(c.downUntil) {
			c.runRelay()
		}
	}
}

func (c *chain) runShop(s *shop) {
	nodes, report := []*v1.Node{s.node}, &s.node.Status.Reboot
	if c.happens(500) {
		s.cutUntil = c.upTo(3 * time.Minute)
	}
	switch isOpen := (c.now.Sub(start)+day-s.opens)%day < windowTime; {
	case s.dead, c.now.Before(s.backAt):
	case !s.backAt.IsZero():
		s.node.Status.Kernel, s.backAt = report.Message, time.Time{}
		*report = v1.RebootReport{Boot: c.now.String()}
		c.boot(s)
		s.turns.End(nodes)
	case !isOpen, report.RequiredSince.IsZero():
		s.turns.End(nodes)
	case !s.turns.Ask(s.node, nodes, c.now):
		report.State = ""
	case s.locked:
		report.State = v1.RebootLocked
	default:
		s.turns.Begin(s.node)
		s.backAt, s.rebooted = c.upTo(2*time.Minute).Add(time.Minute), append(s.rebooted, c.now)
	}
}

func (c *chain) isLinked(s *shop) bool {
	return !s.dead && s.backAt.IsZero() && !c.now.Before(s.cutUntil)
}

// isKilled may end the relay's process, which then has only its disk.
func (c *chain) isKilled() bool {
	killed := c.happens(100)
	if killed {
		c.scheduler, c.downUntil = Scheduler{Timeout: DefaultTimeout}, c.upTo(time.Minute)
		c.disk.Rounds = nil
	}
	return killed
}

func (c *chain) runRelay() {
	sites := make(map[string]Sighting, len(c.shops))
	for _, s := range c.shops {
		sites[s.name] = Sighting{}
		if c.isLinked(s) {
			sites[s.name] = Sighting{s.turns.Request(c.now), s.service}
		}
	}
	next, again := c.scheduler.Step(c.disk, sites, c.now)
	if (again > 0) != (len(next.Turns) > 0) {
		c.t.Fatalf("a timer of %s with %d turns", again, len(next.Turns))
	}
	if c.isKilled() {
		return
	}
	c.save(next)
	if c.isKilled() {
		return
	}
	for _, s := range c.shops {
		switch r := sites[s.name].Request; {
		case r.Phase == Asking && !c.happens(5):
			s.turns.answer = c.disk.Answer(s.name, r)
		case r.Phase != Asking && c.isLinked(s):
			s.turns.answer.Stop = c.disk.Answer(s.name, r).Stop
		}
	}
}

func (c *chain) save(next *State) {
	if reflect.DeepEqual(next, c.disk) {
		return
	}
	for _, turn := range next.Turns {
		if turn.Given.Equal(c.now) {
			c.batches = append(c.batches, len(next.Turns))
		}
		break
	}
	data, _ := json.Marshal(next)
	c.disk, c.writes = &State{Rounds: next.Rounds}, c.writes+1
	if err := json.Unmarshal(data, c.disk); err != nil {
		c.t.Fatal(err)
	}
}

func (c *chain) count(is func(*shop) bool) (n int) {
	for _, s := range c.shops {
		if is(s) {
			n++
		}
	}
	return n
}

func isDead(s *shop) bool { return s.dead }

func hasRebooted(s *shop) bool { return len(s.rebooted) > 0 }

func (c *chain) expect(rebooted int, stopped bool) {
	c.t.Helper()
	if got := c.count(hasRebooted); got != rebooted || c.disk.Stop.IsInForce() != stopped {
		c.t.Fatalf("%d have rebooted, stop = %+v; want %d, stopped = %t; batches = %v", got, c.disk.Stop, rebooted, stopped, c.batches)
	}
}

func inChaos(t *testing.T, test func(*chain)) {
	all := []int{1, 3, 24}
	if testing.Short() {
		all = all[:1]
	}
	for seed, zones := range all {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := newChain(t, uint64(seed), zones)
			c.chaos = true
			test(c)
		})
	}
}

func TestBatchesDouble(t *testing.T) {
	c := newChain(t, 0, 1)
	for range 2 { // the second night has the same kernel, and begins with one site again
		c.batches = nil
		c.publish(good)
		c.run(time.Hour)
		if want := []int{1, 2, 4, 8, 16, 32, 32, 32, 32, 32, 9}; !slices.Equal(c.batches, want) {
			t.Fatalf("batches = %v, want %v", c.batches, want)
		}
		writes := c.writes
		c.run(day - time.Hour)
		c.expect(200, false)
		if c.writes != writes {
			t.Errorf("%d writes while idle", c.writes-writes)
		}
	}
}

func TestGoodKernelTakesOneNight(t *testing.T) {
	inChaos(t, func(c *chain) {
		c.publish(good)
		c.run(day + windowTime)
		c.expect(200, false)
		for _, s := range c.shops {
			if s.rebooted[0].After(start.Add(s.opens + windowTime)) {
				c.t.Errorf("%s has missed its first window; batches = %v", s.name, c.batches)
			}
		}
	})
}

func TestKernelThatNeverBoots(t *testing.T) {
	inChaos(t, func(c *chain) {
		c.publish(bad)
		c.run(day + windowTime)
		c.expect(1, true)
		c.disk = c.disk.Resumed(c.now) // too early
		c.run(day)
		c.expect(2, true)
		c.publish("6.1.0-32")
		c.disk = c.disk.Resumed(c.now)
		c.run(day)
		c.expect(200, false)
		if c.count(isDead) != 2 {
			c.t.Errorf("%d are silent, want 2", c.count(isDead))
		}
	})
}

func TestGoodRebootsDoNotVouchForALaterKernel(t *testing.T) {
	inChaos(t, func(c *chain) {
		c.publish(good)
		for c.count(hasRebooted) < 40 {
			c.run(tick)
		}
		c.publish(bad)
		c.run(day)
		if dead := c.count(isDead); dead != 1 || !c.disk.Stop.IsInForce() {
			c.t.Errorf("%d are silent, want 1; stop = %+v", dead, c.disk.Stop)
		}
	})
}

func TestStopOutlastsTheFallbackOfSites(t *testing.T) {
	c := newChain(t, 0, 1)
	c.publish(bad)
	c.run(windowTime)
	for range 16 {
		c.now = c.now.Truncate(day).Add(day)
		c.run(5 * time.Minute)
	}
	c.expect(1, true)
}

func TestSiteThatIsOnlyPartlyBackStopsAll(t *testing.T) {
	for name, boot := range map[string]func(*shop){
		"it does not serve":     func(s *shop) { s.service = NoService },
		"its node was given up": func(s *shop) { s.node.Status.State = v1.NodeDown },
	} {
		t.Run(name, func(t *testing.T) {
			c := newChain(t, 0, 1)
			c.boot = boot
			c.publish(good)
			c.run(windowTime)
			c.expect(1, true)
		})
	}
}

func TestBootOfTheOldKernelProvesNothing(t *testing.T) {
	c := newChain(t, 0, 1)
	c.boot = func(s *shop) { s.node.Status.Kernel = "6.1.0-29" }
	c.publish(bad)
	c.run(windowTime)
	if len(c.batches) < 10 || slices.Max(c.batches) != 1 {
		t.Errorf("batches = %v, want many of one site", c.batches)
	}
}

func TestUnusedTurnsNeitherBlockNorProve(t *testing.T) {
	for kernel, want := range map[string]int{good: 197, bad: 1} {
		c := newChain(t, 0, 1)
		for _, i := range []int{0, 1, 10} { // the first by name
			c.shops[i].locked = true
		}
		c.publish(kernel)
		c.run(windowTime)
		c.expect(want, kernel == bad)
	}
}

func TestSitesOfADeadRelayGoOnInTheSecondWeek(t *testing.T) {
	c := newChain(t, 0, 1)
	c.publish(good)
	c.now = c.now.Add(30 * day) // only the time in which they ask counts
	c.downUntil = c.now.Add(100 * day)
	for night := range 15 {
		before := c.count(hasRebooted)
		c.run(windowTime + tick)
		if n := c.count(hasRebooted) - before; n > 45 || n > 0 && night < 7 {
			t.Errorf("%d reboot in night %d", n, night)
		}
		c.now = c.now.Truncate(day).Add(day)
	}
	c.expect(200, false)
}

// copyRelay returns what restores the relay to this moment.
func (c *chain) copyRelay() (restore func()) {
	data, _ := json.Marshal(c.disk)
	return func() {
		c.disk, c.scheduler = &State{}, Scheduler{Timeout: DefaultTimeout}
		if err := json.Unmarshal(data, c.disk); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestStopOutlastsARestoreButNotAResume(t *testing.T) {
	c := newChain(t, 0, 1)
	restore := c.copyRelay()
	c.publish(bad)
	c.run(windowTime)
	since := c.disk.Stop.Since
	restore()
	c.run(day)
	c.expect(1, true)
	if !c.disk.Stop.Since.Equal(since) {
		t.Errorf("stop = %+v, want that of %s", c.disk.Stop, since)
	}
	c.shops[7].cutUntil = c.now.Add(time.Hour) // it misses the resume
	c.publish(good)
	c.disk = c.disk.Resumed(c.now)
	c.run(day)
	c.expect(200, false)
}

func TestRestoredRelayBeginsWithOneSite(t *testing.T) {
	c := newChain(t, 0, 1)
	c.publish(good)
	for c.count(hasRebooted) < 40 {
		c.run(tick)
	}
	c.copyRelay()()
	c.batches = nil
	c.run(time.Hour)
	if len(c.batches) == 0 || c.batches[0] != 1 {
		t.Errorf("batches = %v, want one site at first", c.batches)
	}
}

func TestSiteThatDoesNotAskKeepsOnlyTheStop(t *testing.T) {
	r := meta.New[v1.Relay](v1.RelayName)
	for _, stop := range []StopID{5, 0} {
		a := Answer{Number: 1, Verdict: Go, Stop: stop}
		if !StoreAnswer(r, a) || StoreAnswer(r, a) || SiteOf(r).answer != (Answer{Stop: stop}) {
			t.Errorf("answer = %+v, want one change to the stop %d", SiteOf(r).answer, stop)
		}
	}
}
