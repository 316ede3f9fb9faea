package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const day = 24 * time.Hour

// cronYear is a year at a site in Berlin. Its model of the schedules reads the wall clock, and shares no code with v1.Schedule.
type cronYear struct {
	*cronSite
	due     map[string][]time.Time // by CronJob
	stops   []time.Time            // when anything is due
	checked time.Time
	// excused are the CronJobs that may have missed runs since the last check. ahead are the times that a wrong clock has shown.
	excused []string
	ahead   map[string][]v1.Period
	counts  map[string]int
}

var yearJobs = []string{"nightly", "till", "roaming", "halves"}

func newCronYear(t *testing.T, seed uint64) *cronYear {
	y := &cronYear{cronSite: newCronSite(t, Config{Seed: seed, LostAnswers: 10, ManagerSkew: time.Second, Skew: time.Second}),
		due: map[string][]time.Time{}, ahead: map[string][]v1.Period{}, counts: map[string]int{}}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	lastDay := 0
	for at := start; at.Before(start.Add(800 * day)); at = at.Add(30 * time.Minute) {
		wall, names := at.In(berlin), []string(nil)
		if wall.YearDay() != lastDay && wall.Hour()*60+wall.Minute() >= 150 { // the first moment of the day at which it is 02:30 or later
			lastDay, names = wall.YearDay(), []string{"nightly", "till", "roaming"}
		}
		if h, d, m := wall.Hour(), wall.Day(), wall.Month(); h >= 1 && h <= 3 && (d == 25 || d == 29) && (m == 3 || m == 10) {
			names = append(names, "halves")
		}
		for _, name := range names {
			y.due[name] = append(y.due[name], at)
		}
		if len(names) > 0 {
			y.stops = append(y.stops, at)
		}
	}
	inBerlin := func(c *v1.CronJobSpec) { c.TimeZone = "Europe/Berlin" }
	y.create("nightly", "30 2 * * *", "quick", "", inBerlin)
	y.create("till", "30 2 * * *", "quick", "n001", inBerlin)
	y.create("roaming", "30 2 * * *", "quick", "n002", inBerlin)
	y.create("halves", "*/30 1-3 25,29 3,10 *", "quick", []string{"", "n001"}[seed%2], inBerlin)
	y.pass(10 * time.Second)
	return y
}

// stopTime is how long the simulation stays at each scheduled time.
const stopTime = 16 * time.Second

// approach skips to 3 s before the next scheduled time.
func (y *cronYear) approach() {
	i, _ := slices.BinarySearchFunc(y.stops, y.today(), time.Time.Compare)
	y.skipTo(y.stops[i].Add(-3 * time.Second))
}

// atNextRun does something within seconds of the next scheduled time.
func (y *cronYear) atNextRun(do func()) {
	y.approach()
	y.pass(2*time.Second + y.upTo(4*time.Second))
	do()
}

func (y *cronYear) live(stops int) {
	for range stops {
		y.approach()
		y.pass(stopTime)
	}
}

// setClocks moves all clocks. The engines of the simulation have no monotonic clock, so they restart when theirs goes back.
func (y *cronYear) setClocks(d time.Duration) {
	if y.advanceClocks(d); d < 0 {
		y.managers.ReplaceLeader()
		for i := range y.nodes {
			y.reboot(i, false)
		}
	}
	y.pass(stopTime)
}

func (y *cronYear) wrongClocks(d time.Duration, stops int) {
	began := y.today()
	y.setClocks(d)
	y.live(stops)
	y.setClocks(-d)
	if y.excused = yearJobs; d > 0 {
		for name, due := range y.due { // the jump starts the latest run that it passes
			i, _ := slices.BinarySearchFunc(due, began.Add(d), time.Time.Compare)
			first := began.Add(d)
			if i > 0 && due[i-1].After(began) {
				first = due[i-1]
			}
			y.ahead[name] = append(y.ahead[name], v1.Period{First: first, Last: y.today().Add(d)})
		}
	}
}

