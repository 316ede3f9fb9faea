package gauge

import (
	"slices"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// maxSteps limits the points of a series in an answer.
const maxSteps = 1440

// Answer returns the history up to this moment.
func (r *History) Answer(node string, q *rpc.HistoryRequest) *rpc.HistoryResponse {
	r.Sample()
	r.mu.Lock()
	defer r.mu.Unlock()
	now, of := r.now(), q.GetOf().Meta()
	w := window{span: seconds(min(q.GetSeconds(), uint32(day)))}
	w.step = max(seconds(min(q.GetStepSeconds(), uint32(day))), (w.span+maxSteps-1)/maxSteps, 1)
	if n := len(r.node.points); n > 0 {
		w.end = r.node.points[n-1].to
	}
	w.observed = make([]float32, (w.span+w.step-1)/w.step)
	w.spread(r.node.points, func(step seconds, _ point, overlap float32) { w.observed[step] += overlap })

	out := &rpc.HistoryResponse{KnownSeconds: uint32(now)}
	isNode := of.Kind == v1.NodeKind.Name
	if isNode {
		out.Series = append(out.Series, &rpc.HistorySeries{Of: &rpc.Key{Kind: of.Kind, Name: node}, Points: w.points(&r.node)})
	}
	for id, s := range r.workloads {
		if of.Kind != "" && !isNode && id.key != of {
			continue
		}
		x := &rpc.HistorySeries{Of: rpc.ToKey(id.key), Uid: id.uid, CronJob: s.cronJob}
		var marks []mark
		x.Template, marks = s.marksAfter(now - w.span + 1)
		for _, m := range marks {
			x.Marks = append(x.Marks, &rpc.HistoryMark{AgeSeconds: uint32(now - m.at), Kind: m.kind, Count: m.count, Template: m.template})
		}
		if !isNode {
			x.Points = w.points(s)
		}
		if q.GetRuns() {
			x.Runs = r.runsOf(s, now)
		}
		if len(x.Points)+len(x.Marks)+len(x.Runs) > 0 {
			out.Series = append(out.Series, x)
		}
	}
	return out
}

// window divides the time before the last sample into steps, which count backwards.
type window struct {
	end, span, step seconds
	// observed is how much of each step the node has measured. Means are over that time, even for a service that ran in
	// only a part of it, so that they add up when a task moves to another node.
	observed []float32
}

// spread calls add for each step that a point overlaps.
func (w *window) spread(points []point, add func(step seconds, p point, overlap float32)) {
	for _, p := range points {
		young, old := w.end-p.to, min(w.end-p.from, w.span)
		for i := young / w.step; max(young, i*w.step) < old; i++ {
			add(i, p, float32(min(old, (i+1)*w.step)-max(young, i*w.step)))
		}
	}
}

func (w *window) points(s *series) (out []*rpc.HistoryPoint) {
	sums := make([]point, len(w.observed))
	w.spread(s.points, func(step seconds, p point, overlap float32) { sums[step] = sums[step].plus(p, overlap/p.length()) })
	for i, p := range sums {
		if t := w.observed[i]; p.to > 0 && t > 0 {
			out = append(out, &rpc.HistoryPoint{Steps: uint32(i), Cpu: p.cpu / t, PeakCpu: p.peakCPU, Memory: int64(p.memory / t),
				PeakMemory: int64(p.peakMemory), MemoryLimit: int64(p.limit), Disk: int64(p.disk / t)})
		}
	}
	return out
}

func (r *History) runsOf(s *series, now seconds) (out []*rpc.HistoryRun) {
	runs := slices.Clone(s.killed)
	for _, x := range r.runs {
		if x.of == s {
			runs = append(runs, x)
		}
	}
	for i, x := range runs {
		end := now
		if i < len(s.killed) {
			end = x.ended
		}
		o := &rpc.HistoryRun{Container: x.name, Seconds: uint32(end - x.began), Adopted: x.adopted, Killed: x.killed, AtLimit: x.atLimit, MemoryLimit: x.limit}
		for _, p := range x.samples {
			o.Times, o.Memory = append(o.Times, uint32(max(p.at-x.began, 0))), append(o.Memory, int64(p.held))
		}
		out = append(out, o)
	}
	return out
}
