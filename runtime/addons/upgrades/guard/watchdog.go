package guard

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
)

// limits are counted in ticks of the guard and not read from a clock, so that time in which the whole machine stood
// still does not count.
type limits struct {
	tick    time.Duration
	start   time.Duration // until the first sign of life
	silence time.Duration // between two; the old program should be back before the node is Down
	problem time.Duration // for which the node may say that it does not work
	outage  time.Duration // the same without contact, after its probation
	cure    time.Duration // in which the old program has to work for the new one to be blamed
	stable  time.Duration // after which resets of the machine are forgotten
}

var defaultLimits = limits{
	tick: time.Second, start: 10 * time.Second, silence: 6 * time.Second, problem: 45 * time.Second,
	outage: 5 * time.Minute, cure: 20 * time.Second, stable: time.Hour,
}

const (
	// A process that waits for the processor or a disk gets this many times as long.
	busySilenceFactor = 10
	busyProblemFactor = 2
	// maxRestarts is how often a program may restart itself on probation.
	maxRestarts = 5
)

// verdict is why the guard goes back.
type verdict struct {
	message string
	blame   upgrade.Blame
	// ifCured is added to the blame if the old program works at once.
	ifCured upgrade.Blame
}

func failure(format string, args ...any) *verdict {
	return &verdict{message: fmt.Sprintf(format, args...), blame: upgrade.Certain}
}

// watchdog judges the signs of life of a program.
type watchdog struct {
	limits
	program  string
	last     message
	heard    bool // from the present process
	hasRun   bool // it has worked, or the machine was reset: more than the program has changed since the old one worked
	restarts int

	silentFor, unwellFor, wellFor time.Duration
}

func (w *watchdog) begin(trial upgrade.Trial, l limits) {
	if w.program != trial.Dir {
		*w = watchdog{limits: l, program: trial.Dir, hasRun: trial.Passed || trial.Boot != ""}
	}
	w.heard = false
	w.silentFor = 0
	w.last = message{Problem: notStarted, Passed: trial.Passed}
}

func (w *watchdog) hear(m message) {
	w.last = m
	w.heard = true
	w.silentFor = 0
	if m.Problem == "" {
		w.hasRun = true
		w.unwellFor = 0
		if m.Passed {
			w.restarts = 0
		}
	}
}

// restarted counts a restart that the program has asked for.
func (w *watchdog) restarted() *verdict {
	w.restarts++
	if w.restarts > maxRestarts {
		return failure("it restarted itself %d times", w.restarts)
	}
	return nil
}

func (w *watchdog) isWorried() bool { return w.last.Problem != "" || w.silentFor > w.tick }

// advance lets a tick pass.
func (w *watchdog) advance(busy, leaseEnding bool) *verdict {
	silent, unwell := w.tick, w.tick
	if busy {
		silent /= busySilenceFactor
	}
	if busy && !w.last.CutOff { // a node that misses its managers has finished its start, and is not merely slow
		unwell /= busyProblemFactor
	}
	w.silentFor += silent
	switch {
	case !w.heard && w.silentFor >= w.start:
		return failure("it hung at its start")
	case w.heard && w.silentFor >= w.silence:
		return failure("it hung, and gave no more signs of life")
	case w.last.Problem == "":
		w.wellFor += w.tick
		return nil
	}
	w.unwellFor += unwell
	return w.judgeProblem(leaseEnding && !busy)
}

func (w *watchdog) judgeProblem(urgent bool) *verdict {
	v := &verdict{message: w.last.Problem, blame: upgrade.Possible, ifCured: upgrade.Possible}
	patience := w.problem
	switch {
	case w.last.Passed && w.last.CutOff:
		patience = w.outage
		v.blame, v.ifCured = upgrade.Blameless, upgrade.Likely
	case !w.hasRun && urgent:
		patience = w.silence
	case !w.hasRun:
		v.ifCured = upgrade.Likely
	}
	if w.unwellFor < patience {
		return nil
	}
	return v
}

// excuse starts the wait again.
func (w *watchdog) excuse() { w.silentFor, w.unwellFor = 0, 0 }

// isBusy reports whether a thread of a process runs, or waits for the processor or a disk.
func isBusy(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, thread := range threads {
		stat, _ := os.ReadFile(thread)
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		if bytes.HasPrefix(state, []byte(" R")) || bytes.HasPrefix(state, []byte(" D")) {
			return true
		}
	}
	return false
}
