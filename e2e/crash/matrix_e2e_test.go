//go:build e2e

package crash

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

const (
	roundsOfLife  = 20 // rounds before a fresh node is used
	settledPasses = 2  // consecutive passes without a problem, at the same revision
)

// TestMatrix runs the matrix on one node.
func TestMatrix(t *testing.T) { runMatrix(t, number(t, "SEED", 1), number(t, "ROUNDS", roundsOfLife)) }

// TestMatrixLong continues with another node.
func TestMatrixLong(t *testing.T) { runMatrix(t, 2, roundsOfLife) }

// runMatrix gives each node its own seed.
func runMatrix(t *testing.T, seed, rounds int) {
	start := time.Now()
	count := tally{}
	for done := 0; done < rounds && !t.Failed(); seed++ {
		n := min(roundsOfLife, rounds-done)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { runLife(t, seed, n, count) })
		done += n
	}
	t.Logf("%d rounds in %s: %s", rounds, time.Since(start).Round(time.Second), count)
}

// tally counts the kills of each kind, as proof that all occurred.
type tally map[string]int

func (c tally) String() string {
	var parts []string
	for _, k := range kinds {
		parts = append(parts, fmt.Sprintf("%s %d", k, c[k.String()]))
	}
	return strings.Join(append(parts, fmt.Sprintf("killed again while starting %d", c["again"]),
		fmt.Sprintf("writes acknowledged %d, cut off %d", c["acknowledged"], c["unknown"])), ", ")
}

func number(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%s: must be a number from 1", name, text)
	}
	return n
}

func runLife(t *testing.T, seed, rounds int, count tally) {
	n := newNode(t)
	n.watchAddresses(t)
	defer n.checkLog(t)
	w := &nodeLife{node: n, model: model{now: services{}}, rng: newRandom(seed)}
	w.settle(t, nil)
	for i := 1; i <= rounds; i++ {
		r := w.plan(i)
		begin := time.Now()
		w.round(t, r)
		if t.Failed() {
			t.Fatalf("round %d failed: %s\nrepeat it with: SEED=%d ROUNDS=%d go test -tags e2e -count=1 -v -run 'TestMatrix$' ./e2e/crash", i, r, seed, i)
		}
		count.add(r)
		t.Logf("round %d in %s: %s", i, time.Since(begin).Round(time.Millisecond), r)
	}
}

func (c tally) add(r *round) {
	c[r.kind.String()]++
	if r.again > 0 {
		c["again"]++
	}
	c["acknowledged"] += r.acknowledged
	c["unknown"] += r.unknown
}

// nodeLife is a node, what it should be doing, and what it was doing when it last was settled.
type nodeLife struct {
	node  *node
	model model
	rng   *random
	seen  map[string]taskState // by task
	last  int                  // the latest version given to a service
}

// round makes changes, kills something meanwhile, restarts it, and waits until everything is as it should be.
func (w *nodeLife) round(t *testing.T, r *round) {
	t.Helper()
	w.model.begin()
	writes, begun := make(chan error, 1), make(chan int, len(r.changes))
	go func() { writes <- w.write(r, begun) }()
	w.node.await(r.moment, begun)
	victims, err := w.node.injectFault(r)
	if err != nil {
		t.Fatalf("kill: %v", err)
	}
	err = <-writes
	if err != nil && !r.kind.hits(warrenProcess) {
		t.Errorf("a write failed though warren ran: %v", err)
	}
	if r.kind.hits(warrenProcess) {
		w.node.startAgain(t, r)
	}
	w.settle(t, victims)
}

// settle waits until there are no problems, and then compares with the state before.
func (w *nodeLife) settle(t *testing.T, victims map[string]bool) {
	t.Helper()
	var s *observation
	passes, last := 0, int64(0)
	harness.Waiter{T: t}.AwaitSeeing("the node has settled", func() (string, bool) {
		if s = w.observe(t.Context()); len(s.problems) > 0 || s.revision != last {
			passes, last = 0, s.revision
		} else {
			passes++
		}
		return strings.Join(s.problems, "\n"), passes == settledPasses
	})
	w.compare(t, s, victims)
	w.seen = s.tasks
}

// compare checks that everything that was left alone is unchanged.
func (w *nodeLife) compare(t *testing.T, s *observation, victims map[string]bool) {
	t.Helper()
	for name, before := range w.seen {
		after, there := s.tasks[name]
		switch {
		case !there || after.uid != before.uid:
			if w.model.untouched(before.service, before.slot) {
				t.Errorf("task %s was replaced though nothing asked for it", name)
			}
		case victims[name] || victims[allProcesses]:
		case after.process != before.process || after.restarts != before.restarts:
			t.Errorf("task %s was started again though it was not killed: %+v, before %+v", name, after, before)
		case after.count <= before.count:
			t.Errorf("task %s counts %d answers, before %d, in the same process", name, after.count, before.count)
		}
	}
}
