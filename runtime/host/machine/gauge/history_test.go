package gauge

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/host"
)

const mi = 1 << 20

// rig is a machine with a clock that tests move. Each container uses a tenth of a core.
type rig struct {
	*History
	clock   time.Duration
	started map[string]time.Duration
	memory  func(container string, age time.Duration) int64
	pids    int
}

func newRig() *rig {
	r := &rig{clock: 17 * time.Second, started: map[string]time.Duration{}, memory: func(string, time.Duration) int64 { return 10 * mi }}
	r.History = NewHistory(HistoryMachine{Clock: func() time.Duration { return r.clock },
		Total: func() (HistoryReading, int64) {
			return HistoryReading{CPU: r.clock / 2, Memory: 512 * mi, MemoryLimit: 1024 * mi}, 4096 * mi
		},
		Container: func(name string) HistoryReading {
			age := r.clock - r.started[name]
			return HistoryReading{CPU: age / 10, Memory: r.memory(name, age), Held: r.memory(name, age)}
		},
		Volumes: func() map[string]host.VolumeState { return map[string]host.VolumeState{"data": {Used: 100 * mi}} }})
	return r
}

func service(name string) meta.Key { return meta.Key{Kind: "Service", Name: name} }

func task(of meta.Key, template string) *host.Task {
	t := &host.Task{OwnerUID: 7, Origin: host.LogOrigin{Workload: of, Template: template}, Volumes: []host.Volume{{Name: "data"}}}
	t.Template.Resources.Limits.Memory = 64 * mi
	return t
}

func (r *rig) start(name string, want *host.Task, attempt int) {
	r.pids++
	r.started[name] = r.clock
	r.Follow(host.State{Name: name, Attempt: attempt, PID: r.pids}, want, false)
}

func (r *rig) stop(name string) {
	delete(r.started, name)
	r.Follow(host.State{Name: name}, nil, false)
}

func (r *rig) kill(name string) {
	r.Lose(name, Loss{Kind: usage.OOMKill, ForMemory: true, AtLimit: true})
	r.stop(name)
}

func (r *rig) pass(d time.Duration) {
	for range d / HistoryInterval {
		r.clock += HistoryInterval
		r.Sample()
	}
}

var noon = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

func (r *rig) series(of meta.Key, span, step time.Duration) []usage.Series {
	q := usage.Request(of, span, step)
	return usage.Sum([]usage.Answer{{HistoryResponse: r.Answer("n1", q), Node: "n1"}}, q, noon)
}

func marksOf(s usage.Series) string {
	var all []string
	for _, m := range s.Marks {
		all = append(all, strings.TrimSpace(fmt.Sprint(noon.Sub(m.Time), " ", m.Kind, " ", m.Template)))
	}
	return strings.Join(all, ", ")
}

func near(got, want float64) bool { return math.Abs(got-want) <= want/50 }

func TestDayAcrossUpdateAndRestart(t *testing.T) {
	r, web := newRig(), service("web")
	r.memory = func(name string, age time.Duration) int64 {
		if name == "web-1-2" && age == 90*time.Minute {
			return 60 * mi
		}
		return 10 * mi
	}
	r.start("web-1-1", task(web, "one"), 1)
	r.pass(20 * time.Hour)
	r.stop("web-1-1")
	r.start("web-1-2", task(web, "two"), 1)
	r.start("web-2-3", task(web, "two"), 1)
	r.pass(4 * time.Hour)
	r.kill("web-2-3")
	r.start("web-2-3", task(web, "two"), 2)
	r.pass(6 * time.Hour)

	s := r.series(web, usage.Day, time.Hour)[0]
	if got, want := marksOf(s), "10h0m0s Deployment two, 6h0m0s OOMKill, 6h0m0s Restart"; got != want || len(s.Points) != 24 {
		t.Fatalf("%d points and the marks %q, want 24 and %q", len(s.Points), got, want)
	}
	for i, want := range map[int]usage.Point{0: {CPU: .1, Memory: 10 * mi, PeakMemory: 10 * mi}, 15: {CPU: .2, Memory: 20*mi + 50*mi/60, PeakMemory: 60 * mi},
		23: {CPU: .2, Memory: 20 * mi, PeakMemory: 10 * mi}} {
		p := s.Points[i]
		if !near(float64(p.CPU), float64(want.CPU)) || !near(float64(p.Memory), float64(want.Memory)) || p.PeakMemory != want.PeakMemory ||
			!near(float64(p.PeakCPU), .1) || p.MemoryLimit != 64*mi || !near(float64(p.Disk), 100*mi) {
			t.Errorf("hour %d: %+v, want %+v, with the volume counted once", i, p, want)
		}
	}
	if n := len(r.series(web, time.Hour, time.Minute)[0].Points); n != 60 {
		t.Errorf("the last hour has %d points", n)
	}
	node := r.series(meta.Key{Kind: "Node"}, usage.Day, time.Hour)[0]
	if p := node.Points[0]; node.Name != "n1" || marksOf(node) != marksOf(s) || !near(float64(p.CPU), .5) || !near(float64(p.Disk), 4096*mi) {
		t.Errorf("the node has %+v and %s", p, marksOf(node))
	}

	r.stop("web-1-2")
	r.stop("web-2-3")
	if r.pass(usage.Day + time.Minute); len(r.workloads) > 0 {
		t.Errorf("a day after its end, the service is still known")
	}
}

