package custody

import (
	"errors"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// move drives Passes with a clock.
type move struct {
	Passes
	t   *testing.T
	v   host.Volume
	now time.Time
}

func newMove(t *testing.T) *move {
	t.Helper()
	return &move{t: t, v: host.Volume{Made: true, Turn: 3, Move: host.MoveFetch}, now: time.Unix(1000, 0)}
}

func (m *move) next() PassStep { return m.Next(m.v, 0, m.now) }

// pass makes the pass that has to be due.
func (m *move) pass(took time.Duration, err error) {
	m.t.Helper()
	if step := m.next(); !step.Start {
		m.t.Fatalf("step = %+v, want a start", step)
	}
	m.now = m.now.Add(took)
	m.End(err, m.now)
}

func TestPassesUntilLittleIsLeft(t *testing.T) {
	for name, seconds := range map[string][]time.Duration{
		"a short pass":  {60, 10, 1},
		"no gain":       {60, 50},
		"enough passes": {640, 320, 160, 80, 40, 20},
	} {
		m := newMove(t)
		for _, took := range seconds {
			m.pass(took*time.Second, nil)
		}
		if step := m.next(); step.Start || !step.State.Near || step.State.Done {
			t.Errorf("%s: step = %+v, want a copy that is near", name, step)
		}
	}
}

func TestOnlyTheLastPassCompletes(t *testing.T) {
	m := newMove(t)
	m.next()
	m.v.Move = host.MoveFinish
	if step := m.next(); !step.Cancel {
		t.Errorf("step = %+v, want the end of the pass from before the freeze", step)
	}
	m.End(nil, m.now) // it was faster than its cancellation
	m.pass(time.Second, nil)
	if step := m.next(); step.Start || !step.State.Done {
		t.Errorf("step = %+v, want a complete copy", step)
	}
	m.v.Turn++
	if step := m.next(); step.State.Done || step.State.Near {
		t.Errorf("step = %+v in the next turn, want no report of the last", step)
	}
}

func TestPassOfAnEarlierTurnDoesNotCount(t *testing.T) {
	for name, end := range map[string]func(*move) bool{
		"another turn": func(m *move) bool { m.v.Turn++; return m.next().Cancel },
		"a stop":       func(m *move) bool { return m.Stop() },
	} {
		m := newMove(t)
		m.v.Move = host.MoveFinish
		m.next()
		isCancelled := end(m)
		m.End(nil, m.now)
		if step := m.next(); !isCancelled || step.State.Done || !step.Start {
			t.Errorf("%s: cancelled = %t, step = %+v, want a new pass", name, isCancelled, step)
		}
	}
}

func TestFailingLastPassLetsTasksGoOn(t *testing.T) {
	m := newMove(t)
	m.pass(time.Second, nil)
	m.v.Move = host.MoveFinish
	for i := range maxFailures {
		m.pass(time.Second, errors.New("no route"))
		step := m.next()
		if step.Start || step.State.Near != (i < maxFailures-1) || step.State.Problem != "no route" {
			t.Fatalf("step = %+v after %d failures", step, i+1)
		}
		m.now = step.Timer
	}
}

func TestSealedCopyNeedsNoPassAfterARestart(t *testing.T) {
	m := newMove(t)
	m.v.Move = host.MoveFinish
	if step := m.Next(m.v, m.v.Turn, m.now); step.Start || !step.State.Done {
		t.Errorf("step = %+v, want a complete copy", step)
	}
}
