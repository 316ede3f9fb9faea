package guard

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/internal/delay"
)

// ErrCutOff means that a node has no contact with a majority of its managers.
var ErrCutOff = errors.New("it could not reach the cluster")

const (
	notStarted = "it did not finish starting"
	// answerTimeout is how long the API or the agent may take before that is a problem.
	answerTimeout = 10 * time.Second
)

// Vitals are how a node is examined.
type Vitals struct {
	// Probe returns why the node does not work. It also has the agent call Follow.
	Probe func(context.Context) error
	// Key returns the unlock key if that is only in memory.
	Key func() string
}

// Watch examines the node during a trial, or briefly after one. stopped ends when the node is asked to stop.
// The result has to be called with the node's error before the process exits.
func (u *Upgrader) Watch(stopped context.Context, v Vitals) (end func(error)) {
	u.mark(u.node.State)
	ctx, cancel := context.WithCancel(context.WithoutCancel(stopped)) // a stop may hang, too
	switch {
	case u.self.toGuard != nil:
		go u.showLife(ctx, v)
	case u.suspect != nil:
		go u.checkSuspicion(ctx, v)
	}
	announce := func() { u.self.send(message{Event: eventStop}) }
	forget := context.AfterFunc(stopped, announce)
	return func(err error) {
		forget()
		cancel()
		if stopped.Err() != nil {
			announce()
		} else if err != nil {
			u.self.send(message{Event: eventError, Problem: shorten(err.Error())})
		}
	}
}

func (u *Upgrader) probe(ctx context.Context, v Vitals) (err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout/2)
	defer cancel()
	err = v.Probe(ctx)
	u.locked(func() {
		if err == nil && time.Since(u.followed) > answerTimeout {
			err = errors.New("its agent hung")
		}
	})
	return err
}

type finding struct {
	message
	at time.Time
}

// showLife sends signs of life, and counts the probation, until the program is confirmed.
// The probes run beside it, so that the guard can tell a slow answer from a dead process.
func (u *Upgrader) showLife(ctx context.Context, v Vitals) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var latest atomic.Pointer[finding]
	latest.Store(&finding{message{Event: eventAlive, Problem: notStarted}, time.Now()})
	go func() {
		for delay.Sleep(ctx, u.limits.tick) {
			m := message{Event: eventAlive}
			if err := u.probe(ctx, v); err != nil {
				m.Problem, m.CutOff = shorten(err.Error()), errors.Is(err, ErrCutOff)
			}
			m.Key = new(v.Key())
			latest.Store(&finding{m, time.Now()})
		}
	}()
	for worked := time.Duration(0); ctx.Err() == nil; delay.Sleep(ctx, u.limits.tick) {
		var trial upgrade.Trial
		u.locked(func() { trial = u.node.Trial })
		if !trial.Exists() {
			u.self.send(message{Event: eventConfirmed})
			return
		}
		found := *latest.Load()
		if time.Since(found.at) > answerTimeout && found.Problem == "" {
			found.Problem = "its health checks hung"
		}
		found.Passed = trial.Passed
		u.self.send(found.message)
		if found.Problem != "" || trial.Passed {
			continue
		}
		if worked += u.limits.tick; worked >= time.Duration(trial.Probation) {
			u.amend(func(s *upgrade.State) { s.Trial.Passed = s.Trial.Exists() })
		}
	}
}

// checkSuspicion blames the new program for its problem only if the old one does not have it.
func (u *Upgrader) checkSuspicion(ctx context.Context, v Vitals) {
	ctx, cancel := context.WithTimeout(ctx, u.limits.cure)
	defer cancel()
	cured := false
	for !cured && delay.Sleep(ctx, u.limits.tick) {
		cured = u.probe(ctx, v) == nil
	}
	u.amend(func(s *upgrade.State) {
		if cured {
			s.Setback.Blame += u.suspect.ifCured
		}
		u.suspect = nil
	})
}