func TestGapsStayGaps(t *testing.T) {
	r, web := newRig(), service("web")
	r.start("web-1-1", task(web, "one"), 1)
	r.pass(2 * time.Hour)
	r.clock += 3 * time.Hour // the machine sleeps
	r.pass(2 * time.Hour)
	r.stop("web-1-1")
	r.pass(2 * time.Hour)
	var hours []int
	for _, p := range r.series(web, usage.Day, time.Hour)[0].Points {
		if hours = append(hours, int(noon.Sub(p.Time).Hours())); p.PeakCPU > .11 {
			t.Errorf("the pause has made a peak: %+v", p)
		}
	}
	if fmt.Sprint(hours) != "[8 7 3 2]" {
		t.Errorf("points end %v hours ago", hours)
	}
	if gap := (usage.Answer{HistoryResponse: r.Answer("n1", nil), Node: "n1"}).Gap(usage.Day); !strings.Contains(gap, "begins 9h ago") {
		t.Errorf("gap = %q", gap)
	}
}

func TestAdoptedTaskIsNoNews(t *testing.T) {
	r, web := newRig(), service("web")
	r.started["web-1-1"] = -usage.Day
	state := host.State{Name: "web-1-1", Attempt: 5, PID: 99}
	r.Follow(state, nil, true)
	r.Follow(state, task(web, "one"), true)
	r.start("web-2-2", task(web, "one"), 1)
	r.pass(2 * time.Minute)
	if s := r.series(web, time.Hour, time.Hour)[0]; marksOf(s) != "" || s.Points[0].PeakCPU > .11 {
		t.Errorf("got %+v", s)
	}
}

func TestNameTakenAgainBeginsAnew(t *testing.T) {
	r, want := newRig(), task(service("db"), "one")
	r.start("db-1-1", want, 1)
	r.pass(time.Hour)
	r.stop("db-1-1")
	want.OwnerUID++
	r.start("db-1-1", want, 1)
	r.pass(time.Minute)
	if all := r.series(service("db"), time.Hour, time.Minute); len(all) != 2 || len(all[1].Points) != 1 {
		t.Errorf("got %+v", all)
	}
}

func TestCrashLoopKeepsItsCountAndTheDeployment(t *testing.T) {
	r, web := newRig(), service("web")
	for attempt := 1; attempt <= 1000; attempt++ {
		r.start("web-1-1", task(web, "one"), attempt)
		r.pass(time.Minute)
		r.kill("web-1-1")
	}
	counts := map[string]int{}
	for _, m := range usage.Totals(r.series(web, usage.Day, time.Hour)[0].Marks) {
		counts[m.Kind] = m.Count
	}
	if got := fmt.Sprint(counts); got != "map[Deployment:1 OOMKill:1000 Restart:999]" {
		t.Error(got)
	}
}

