package usage

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
)

const mi = 1 << 20

// running returns a run with a limit of 100Mi, whose memory in Mi is a function of the part of the run that is over.
func running(length time.Duration, memory func(part float64) float64) *rpc.HistoryRun {
	r := &rpc.HistoryRun{Seconds: uint32(length.Seconds()), MemoryLimit: 100 * mi}
	n := min(int(length.Minutes()), 36)
	for i := 0; i <= n && n > 0; i++ {
		r.Times, r.Memory = append(r.Times, r.Seconds*uint32(i)/uint32(n)), append(r.Memory, int64(mi*memory(float64(i)/float64(n))))
	}
	return r
}

func killed(length time.Duration, memory func(float64) float64) *rpc.HistoryRun {
	r := running(length, memory)
	r.Killed, r.AtLimit = true, true
	return r
}

func TestJudge(t *testing.T) {
	const h = time.Hour
	random := rand.New(rand.NewPCG(1, 2))
	level := func(n float64) func(float64) float64 { return func(float64) float64 { return n } }
	leak := func(x float64) float64 { return 20 + 78*x }
	step := func(at float64) func(float64) float64 {
		return func(x float64) float64 { return 30 + 65*math.Floor(1+x-at) }
	}
	with := func(r *rpc.HistoryRun, change func(*rpc.HistoryRun)) *rpc.HistoryRun { change(r); return r }
	evicted := func(r *rpc.HistoryRun) { r.AtLimit, r.MemoryLimit = false, 0 }
	early := killed(3*time.Second, nil)
	type runs = []*rpc.HistoryRun
	for name, c := range map[string]struct {
		runs  runs
		want  string
		isLow bool
	}{
		"no runs":               {},
		"leak":                  {runs{killed(6*h, leak), running(time.Minute, level(20))}, `^its memory grew steadily for 6h, from 20Mi to 98Mi.*leak, unless .* cache$`, false},
		"leak near the limit":   {runs{running(h, level(20)), running(6*h, leak)}, "grew steadily for 6h", false},
		"leak far from it":      {runs{running(6*h, func(x float64) float64 { return 10 + 40*x })}, "", false},
		"leak with noise":       {runs{killed(6*h, func(x float64) float64 { return leak(x) + 6*random.Float64() })}, "grew steadily for [56]h", false},
		"leak that begins late": {runs{killed(12*h, func(x float64) float64 { return leak(max(2*x-1, 0)) })}, "grew steadily for 6h", false},
		"leak without a limit":  {runs{with(killed(6*h, leak), evicted)}, "grew steadily", false},
		"leak that has stopped": {runs{killed(h, leak), running(9*h, level(20))}, "", false},
		"short growth":          {runs{killed(5*time.Minute, leak)}, "", false},
		"sawtooth":              {runs{killed(2*h, leak), killed(2*h, leak), killed(2*h, leak), running(h, level(50))}, "for 120m.*each of its last 3 kills", false},
		"too low":               {runs{early, early, early}, "limit of 100Mi within a minute of each start", true},
		"too low, slowly":       {runs{early, killed(90*time.Second, level(50))}, "within two minutes of each start", true},
		"too low, once":         {runs{early}, "within a minute of its start.*probably", true},
		"too low, but not now":  {runs{early, early, running(h, level(20))}, "", false},
		"not at each start":     {runs{killed(3*h, level(20)), early}, "", false},
		"adopted":               {runs{with(killed(3*time.Second, nil), func(r *rpc.HistoryRun) { r.Adopted = true })}, "", false},
		"machine ran out":       {runs{with(killed(3*time.Second, nil), evicted)}, "", false},
		"plateau":               {runs{running(6*h, level(95))}, "stayed at about 95Mi for 6h.*100Mi", true},
		"plateau, killed":       {runs{killed(6*h, level(95))}, "stayed at about 95Mi", true},
		"plateau, evicted":      {runs{with(killed(6*h, level(95)), func(r *rpc.HistoryRun) { r.AtLimit = false })}, "", false},
		"spike":                 {runs{killed(6*h, level(20))}, "", false},
		"early step":            {runs{killed(6*h, step(.3))}, "stayed at about 95Mi for 4h", true},
		"late step":             {runs{killed(6*h, step(.8))}, "", false},
		"cache, warm":           {runs{running(6*h, func(x float64) float64 { return 95 - 80*math.Exp(-8*x) })}, "stayed at about", true},
		"cache, warming":        {runs{running(6*h, func(x float64) float64 { return 95 - 80*math.Exp(-3*x) })}, "", false},
		"cache, slowly":         {runs{running(6*h, func(x float64) float64 { return 99 - 80*math.Exp(-2*x) })}, "", false},
		"leak after a start":    {runs{killed(6*h, func(x float64) float64 { return min(500*x, 50+48*x) })}, "grew steadily for 5h", false},
		"garbage collector":     {runs{running(6*h, func(x float64) float64 { return 50 + 45*math.Mod(2.99*x, 1) })}, "", false},
		"malformed":             {runs{with(killed(6*h, leak), func(r *rpc.HistoryRun) { r.Times = nil })}, "", false},
	} {
		got := Judge(c.runs)
		if (got.Words == "") != (c.want == "") || !regexp.MustCompile(c.want).MatchString(got.Words) || (got.LowLimit > 0) != c.isLow {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
	for range 2000 {
		if r := killed(6*h, func(float64) float64 { return 60 + 39*random.Float64() }); Judge(runs{r}) != (Trend{}) {
			t.Fatalf("noise %v: %+v", r.Memory, Judge(runs{r}))
		}
	}
}

func TestSumOfNodes(t *testing.T) {
	web, now := meta.Key{Kind: "Service", Name: "web"}, time.Now()
	deployment := func(age uint32, template string) *rpc.HistoryMark {
		return &rpc.HistoryMark{AgeSeconds: age, Kind: Deployment, Count: 1, Template: template}
	}
	answer := func(earlier string, peak int64, marks ...*rpc.HistoryMark) Answer {
		return Answer{HistoryResponse: &rpc.HistoryResponse{Series: []*rpc.HistorySeries{
			{Of: rpc.ToKey(web), Template: earlier, Marks: marks, Points: []*rpc.HistoryPoint{{Steps: 2, Memory: 5, PeakMemory: peak, MemoryLimit: 2 * peak}}},
			{Of: &rpc.Key{Kind: "Job", Name: fmt.Sprint("report-", peak)}, Uid: peak, CronJob: "report"}}}}
	}
	all := Sum([]Answer{answer("one", 9, deployment(50, "two"), deployment(10, "one")), answer("", 7, deployment(90, "one"), deployment(40, "two")),
		{Err: rpc.ErrNotServed}}, Request(meta.Key{}, time.Hour, time.Minute), now)
	if len(all) != 2 || all[0].String() != "CronJob/report" {
		t.Fatalf("got %+v", all)
	}
	if got, want := all[1].Points[0], (Point{Time: now.Add(-2 * time.Minute), Memory: 10, PeakMemory: 9, MemoryLimit: 18}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if m := all[1].Marks; len(m) != 2 || now.Sub(m[0].Time) != 50*time.Second || m[1].Template != "one" {
		t.Errorf("got %+v, want an update and its undo, but no move", m)
	}
}