func (y *cronYear) episodes() map[string]func(stops int) {
	return map[string]func(int){
		"leader changes": func(stops int) {
			for range stops {
				y.atNextRun(y.managers.ReplaceLeader)
				y.pass(stopTime)
			}
		},
		"agents restart": func(stops int) {
			for range stops {
				y.atNextRun(func() { y.reboot(y.rng.IntN(2), y.chance(500)) })
				y.pass(2 * stopTime)
			}
		},
		"cut": func(stops int) {
			heal := y.cutOff(0)
			y.pass(stopTime)
			y.live(stops)
			y.atNextRun(func() { y.reboot(0, true) })
			y.pass(2 * stopTime)
			y.live(stops)
			heal()
		},
		"no managers": func(stops int) {
			y.managers.KillAll(time.Duration(stops) * stopTime)
			y.live(stops)
			y.excused = []string{"nightly", "halves", "roaming"}
		},
		"power cut": func(stops int) {
			y.atNextRun(func() { y.PowerCut(5*time.Second, 5*time.Second) })
			y.skipTo(y.today().Add(y.upTo(time.Duration(stops) * day)))
			y.excused = yearJobs
		},
		"clocks ahead": func(stops int) {
			y.wrongClocks([]time.Duration{time.Hour, 9 * day, 100 * day, 365 * day}[y.rng.IntN(4)], stops)
		},
		"clocks back": func(stops int) { y.wrongClocks(-[]time.Duration{time.Hour, 3 * day, 40 * day}[y.rng.IntN(3)], stops) },
		"1970":        func(stops int) { y.wrongClocks(time.Unix(0, 0).Sub(y.today()), stops) },
		"rebinding": func(stops int) {
			for range stops {
				y.atNextRun(func() {
					y.Cut(1+y.rng.IntN(2), y.upTo(5*time.Second))
					y.edit("roaming", func(c *v1.CronJobSpec) { c.Node = []string{"", "n002", "n003"}[y.rng.IntN(3)] })
				})
				y.pass(2 * stopTime)
			}
			y.excused = []string{"roaming"}
		},
		"suspended": func(stops int) {
			y.excused = []string{yearJobs[y.rng.IntN(3)]}
			y.atNextRun(func() { y.edit(y.excused[0], func(c *v1.CronJobSpec) { c.Suspend = true }) })
			y.live(stops)
			y.edit(y.excused[0], func(c *v1.CronJobSpec) { c.Suspend = false })
		},
		"restore": y.restore,
	}
}

// restore takes the CronJobs back to their state of some days ago, and loses the jobs since.
func (y *cronYear) restore(stops int) {
	var backup []*v1.CronJob
	for _, name := range yearJobs {
		backup = append(backup, meta.CloneOf(y.cronJob(name)))
	}
	y.live(stops)
	y.managers.KillAll(time.Second)
	for _, c := range backup {
		for _, j := range y.jobsOf(c.Metadata.Name) {
			y.remove("Job", j.Metadata.Name)
		}
		c.Status.Recovered = y.today()
		if _, err := y.store.Commit(context.Background(), store.Op{Verb: store.Put, Key: c.Key(), Object: c, Guard: store.Any}); err != nil {
			y.t.Fatal(err)
		}
		y.publish()
	}
}

// verify compares what the machines have started and what the cluster has recorded with the model.
func (y *cronYear) verify(episode string) {
	for _, name := range yearJobs {
		runs, st := y.runs(name), &y.cronJob(name).Status
		fail := func(format string, args ...any) {
			y.t.Fatalf("seed %d, %s, after %q: %s: %s\nstatus: %+v", y.Seed, y.today().Format(time.DateTime), episode, name, fmt.Sprintf(format, args...), st)
		}
		for job, n := range runs {
			if n > 1 {
				fail("%s was started %d times", job, n)
			}
		}
		for _, at := range y.due[name] {
			_, ran := runs[fmt.Sprint(name, "-", at.Unix())]
			delete(runs, fmt.Sprint(name, "-", at.Unix()))
			if !at.After(y.checked) || at.After(y.today()) {
				continue
			}
			covers := func(p v1.Period) bool { return !at.Before(p.First) && !at.After(p.Last) }
			i := slices.IndexFunc(st.Missed, func(m v1.MissedRuns) bool { return covers(m.Period) })
			switch early := slices.ContainsFunc(y.ahead[name], covers); {
			case !ran && i < 0:
				fail("the run of %s is missed without a record", at)
			case !ran && !early && !slices.Contains(y.excused, name):
				fail("the run of %s is missed for no reason", at)
			case ran && i >= 0 && !early && st.Missed[i].Reason != v1.MissUnknown:
				fail("the run of %s was started, and is recorded as missed", at)
			}
			y.counts[map[bool]string{true: "started", false: "missed"}[ran]]++
		}
		for job := range runs { // a wrong clock also reaches times before the model's year
			if job > fmt.Sprint(name, "-", start.Unix()) && job < fmt.Sprint(name, "-", start.Add(799*day).Unix()) {
				fail("%s was started, and is not on the schedule", job)
			}
		}
		ready := st.Conditions.Find(v1.ConditionReady)
		waits := strings.Contains(ready.Message, "clock went back") && slices.ContainsFunc(y.ahead[name], func(p v1.Period) bool { return p.Contains(y.today()) })
		if jobs := y.jobsOf(name); len(jobs) > 4 || len(st.Active) > 0 || ready.Status != meta.True && !waits {
			fail("it has not come to rest, with %d jobs", len(jobs))
		}
	}
	y.checked, y.excused = y.today(), nil
}

// TestCronYear: whatever happens in a year, no run starts twice, none is missed without a record, and all start that can.
func TestCronYear(t *testing.T) {
	from, to := seeds(t)
	for seed := from; seed < from+max(1, (to-from)/200); seed++ { // a year costs as much as 200 other seeds
		y := newCronYear(t, seed)
		episodes := y.episodes()
		for names := []string(nil); y.today().Before(start.Add(365 * day)); names = names[1:] {
			if len(names) == 0 {
				names = meta.SortedKeys(episodes)
				y.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			}
			episodes[names[0]](1 + y.rng.IntN(4))
			y.pass(3 * stopTime)
			y.verify(names[0])
			y.live(1)
			y.verify("the run after " + names[0])
		}
		t.Logf("seed %d: %v", seed, y.counts)
	}
}