func TestKillAtTheLimitIsAPeak(t *testing.T) {
	for atLimit, want := range map[bool]float64{true: 64 * mi, false: 10 * mi} {
		r, web := newRig(), service("web")
		r.start("web-1-1", task(web, "one"), 1)
		r.pass(time.Minute)
		r.Lose("web-1-1", Loss{Kind: usage.OOMKill, ForMemory: true, AtLimit: atLimit})
		r.stop("web-1-1")
		r.pass(2 * time.Minute)
		r.start("web-1-1", task(web, "one"), 2)
		r.pass(2 * time.Minute)
		for span, want := range map[time.Duration]float64{10 * time.Minute: want, time.Minute: 10 * mi} {
			if got := usage.Highest(r.series(web, span, time.Minute)[0].Points, usage.Point.HighMemory); got != want {
				t.Errorf("at the limit: %t: the peak of %s is %v, want %v", atLimit, span, got, want)
			}
		}
	}
}

func TestRunsTellALeak(t *testing.T) {
	judge := func(r *rig) string {
		return usage.Judge(r.Answer("n1", &rpc.HistoryRequest{Runs: true}).Series[0].Runs).Words
	}
	r, want := newRig(), task(service("web"), "one")
	r.memory = func(_ string, age time.Duration) int64 { return 10*mi + 9*mi*int64(age/time.Minute)/60 }
	for attempt := 1; attempt <= 5; attempt++ {
		r.start("web-1-1", want, attempt)
		r.pass(6*time.Hour + 10*time.Minute)
		r.kill("web-1-1")
	}
	if got := judge(r); !strings.Contains(got, "grew steadily for 6h") || !strings.Contains(got, "last 3 kills") {
		t.Errorf("a sawtooth: %q", got)
	}

	r = newRig()
	r.memory = func(_ string, age time.Duration) int64 {
		return 10*mi + 8*mi*int64(max(age-30*usage.Day, 0)/time.Minute)/60
	}
	r.start("web-1-1", want, 1)
	if r.pass(30*usage.Day + 6*time.Hour); !strings.Contains(judge(r), "grew steadily for") {
		t.Errorf("a leak after a month: %q", judge(r))
	}

	r = newRig()
	for i := range 24 {
		r.start(fmt.Sprint("web-", i), want, 1)
		r.pass(time.Hour)
	}
	if got := judge(r); got != "" {
		t.Errorf("ever more replicas: %q", got)
	}
}

func TestAnyRequestIsAnswered(t *testing.T) {
	r := newRig()
	r.start("web-1-1", task(service("web"), "one"), 1)
	for range 2 { // before the first sample, too
		for _, seconds := range []uint32{0, 1, 61, 86400, math.MaxInt32, math.MaxUint32} {
			for _, step := range []uint32{0, 1, 7, 86401, math.MaxUint32} {
				for _, s := range r.Answer("n1", &rpc.HistoryRequest{Seconds: seconds, StepSeconds: step}).Series {
					if len(s.Points) > maxSteps {
						t.Errorf("%d s in steps of %d: %d points", seconds, step, len(s.Points))
					}
				}
			}
		}
		r.pass(25 * time.Hour)
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestMemoryBound has 100 services that are killed every hour, beside 10,000 short jobs. hack/bench reads its figure.
func TestMemoryBound(t *testing.T) {
	if testing.Short() {
		t.Skip("it fills the whole history")
	}
	before := liveHeap()
	r := newRig()
	r.start("backup.1", task(meta.Key{Kind: "Job", Name: "backup"}, ""), 1)
	var most int64
	for m := range 30 * 60 {
		for i := range 100 {
			if name := fmt.Sprint("some-project-service-", i); m%60 == 0 {
				r.kill(name)
				r.start(name, task(service(name), fmt.Sprint("template", m/240)), 1+m/60%4)
			}
		}
		job := func(i int) string { return fmt.Sprint("some-project-report-", m, "-", i) }
		for i := range 7 {
			r.start(job(i), task(meta.Key{Kind: "Job", Name: job(i)}, ""), 1)
		}
		r.clock += time.Duration(m%3) * 19 * time.Second // callers cause samples in between
		r.Sample()
		r.clock += HistoryInterval - time.Duration(m%3)*19*time.Second
		r.Sample()
		for i := range 7 {
			r.stop(job(i))
		}
		if m == 7*60 {
			r.stop("backup.1")
		}
		if m%100 == 99 {
			most = max(most, liveHeap()-before)
		}
	}
	if t.Logf("the history takes KiB: %d", most>>10); most > 2*mi {
		t.Error("that is more than 2 MiB")
	}
	if len(r.series(meta.Key{Kind: "Job", Name: "backup"}, usage.Day, time.Hour)) != 1 {
		t.Error("the short jobs have displaced a long one")
	}
}
