package usage

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// Trend is what the memory of a container has done. The zero value means that its runs do not tell.
type Trend struct {
	Words string
	// LowLimit is the limit if that is to blame, and 0 for a leak.
	LowLimit int64
}

const (
	// A trend takes this many samples and seconds.
	minSamples, minSeconds = 10, 9 * 60
	// startSeconds is how long a program may be said to start.
	startSeconds = 120
)

// Judge tells a leak from a limit that is too low. It takes runs of the same container of a service or job, those that
// were killed oldest first. Each is judged by itself, so the number of replicas does not matter.
func Judge(runs []*rpc.HistoryRun) Trend {
	var killed []*rpc.HistoryRun
	var nearLimit Trend
	var longest uint32
	for _, r := range runs {
		if r.GetKilled() {
			killed = append(killed, r)
			continue
		}
		longest = max(longest, r.GetSeconds())
		if n := len(r.GetMemory()); n > 0 && isNearLimit(r, r.GetMemory()[n-1]) && nearLimit.Words == "" {
			nearLimit = judgeCurve(r)
		}
	}
	if len(killed) == 0 {
		return nearLimit
	}
	// Kills are no pattern once a task has run for much longer.
	last := killed[len(killed)-1]
	if longest > 2*max(last.GetSeconds(), startSeconds) && !last.GetAdopted() {
		return nearLimit
	}
	if t := judgeKills(killed); t.Words != "" {
		return t
	}
	return nearLimit
}

func judgeKills(killed []*rpc.HistoryRun) Trend {
	last := killed[len(killed)-1]
	early := countLast(killed, func(r *rpc.HistoryRun) bool {
		return r.GetAtLimit() && !r.GetAdopted() && r.GetSeconds() <= startSeconds
	})
	if early == len(killed) {
		within, limit := "a minute", last.GetMemoryLimit()
		if slices.ContainsFunc(killed, func(r *rpc.HistoryRun) bool { return r.GetSeconds() > 60 }) {
			within = "two minutes"
		}
		words := "it reaches its memory limit of %s within %s of each start, so the limit is too low"
		if early == 1 {
			words = "it reached its memory limit of %s within %s of its start, so the limit is probably too low"
		}
		return Trend{fmt.Sprintf(words, size(limit), within), limit}
	}
	t := judgeCurve(last)
	if n := countLast(killed, func(r *rpc.HistoryRun) bool { return growthStart(r) >= 0 }); n > 1 {
		t.Words += fmt.Sprintf("; the same happened before each of its last %d kills", n)
	}
	return t
}

// countLast returns how many runs at the end of a list have a property.
func countLast(runs []*rpc.HistoryRun, has func(*rpc.HistoryRun) bool) (n int) {
	for n < len(runs) && has(runs[len(runs)-1-n]) {
		n++
	}
	return n
}

func judgeCurve(r *rpc.HistoryRun) Trend {
	times, memory, n := r.GetTimes(), r.GetMemory(), len(r.GetMemory())
	since := func(i int) string { return age(time.Duration(times[n-1]-times[i]) * time.Second) }
	if i := growthStart(r); i >= 0 {
		// A cache, a heap or the input of a job can fill just as evenly, and then a higher limit does help.
		return Trend{Words: fmt.Sprintf("its memory grew steadily for %s, from %s to %s, which looks like a leak, unless it is still filling a cache",
			since(i), size(memory[i]), size(memory[n-1]))}
	}
	isLevel := func(from int) bool {
		low := slices.Min(memory[from:])
		return isNearLimit(r, low) && slices.Max(memory[from:])-low <= low/20
	}
	for i := 0; i <= n/2 && isLongEnough(r, i) && r.GetKilled() == r.GetAtLimit(); i++ {
		if isLevel(i) {
			return Trend{fmt.Sprintf("its memory stayed at about %s for %s, so its limit of %s leaves too little room",
				size(memory[n-1]), since(i), size(r.GetMemoryLimit())), r.GetMemoryLimit()}
		}
	}
	return Trend{}
}

// growthStart returns the sample from which the memory has grown steadily to new heights until the last one, or -1.
func growthStart(r *rpc.HistoryRun) int {
	memory := r.GetMemory()
	for i := 0; isLongEnough(r, i); i++ {
		last := memory[len(memory)-1]
		length := len(memory) - 1 - i
		// The tail of a cache that fills looks straight, but it rose faster before. A short start does not count.
		hasSlowed := i > length/2 && memory[i]-memory[i-length/2] > (last-memory[i])*2/3
		if isNew := last > slices.Max(memory[:i+1]); isNew && !hasSlowed && isSteady(memory[i:]) {
			for slack := (last - memory[i]) / 200; max(memory[i+1]-memory[i], memory[i]-memory[i+1]) <= slack && isLongEnough(r, i+1); {
				i++ // past the end of a level stretch
			}
			return i
		}
	}
	return -1
}

// isSteady reports whether samples rise by a tenth, and in each quarter of the way. A step rises in only one, and a cache
// that fills ever less in each.
func isSteady(samples []int64) bool {
	const parts = 4
	n := len(samples)
	var levels [parts + 1]float64 // the means around the ends of the parts
	for i := range levels {
		from := i * (n - n/5) / parts
		for _, x := range samples[from : from+n/5] {
			levels[i] += float64(x) / float64(n/5)
		}
	}
	rise := levels[parts] - levels[0]
	for i := range parts {
		if levels[i+1]-levels[i] < 0.6*rise/parts {
			return false
		}
	}
	for i := 1; i < n; i++ {
		if change := float64(samples[i] - samples[i-1]); max(change, -change) > rise/3 {
			return false
		}
	}
	return rise > levels[parts]/10 && levels[parts]-levels[parts-1] >= 0.7*(levels[1]-levels[0])
}

func isLongEnough(r *rpc.HistoryRun, from int) bool {
	times, n := r.GetTimes(), len(r.GetMemory())
	return len(times) == n && n-from >= minSamples && times[n-1]-times[from] >= minSeconds
}

func isNearLimit(r *rpc.HistoryRun, memory int64) bool {
	return r.GetMemoryLimit() > 0 && memory >= r.GetMemoryLimit()/5*4
}

func size(bytes int64) string { return v1.Size(meta.Bytes(bytes)) }
