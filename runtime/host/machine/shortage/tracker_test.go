package shortage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// use returns the MiB that a program has after a time.
type use func(uptime time.Duration) float64

func steady(mib float64) use { return func(time.Duration) float64 { return mib } }

// leak grows by a rate in MiB a second from a time on, up to a limit.
func leak(from time.Duration, rate, limit float64) use {
	return func(up time.Duration) float64 { return min(max((up-from).Seconds(), 0)*rate, limit) }
}

func sum(parts ...use) use {
	return func(up time.Duration) (mib float64) {
		for _, part := range parts {
			mib += part(up)
		}
		return mib
	}
}

// noise goes up and down by a number of MiB.
func noise(mib float64) use {
	return func(up time.Duration) float64 {
		return mib * float64(uint32(up/time.Second)*2654435761>>22) / 1024
	}
}

type program struct {
	Task
	use     use
	stopped bool
	left    float64 // on the disk, when it was stopped
}

func app(name string, u use) *program { return &program{Task: Task{Name: name, Service: name}, use: u} }

// database returns a program with a volume.
func database(name string, u use) *program {
	p := app(name, u)
	p.Stateful = true
	return p
}

func (p *program) with(s host.Standing) *program {
	p.Standing = s
	return p
}

func (p *program) withChild(mib int64) *program {
	p.LargestChild = mib * mebibyte
	return p
}

func (p *program) reserving(mib int64) *program {
	p.Reserved = mib * mebibyte
	return p
}

// machine has 1,000 MiB of a resource, of which 100 are taken by other programs.
type machine struct {
	tracker  Tracker
	programs []*program
	outside  use
	uptime   time.Duration
	// workingSet is the free memory below which it thrashes.
	workingSet float64
	// hidesThrashing stands for the first seconds, in which tasks wait but the counters of the machine prove nothing.
	hidesThrashing bool
	// hidesStalls stands for programs that keep so many mapped pages that they never count as stalled.
	hidesStalls bool

	evictions    []Eviction
	leastFree    float64
	measurements int
	reports      []v1.Shortage // each that differs from the one before
	scores       map[string]Score
}

var boot = time.Unix(1e9, 0)

func newMachine(r v1.SharedResource, programs ...*program) *machine {
	m := &machine{tracker: Tracker{Resource: r}, programs: programs, outside: steady(100), workingSet: 5, leastFree: 1000}
	m.tracker.Observe(boot.Add(-time.Second), Level{Free: 900 * mebibyte, Size: 1000 * mebibyte}, nil,
		func(time.Time, bool) Usage { return Usage{} })
	return m
}

func (m *machine) free() float64 {
	free := 1000 - m.outside(m.uptime)
	for _, p := range m.programs {
		if free -= p.left; !p.stopped {
			free -= p.use(m.uptime)
		}
	}
	return max(free, 0)
}

func (m *machine) measure(since time.Time, _ bool) (u Usage) {
	m.measurements++
	for _, p := range m.programs {
		if p.stopped {
			continue
		}
		task, used := p.Task, int64(p.use(m.uptime)*mebibyte)
		task.StartedAt, task.Accounts = boot, []Account{{ID: p.Name, Used: used}}
		task.Stalled = m.free() < m.workingSet && !m.hidesStalls
		if boot.After(since) && m.tracker.Resource == v1.SharedMemory {
			task.Accounts[0].New = used
		}
		u.Tasks = append(u.Tasks, task)
	}
	return u
}

// run looks as often as the tracker asks for, and at least every half second while the level falls, as after an alarm.
func (m *machine) run(d time.Duration) {
	for end := m.uptime + d; m.uptime < end; {
		free := m.free()
		m.leastFree = min(m.leastFree, free)
		m.look(Level{Free: int64(free * mebibyte), Size: 1000 * mebibyte, Thrashing: free < m.workingSet && !m.hidesThrashing})
		before, pause := m.uptime, m.tracker.Pause(false)
		if m.uptime += pause; free-m.free() > 10 {
			m.uptime = before + min(pause, m.tracker.Pause(true))
		}
	}
}

