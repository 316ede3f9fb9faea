// Package usage puts together what nodes remember about the last day, and judges the memory of tasks by it.
//
// The package is not for users, and may change in any release.
package usage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// Day is how far back nodes remember.
const Day = 24 * time.Hour

// The kinds of marks.
const (
	Deployment = "Deployment"
	Restart    = "Restart"
	OOMKill    = "OOMKill"
	Eviction   = "Eviction"
)

// Source returns the history of a node.
type Source interface {
	History(ctx context.Context, node string, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error)
}

// Request asks for the points of an object in some steps, and for its marks.
func Request(of meta.Key, span, step time.Duration) *rpc.HistoryRequest {
	return &rpc.HistoryRequest{Of: rpc.ToKey(of), Seconds: uint32(span / time.Second), StepSeconds: uint32(step / time.Second)}
}

// Answer is that of one node. It has no series if there is an error.
type Answer struct {
	*rpc.HistoryResponse
	Node string
	Err  error
}

// Ask asks some nodes at the same time.
func Ask(ctx context.Context, from Source, nodes []string, r *rpc.HistoryRequest) []Answer {
	var work sync.WaitGroup
	all := make([]Answer, len(nodes))
	for i, node := range nodes {
		all[i].Node = node
		work.Go(func() { all[i].HistoryResponse, all[i].Err = from.History(ctx, node, r) })
	}
	work.Wait()
	return all
}

// Failure returns Err with the name of the node.
func (a Answer) Failure() error {
	return fmt.Errorf("the history of node %s is missing: %w", a.Node, a.Err)
}

// Gap says what an answer lacks of a span of time, or returns "".
func (a Answer) Gap(span time.Duration) string {
	if a.Err != nil {
		line, _, _ := strings.Cut(a.Failure().Error(), "\n")
		return line
	}
	if known := time.Duration(a.GetKnownSeconds()) * time.Second; known < span {
		return fmt.Sprintf("the history of node %s begins %s ago, when warren started there", a.Node, age(known))
	}
	return ""
}

func age(d time.Duration) string { return v1.Age(time.Unix(0, 0), time.Unix(0, 0).Add(d)) }

// Series is the history of a node, or of a service, job or CronJob on all nodes. Points and marks are oldest first.
type Series struct {
	meta.Key
	UID    int64   `json:"uid,omitempty"`
	Points []Point `json:"points"`
	Marks  []Mark  `json:"marks"`
}

// Point is the step that ends at Time. It has the means of all containers together, and the peaks of any one of them.
type Point struct {
	Time        time.Time `json:"time"`
	CPU         float32   `json:"cpu"` // cores
	PeakCPU     float32   `json:"peakCPU"`
	Memory      int64     `json:"memory"`
	PeakMemory  int64     `json:"peakMemory"`
	MemoryLimit int64     `json:"memoryLimit,omitempty"` // of the container with that peak
	Disk        int64     `json:"disk"`
}

// Mark is something that has happened to a service or job, Count times at about Time.
type Mark struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	Of       meta.Key  `json:"of"`
	Count    int       `json:"count"`
	Template string    `json:"template,omitempty"`
}

// Sum adds up the answers to a request, which were given at a time. The jobs of a CronJob count as that, and a node
// gets the marks of all that ran on it.
func Sum(answers []Answer, r *rpc.HistoryRequest, now time.Time) (all []Series) {
	type identity struct {
		key meta.Key
		uid int64
	}
	parts := map[identity][]*rpc.HistorySeries{}
	for _, a := range answers {
		for _, s := range a.GetSeries() {
			id := identity{s.GetOf().Meta(), s.GetUid()}
			if r.GetOf().GetKind() == v1.NodeKind.Name {
				id = identity{key: meta.Key{Kind: v1.NodeKind.Name, Name: a.Node}}
			} else if s.GetCronJob() != "" && r.GetOf().GetKind() == "" {
				id = identity{key: meta.Key{Kind: v1.CronJobKind.Name, Name: s.GetCronJob()}}
			}
			parts[id] = append(parts[id], s)
		}
	}
	step := time.Duration(r.GetStepSeconds()) * time.Second
	for id, of := range parts {
		all = append(all, Series{Key: id.key, UID: id.uid, Points: sumPoints(of, step, now), Marks: mergeMarks(of, now)})
	}
	slices.SortFunc(all, func(a, b Series) int {
		return cmp.Or(strings.Compare(a.String(), b.String()), cmp.Compare(a.UID, b.UID))
	})
	return all
}

func sumPoints(parts []*rpc.HistorySeries, step time.Duration, now time.Time) []Point {
	sums := map[uint32]Point{}
	for _, s := range parts {
		for _, p := range s.GetPoints() {
			sum := sums[p.GetSteps()]
			sum.Time = now.Add(-time.Duration(p.GetSteps()) * step)
			sum.CPU, sum.Memory, sum.Disk = sum.CPU+p.GetCpu(), sum.Memory+p.GetMemory(), sum.Disk+p.GetDisk()
			sum.PeakCPU = max(sum.PeakCPU, p.GetPeakCpu())
			if p.GetPeakMemory() >= sum.PeakMemory {
				sum.PeakMemory, sum.MemoryLimit = p.GetPeakMemory(), p.GetMemoryLimit()
			}
			sums[p.GetSteps()] = sum
		}
	}
	points := slices.AppendSeq([]Point{}, maps.Values(sums))
	slices.SortFunc(points, func(a, b Point) int { return a.Time.Compare(b.Time) })
	return points
}

// mergeMarks keeps the first deployment of a template. To a node, each task that arrives from another looks like one.
func mergeMarks(parts []*rpc.HistorySeries, now time.Time) []Mark {
	marks, running := []Mark{}, map[meta.Key][]string{}
	for _, s := range parts {
		of := s.GetOf().Meta()
		running[of] = append(running[of], s.GetTemplate())
		for _, m := range s.GetMarks() {
			at := now.Add(-time.Duration(m.GetAgeSeconds()) * time.Second)
			marks = append(marks, Mark{at, m.GetKind(), of, int(m.GetCount()), m.GetTemplate()})
		}
	}
	slices.SortStableFunc(marks, func(a, b Mark) int { return a.Time.Compare(b.Time) })
	kept := marks[:0]
	for _, m := range marks {
		if m.Kind == Deployment {
			if slices.Contains(running[m.Of], m.Template) {
				continue
			}
			running[m.Of] = []string{m.Template}
		}
		kept = append(kept, m)
	}
	return kept
}
