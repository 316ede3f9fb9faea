package custody

import (
	"time"

	"warren.io/warren/runtime/host"
)

const (
	// shortPass is the duration of a pass after which tasks may stop for the last one, which takes about as long. After
	// movePasses they stop in any case, since they may write too much for a short one.
	shortPass  = 2 * time.Second
	movePasses = 6
	// passRetry is the wait after a failed pass. Tasks do not wait for the last pass after maxFailures in a row.
	passRetry   = 2 * time.Second
	maxFailures = 5
)

// Passes decides when the destination of a move makes a pass over the data. A pass is a run for Receive, the transfer,
// and for MoveFinish a run for Seal. The zero value is ready, and nothing of it has to survive a restart.
type Passes struct {
	// Copied is the number of bytes of the present pass.
	Copied int64

	turn       int64
	running    *pass
	near, done bool
	number     int           // of the present pass
	failures   int           // in a row
	took       time.Duration // by the previous pass
	problem    string
	retryAt    time.Time
}

type pass struct {
	turn                int64
	began               time.Time
	isLast, isCancelled bool
}

// PassStep is what to do about the passes of a move.
type PassStep struct {
	Start, Cancel bool
	State         host.VolumeState
	// Timer is when to ask again although nothing has happened, or zero.
	Timer time.Time
}

// Next takes a view of the cluster, and the turn for which the copy on disk is sealed.
func (p *Passes) Next(v host.Volume, sealed int64, now time.Time) (step PassStep) {
	isLast := v.Move == host.MoveFinish
	if p.turn != v.Turn {
		p.turn, p.near, p.failures = v.Turn, false, 0
		p.done = sealed == v.Turn // before a restart
	}
	switch r := p.running; {
	case r != nil && (r.turn != v.Turn || isLast && !r.isLast):
		r.isCancelled, step.Cancel = true, true
	case r != nil || p.done || !v.Made:
	case now.Before(p.retryAt):
		step.Timer = p.retryAt
	case isLast || !p.near:
		p.running, step.Start = &pass{turn: v.Turn, began: now, isLast: isLast}, true
		p.number++
	}
	step.State = host.VolumeState{Near: p.near || p.done, Done: p.done, Copied: p.Copied, Pass: p.number, Problem: p.problem}
	if !v.Made { // there is nothing to copy
		step.State = host.VolumeState{Near: true, Done: isLast}
	}
	return step
}

// Stop forgets the move, and reports whether a pass has to be cancelled. End is still due for that.
func (p *Passes) Stop() (cancel bool) {
	*p = Passes{running: p.running}
	if p.running != nil {
		p.running.turn, p.running.isCancelled = -1, true
	}
	return p.running != nil
}

// End takes the result of the running pass.
func (p *Passes) End(err error, now time.Time) {
	r := *p.running
	p.running = nil
	switch took := now.Sub(r.began); {
	case r.turn != p.turn || r.isCancelled && err != nil:
	case err != nil:
		p.problem, p.retryAt = err.Error(), now.Add(passRetry)
		p.failures++
		p.near = p.near && p.failures < maxFailures
	default:
		gainsLittle := p.number >= movePasses || p.took > 0 && took > p.took*3/4
		p.problem, p.failures, p.done = "", 0, r.isLast
		p.near, p.took = p.near || took < shortPass || gainsLittle, took
	}
}