func (m *machine) look(level Level) Plan {
	var running []Task
	for _, p := range m.programs {
		if !p.stopped {
			running = append(running, p.Task)
		}
	}
	v := m.tracker.Observe(boot.Add(m.uptime), level, running, m.measure)
	if v.Scores != nil {
		m.scores = v.Scores
	}
	if e := v.Evict; e != nil {
		m.evictions = append(m.evictions, *e)
		p := m.programs[slices.IndexFunc(m.programs, func(p *program) bool { return p.Name == e.Task })]
		if p.stopped = true; isStorage(e.Resource) {
			p.left = p.use(m.uptime)
		}
	}
	if s, ok := m.tracker.Report(); ok && (len(m.reports) == 0 || m.reports[len(m.reports)-1].Message != s.Message) {
		m.reports = append(m.reports, s)
	}
	return v
}

// ends lists the evictions, like "Evicted sign". A "/1" says that only one process was killed.
func (m *machine) ends() string {
	var all []string
	for _, e := range m.evictions {
		text := e.Reason + " " + e.Task
		if e.OneProcess {
			text += "/1"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

const (
	minute  = time.Minute
	forever = 1e9
)

var exempt = host.Standing{Exempt: true}

func TestWhoGivesWayForMemory(t *testing.T) {
	high, needed := host.Standing{Priority: 10}, host.Standing{Needed: true}
	for name, c := range map[string]struct {
		programs []*program
		length   time.Duration
		want     string
	}{
		"a slow leak": {[]*program{database("shop", steady(550)), app("sign", leak(0, 2, forever))},
			10 * minute, "Evicted sign"},
		"a leak of days among noise": {
			[]*program{database("db", sum(steady(400), noise(20))), app("web", sum(steady(100), noise(10))),
				app("sign", leak(0, 0.004, forever))}, 2 * day, "Evicted sign"},
		"a quick leak": {[]*program{app("till", steady(600)), app("sign", leak(minute, 300, forever))},
			2 * minute, "Evicted sign"},
		"a small leak beside a large start": {[]*program{app("till", leak(0, 100, 800)), app("sign", leak(minute, 2, forever))},
			5 * minute, "Evicted sign"},
		"a leak beside a reservation": {[]*program{app("db", steady(400)).reserving(512), app("leak", leak(minute, 130, 800))},
			2 * minute, "Evicted leak"},
		"a burst of the database after a leak": {
			[]*program{database("db", sum(steady(400), leak(20*minute, 50, 80))), app("sign", leak(0, 0.35, forever))},
			21 * minute, "Evicted sign"},
		"a database that grows after the start of an application": {
			[]*program{app("till", sum(steady(700), leak(0, 5, 100))), database("db", leak(5*minute, 2, 70))}, 10 * minute, ""},
		"a release that starts beside a leak": {
			[]*program{database("db", steady(40)), app("sign", sum(leak(0, 200, 640), leak(0, 1, forever))),
				app("till", leak(50*time.Second, 300, 150))}, 2 * minute, "Evicted sign"},
		"a server of small processes beside the database": {
			[]*program{database("db", steady(400)).with(needed), database("flows", leak(0, 60, forever)).withChild(4)},
			minute, "Evicted flows"},
		"two leaks": {
			[]*program{database("db", steady(400)), app("a", leak(0, 3, forever)), app("b", leak(0, 2, forever))},
			20 * minute, "Evicted a, Evicted b"},
		"full but steady": {
			[]*program{database("db", sum(steady(400), noise(2))), app("till", leak(0, 100, 435)), app("web", sum(steady(8), noise(2)))},
			day, ""},
		"a database that grows and stops": {[]*program{database("db", leak(0, 5, 855)), app("web", steady(20))},
			10 * minute, ""},
		"a database that grows until the machine thrashes": {[]*program{database("db", leak(0, 5, forever)), app("web", steady(20))},
			10 * minute, "Evicted db"},
		"a model that loads up to 96 %":  {[]*program{app("model", leak(0, 800, 840)), app("web", steady(20))}, 10 * minute, ""},
		"a cache that creeps up to 97 %": {[]*program{app("cache", leak(0, 0.1, 850)), app("web", steady(20))}, day, ""},
		"a leak beside that model": {
			[]*program{app("model", leak(0, 800, 840)), app("web", sum(steady(20), leak(10*minute, 1, forever)))},
			20 * minute, "Evicted web"},
		"a small burst beside a database that rests below the floor": {
			[]*program{database("db", leak(0, 5, 840)), app("web", sum(steady(20), leak(10*minute, 10, 20)))},
			20 * minute, ""},
		"a small burst between two of a leak": {
			[]*program{app("sign", sum(leak(0, 5, 840), leak(15*minute, 5, forever))),
				app("web", sum(steady(20), leak(10*minute, 10, 20)))}, 20 * minute, "Evicted sign"},
		"a lone task that grows and stops": {[]*program{app("till", leak(0, 5, 885))}, 10 * minute, ""},
		"a server with a volume beside the database": {
			[]*program{database("db", steady(400)).with(needed), database("flows", leak(0, 2, forever)).withChild(400)},
			10 * minute, "Evicted flows/1"},
		"a database that grows and stops beside its equal": {
			[]*program{database("db", leak(0, 5, 850)), database("cache", steady(20))}, 10 * minute, ""},
		"a higher priority beside its database": {
			[]*program{app("till", leak(0, 5, 580)).with(high), database("db", steady(300))}, 10 * minute, ""},
		"a reservation beside what it depends on": {
			[]*program{app("web", leak(0, 5, 580)).reserving(600), app("till", steady(300)).with(needed)}, 10 * minute, ""},
		"a higher priority": {[]*program{app("till", leak(0, 5, 700)).with(high), app("ads", steady(300))},
			10 * minute, "Preempted ads"},
		"a higher priority beside an opt-out": {
			[]*program{app("till", leak(0, 5, 590)).with(high), app("ads", steady(300)).with(exempt)}, 10 * minute, ""},
		"an opt-out": {[]*program{app("till", leak(0, 5, 590)).with(exempt), app("ads", steady(300))}, 10 * minute, ""},
		"a higher priority beside a reservation": {
			[]*program{app("till", leak(0, 5, 590)).with(high), app("ads", steady(300)).reserving(300)}, 10 * minute, ""},
		"a higher priority beside what is too small to help": {
			[]*program{app("till", leak(0, 5, 880)).with(high), app("ads", steady(5))}, 10 * minute, ""},
		"growth into a reservation": {
			[]*program{app("db", leak(0, 5, 500)).reserving(512), app("cache", steady(450)), app("web", steady(30))},
			10 * minute, "Preempted cache"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(v1.SharedMemory, c.programs...)
			if m.run(c.length); m.ends() != c.want {
				t.Errorf("ends = %q, want %q", m.ends(), c.want)
			}
			if c.want == "" && len(m.reports) > 0 {
				t.Errorf("reports = %v, want none", m.reports)
			}
			if m.leastFree < 8 {
				t.Errorf("free memory fell to %.0f MiB", m.leastFree)
			}
		})
	}
}

func TestWhoIsStoppedForDisk(t *testing.T) {
	const slowly = 20.0 / 86400 // 20 MiB a day
	for name, c := range map[string]struct {
		programs []*program
		length   time.Duration
		want     string
	}{
		"a lone recorder": {[]*program{app("rec", sum(leak(0, 400, 470), leak(0, 4, forever))).reserving(50)},
			10 * minute, ""},
		"a recorder at full speed": {[]*program{database("db", steady(100)), app("rec", leak(minute, 500, forever))},
			2 * minute, "Evicted rec"},
		"a recorder within a size that the disk lacks": {
			[]*program{database("db", steady(100)), app("rec", leak(0, 4, forever)).reserving(10000)}, 10 * minute, "Evicted rec"},
		"a slow logger beside a database": {
			[]*program{database("db", sum(steady(100), leak(0, slowly/10, forever))), app("log", leak(0, 10*slowly, forever))},
			5 * day, "Evicted log"},
		"a recorder with a web page": {
			[]*program{database("db", steady(100)), database("nvr", leak(0, 0.5, forever))}, 40 * minute, "Evicted nvr"},
		"a lone database beyond its size": {[]*program{database("db", leak(0, 4, forever)).reserving(50)}, 10 * minute, ""},
		"a server beyond its size": {
			[]*program{database("db", steady(100)), database("nvr", leak(0, 4, forever)).reserving(50)}, 10 * minute, "Evicted nvr"},
		"a recorder beside a till that has not written yet": {
			[]*program{database("rec", leak(0, 4, forever)), app("till", steady(0))}, 10 * minute, "Evicted rec"},
		"a till that uses the room that was kept for it": {
			[]*program{app("rec", leak(0, 4, forever)), database("till", leak(10*minute, 0.1, 30)), app("web", steady(1))},
			time.Hour, "Evicted rec"},
		"a second recorder in that room": {
			[]*program{app("a", leak(0, 4, forever)), app("b", leak(10*minute, 4, forever)), database("till", steady(1))},
			time.Hour, "Evicted a, Evicted b"},
		"a higher priority": {
			[]*program{app("rec", leak(0, 4, forever)).with(host.Standing{Priority: 1}), database("db", steady(1))}, 10 * minute, ""},
		"an opt-out": {[]*program{app("rec", leak(0, 4, forever)).with(exempt), database("db", steady(1))}, 10 * minute, ""},
		"one of two databases that grows as usual": {
			[]*program{database("db", sum(steady(800), leak(0, slowly, forever))), database("cache", steady(1))}, 4 * day, ""},
		"a lone application that grows as usual": {[]*program{app("pos", sum(steady(800), leak(0, slowly, forever)))}, 6 * day, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(v1.SharedDisk, c.programs...)
			if m.run(c.length); m.ends() != c.want {
				t.Errorf("ends = %q, want %q", m.ends(), c.want)
			}
			if c.want != "" && m.leastFree < 4 {
				t.Errorf("free space fell to %.0f MiB", m.leastFree)
			}
			if len(m.reports) == 0 || len(m.reports) > 4*max(len(m.evictions), 1) {
				t.Errorf("reports = %v, want 1 to 4 for each offender", m.reports)
			}
		})
	}
}

func TestWarningComesFirstAndNamesTheOffender(t *testing.T) {
	m := newMachine(v1.SharedDisk, database("db", steady(100)), app("rec", leak(0, 1, forever)))
	m.tracker.Path = "/data"
	m.run(20 * minute)
	var got []string
	for _, s := range m.reports {
		got = append(got, fmt.Sprintf("%t %s %v: %s", s.Acute, s.Offender, s.Victims, s.Message))
	}
	warning := "false rec [db]: less than 156Mi of disk space are left at /data; task rec has taken most lately"
	if len(got) != 3 || got[0] != warning || got[2] != warning ||
		!strings.HasPrefix(got[1], "true rec [db]: task rec was stopped because it took 7") {
		t.Fatalf("reports = %q, want a warning, the eviction, and the warning again", got)
	}
	if m.tracker.HasRoom(m.evictions[0]) {
		t.Error("rec has room, although its files are still there")
	}
	m.programs[1].left = 0
	m.run(minute)
	if s, ok := m.tracker.Report(); ok || !m.tracker.HasRoom(m.evictions[0]) {
		t.Errorf("without the files, the report is %v, or rec has no room", s)
	}
}

func TestOtherProgramsAreNoReasonToStopTasks(t *testing.T) {
	for _, r := range []v1.SharedResource{v1.SharedMemory, v1.SharedDisk} {
		m := newMachine(r, database("db", steady(300)), app("web", sum(steady(50), leak(0, 0.05, forever))))
		m.outside = sum(steady(100), leak(minute, 5, forever))
		m.run(4 * minute)
		if s, _ := m.tracker.Report(); m.ends() != "" || !s.Acute || s.Offender != "" {
			t.Errorf("%s: ends = %q and report = %+v, want no end, and an acute shortage without an offender", r, m.ends(), s)
		}
	}
}

func TestThrashingAboveTheFloor(t *testing.T) {
	m := newMachine(v1.SharedMemory, app("till", steady(550)), app("sign", leak(0, 2, 285)))
	m.workingSet = 70
	if m.run(10 * minute); m.ends() != "Evicted sign" {
		t.Errorf("ends = %q, want the sign", m.ends())
	}
}

func TestLeakIsStoppedAsSoonAsANeighbourWaits(t *testing.T) {
	m := newMachine(v1.SharedMemory, app("till", steady(550)), app("sign", leak(0, 10, forever)))
	m.workingSet, m.hidesThrashing = 45, true
	if m.run(minute); m.ends() != "Evicted sign" || m.leastFree < 35 {
		t.Errorf("ends = %q with %.0f MiB left, want the sign soon after 45", m.ends(), m.leastFree)
	}
}

func TestLeakIsStoppedAtTheFloorOfAThrashingMachine(t *testing.T) {
	m := newMachine(v1.SharedMemory, app("jvm", steady(550)), app("sign", leak(0, 0.01, forever)))
	m.workingSet, m.hidesStalls = 55, true
	if m.run(day); m.ends() != "Evicted sign" || m.leastFree < 45 {
		t.Errorf("ends = %q with %.0f MiB left, want the sign near 50", m.ends(), m.leastFree)
	}
}

func TestSlowWriters(t *testing.T) {
	slow, idle := leak(10*minute, 28.0/3600, forever), steady(1)
	recorder := func() *program { return app("rec", leak(0, 4, forever)) }
	for name, c := range map[string]struct {
		programs []*program
		starting []Task
		want     string
		left     float64 // MiB, or up to a step less
	}{
		"beside a database":         {[]*program{app("log", slow), database("db", idle)}, nil, "Evicted log", 56},
		"beside a task that starts": {[]*program{database("log", slow)}, []Task{{Service: "db"}}, "Evicted log", 56},
		"beside a till without a volume": {
			[]*program{database("log", slow), app("till", leak(0, 1e-5, forever))}, nil, "Evicted log", 56},
		"beside an idle server":                {[]*program{app("log", slow), app("web", idle)}, nil, "Evicted log", 16},
		"with a volume, beside an idle server": {[]*program{database("till", slow), app("web", idle)}, nil, "", 0},
		"in the kept room, beside an idle server": {
			[]*program{recorder(), database("till", slow), app("web", idle)}, nil, "Evicted rec", 0},
		"in the kept room, beside a database": {
			[]*program{recorder(), database("till", slow), database("db", idle)}, nil, "Evicted rec, Evicted till", 16},
	} {
		m := newMachine(v1.SharedDisk, c.programs...)
		m.tracker.Starting = c.starting
		m.run(2 * day)
		if m.ends() != c.want || m.leastFree > c.left || m.leastFree < c.left-8 {
			t.Errorf("%s: ends = %q with %.1f MiB left, want %q with %.0f", name, m.ends(), m.leastFree, c.want, c.left)
		}
	}
}

// While files are counted slowly, the pace of a short burst predicts a full disk.
func TestShortBurstIsNoFlood(t *testing.T) {
	f := facts{thresholds: thresholdsOf(v1.SharedDisk, 1<<32), resource: v1.SharedDisk, free: 120 * mebibyte,
		isRunningOut: true, isNearlyGone: true}
	if f.takesLastRoom(user{lately: 16 * mebibyte}) {
		t.Error("a database is stopped for one segment of its log")
	}
}

// once takes a number of MiB in an instant, as fallocate does.
func once(at time.Duration, mib float64) use { return leak(at, forever, mib) }

// A stop frees no disk space, so it helps only against a task that goes on.
func TestSingleAllocationIsNoFlood(t *testing.T) {
	for _, left := range []float64{180, 130, 70, 30} {
		journal := once(minute, 800-left)
		for name, c := range map[string]struct {
			queue, db use
			want      string
		}{
			"it never grows again":     {journal, steady(0), ""},
			"it has written before":    {sum(once(time.Second, 6), once(minute, 794-left)), steady(0), ""},
			"its neighbour writes":     {journal, once(minute+2*Interval, 10), ""},
			"it goes on at once":       {sum(journal, leak(minute+200*time.Millisecond, 2000, forever)), steady(0), "Evicted queue"},
			"it goes on after a pause": {sum(journal, leak(minute+4*Interval, 200, forever)), steady(0), "Evicted queue"},
			"it goes on slowly":        {sum(journal, leak(minute, 1, forever)), steady(0), "Evicted queue"},
		} {
			m := newMachine(v1.SharedDisk, database("db", sum(steady(100), c.db)), database("queue", c.queue))
			m.tracker.Recheck() // or the journal would count as data that the task has found
			m.run(10 * minute)
			if m.ends() != c.want || m.leastFree < min(left/2, 32) {
				t.Errorf("with %.0f MiB left, %s: ends = %q at %.0f MiB, want %q", left, name, m.ends(), m.leastFree, c.want)
			}
		}
	}
}

func TestVictimArrivesOnAFullDisk(t *testing.T) {
	m := newMachine(v1.SharedDisk, app("rec", leak(0, 4, 900)))
	if m.run(2 * time.Hour); m.ends() != "" {
		t.Fatalf("ends = %q without a victim", m.ends())
	}
	m.programs = append(m.programs, app("till", steady(0)))
	if m.run(2 * Interval); m.ends() != "Evicted rec" {
		t.Errorf("ends = %q, want rec", m.ends())
	}
}

func TestEveryHoldEnds(t *testing.T) {
	for _, c := range []struct {
		name       string
		last       *Eviction
		free, took int64
		want       time.Duration
	}{
		{"the first stop", nil, 0, 500, 2 * time.Second},
		{"a failed try", &Eviction{Room: 64 * mebibyte}, 56, 8, 4 * time.Second},
		{"many cheap tries", &Eviction{Room: 64 * mebibyte, Tries: 100}, 56, 1, maxBackoff},
		{"a try beyond what can be spared", &Eviction{Room: 64 * mebibyte, Hold: time.Hour}, 31, 1, 45 * minute},
		{"the first costly try", &Eviction{Room: 64 * mebibyte, Hold: firstHold}, 20, 20, 20 * minute},
		{"the second", &Eviction{Room: 64 * mebibyte, Hold: 20 * minute}, 20, 20, 80 * minute},
		{"days of them", &Eviction{Room: 64 * mebibyte, Hold: day}, 0, 20, 4 * day},
		{"a cheap one after days", &Eviction{Room: 64 * mebibyte, Hold: day, Held: 3 * day}, 31, 1, 30 * time.Hour},
	} {
		f := facts{thresholds: thresholdsOf(v1.SharedDisk, 1<<32), resource: v1.SharedDisk, free: c.free * mebibyte}
		if got := f.evict(user{Task: Task{Last: c.last}, gain: c.took * mebibyte}, nil).Hold; got != c.want {
			t.Errorf("after %s, the hold is %s, want %s", c.name, got, c.want)
		}
	}
}

func TestKernelKills(t *testing.T) {
	for _, c := range []struct{ killed, reason, message, ends string }{
		{"leak", v1.ReasonEvicted, "of which it had taken 340Mi", ""},
		{"shop", v1.ReasonPreempted, "of which task leak had taken 340Mi", "Evicted leak"},
	} {
		shop, leaking := database("shop", steady(550)), app("leak", steady(1))
		m := newMachine(v1.SharedMemory, shop, leaking, app("web", steady(10)))
		m.run(minute)
		leaking.use = steady(340)
		killed := map[string]*program{"leak": leaking, "shop": shop}[c.killed]
		killed.use, killed.Killed = steady(0), true
		m.tracker.Recheck()
		v := m.look(Level{Free: int64(m.free() * mebibyte), Size: 1000 * mebibyte})
		if len(v.Killed) != 1 || v.Killed[0].Reason != c.reason || !strings.HasSuffix(v.Killed[0].Message, c.message) {
			t.Errorf("kill of %s is explained as %+v, want %s: %s", c.killed, v.Killed, c.reason, c.message)
		}
		if s, _ := m.tracker.Report(); m.ends() != c.ends || s.Offender != "leak" {
			t.Errorf("after the kill of %s, ends = %q and report = %+v, want %q", c.killed, m.ends(), s, c.ends)
		}
	}
}

func TestTaskThatTakesAllAsItStartsIsTheOffender(t *testing.T) {
	m := newMachine(v1.SharedMemory, database("db", steady(300)))
	m.run(minute)
	m.tracker.Recheck()
	now := boot.Add(m.uptime)
	v := m.tracker.Observe(now, Level{Free: 600 * mebibyte, Size: 1000 * mebibyte}, nil, func(since time.Time, _ bool) Usage {
		u := m.measure(since, false)
		u.Tasks = append(u.Tasks, Task{Name: "jvm", Service: "jvm", StartedAt: now, Killed: true, Accounts: []Account{{ID: "jvm"}}})
		return u
	})
	if len(v.Killed) != 1 || v.Killed[0].Reason != v1.ReasonEvicted {
		t.Errorf("the kill is explained as %+v, want it to be the task's own failure", v.Killed)
	}
}

func TestFastLeakIsStoppedWithoutAlarm(t *testing.T) {
	sign := app("sign", leak(12*time.Second, 300, forever)).withChild(500)
	sign.StartedAt = boot
	m := newMachine(v1.SharedMemory, app("till", steady(300)), sign)
	runUntil := func(end time.Duration) {
		for ; m.uptime < end; m.uptime += m.tracker.Pause(false) {
			m.leastFree = min(m.leastFree, m.free())
			m.look(Level{Free: int64(m.free() * mebibyte), Size: 1000 * mebibyte})
		}
	}
	runUntil(minute)
	sign.stopped, sign.use = false, leak(66*time.Second, 300, forever) // the task is old by now, but its child is new
	runUntil(3 * minute)
	if len(m.evictions) != 2 || m.leastFree < 16 {
		t.Errorf("ends = %q with %.0f MiB left, want two near half of the floor", m.ends(), m.leastFree)
	}
	if pause := m.tracker.Pause(false); pause != Interval {
		t.Errorf("an idle node looks every %s, want %s", pause, Interval)
	}
}

func TestThrashingMachineIsMeasuredOnceASecond(t *testing.T) {
	m := newMachine(v1.SharedMemory, database("db", steady(820)))
	m.run(minute)
	before := m.measurements
	for range 200 {
		m.look(Level{Free: 80 * mebibyte, Size: 1000 * mebibyte, Thrashing: true})
		m.uptime += 50 * time.Millisecond
	}
	if got := m.measurements - before; got != 10 {
		t.Errorf("%d measurements in 10 s, want 10", got)
	}
}

func TestKernelKillsOutrankedDatabaseAfterItsPeers(t *testing.T) {
	m := newMachine(v1.SharedMemory, database("db", steady(100)), app("ads", steady(100)),
		app("till", steady(100)).with(host.Standing{Priority: 10}))
	if m.run(minute); m.scores["db"] >= m.scores["ads"] {
		t.Errorf("scores = %v, want a lower one for db than for ads", m.scores)
	}
}

// The kernel frees one process at a time, and may take a neighbour's.
func TestKernelKillIsNotEnough(t *testing.T) {
	for want, largest := range map[string]int64{"Evicted hi": 20, "Evicted hi/1": 700} {
		hi, web := app("hi", leak(0, 50, 780)).with(host.Standing{Priority: 5}).withChild(largest), app("web", steady(10))
		m := newMachine(v1.SharedMemory, database("db", steady(100)), hi, web)
		if m.run(20 * time.Second); m.scores["hi"] != ScoreGrowing || m.ends() != "" {
			t.Errorf("scores = %v and ends = %q, want hi to be the kernel's first choice, and no end", m.scores, m.ends())
		}
		web.use, web.Killed = steady(0), true
		m.tracker.Recheck()
		if m.look(Level{Free: int64(m.free() * mebibyte), Size: 1000 * mebibyte}); m.ends() != want {
			t.Errorf("ends = %q, want %q", m.ends(), want)
		}
	}
}

func TestKernelKillOfTheMainOffenderSparesOthers(t *testing.T) {
	growing := func(name string, growth int64, isKilled bool) user {
		return user{Task: Task{Name: name, Service: name, Killed: isKilled}, used: growth, growth: growth, isHeavy: true, isGrowing: true}
	}
	f := facts{thresholds: thresholdsOf(v1.SharedMemory, 1000*mebibyte), resource: v1.SharedMemory, hasKilled: true,
		freeAfterKill: 500 * mebibyte, users: []user{growing("burst", 500*mebibyte, true), growing("db", 150*mebibyte, false)}}
	if e := decide(f); e != nil {
		t.Errorf("task %s is %s, want no further end", e.Task, e.Message)
	}
}

func TestScoresFollowGrowth(t *testing.T) {
	m := newMachine(v1.SharedMemory, database("db", steady(100)), app("till", leak(0, 100, 500)),
		app("sign", leak(minute, 10, 140)))
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{4 * time.Second, "map[db:600 sign:800 till:1000]"},
		{30 * time.Second, "map[db:600 sign:800 till:800]"},
		{31 * time.Second, "map[db:600 sign:1000 till:800]"},
		{30 * time.Second, "map[db:600 sign:800 till:800]"},
	} {
		if m.run(c.after); fmt.Sprint(m.scores) != c.want {
			t.Errorf("after %s, scores = %v, want %s", m.uptime, m.scores, c.want)
		}
	}
}

func TestSteadyMachineIsNotMeasured(t *testing.T) {
	for _, r := range []v1.SharedResource{v1.SharedMemory, v1.SharedDisk} {
		m := newMachine(r, database("db", sum(steady(870), noise(2))))
		m.run(minute)
		before, reports := m.measurements, len(m.reports)
		m.run(day)
		if m.measurements != before || len(m.reports) != reports {
			t.Errorf("%s: %d measurements and %d reports in a day, want none", r, m.measurements-before, len(m.reports)-reports)
		}
	}
}

func TestFloodsAtOnceAreAllStopped(t *testing.T) {
	flood := leak(0, 10, forever)
	m := newMachine(v1.SharedDisk, database("db", steady(100)), app("a", flood), app("b", flood), app("c", flood))
	m.run(minute)
	if len(m.evictions) != 3 || m.leastFree == 0 {
		t.Errorf("ends = %q with %.0f MiB left, want all three floods before the disk is full", m.ends(), m.leastFree)
	}
}
