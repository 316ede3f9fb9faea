package custody

import (
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Goal is what a run has to achieve. All but Inspect need the volume for themselves.
type Goal string

// The goals.
const (
	Inspect  Goal = "inspect"   // say whether the data is here
	Hold     Goal = "hold"      // the same, with the freeze and the records that the cluster asks for
	Use      Goal = "use"       // have data that a task may mount
	Recreate Goal = "recreate"  // fill lost data anew
	Replace  Goal = "replace"   // carry out a step
	Retire   Goal = "retire"    // keep or remove the data of a deleted volume
	Clear    Goal = "clear"     // have nothing of a volume that is elsewhere
	Receive  Goal = "receive"   // have a copy that a pass of a move may write
	Follow   Goal = "follow"    // have a copy that a round of a standby may write
	KeepCopy Goal = "keep copy" // the same, after the present one has become kept data
	Seal     Goal = "seal"      // make the copy ready to replace the data
)

// GoalOf returns what a view of the cluster asks of the node.
func GoalOf(v host.Volume) Goal {
	isHere := v.Move == "" || v.Move == host.MoveFreeze
	switch {
	case v.Ends != "":
		return Retire
	case isHere && v.Step.Turn != 0 && v.Step.Action != v1.ActionHold:
		return Replace
	case isHere:
		return Hold
	case v.Standby.Here:
		return Follow
	case v.Move == host.MoveClear:
		return Clear
	}
	return Receive
}

// stage returns the next step in one matter, or the zero Step if that is settled.
type stage func(*state) Step

// stagesOf returns the stages of a goal. Each is reached only when those before it are settled.
func stagesOf(goal Goal, isHidden bool) []stage {
	switch goal {
	case Inspect:
		return []stage{install, checkData}
	case Hold:
		return []stage{recordFreeze, install, checkData, storeRecords}
	case Use:
		return []stage{recordFreeze, refuseFrozen, install, checkData, adopt, create, fillReset}
	case Recreate:
		return []stage{refuseExisting, create}
	case Replace:
		return []stage{listOthers, install, takeWantedCopy, keepWholeCopy, replace}
	case Retire:
		return []stage{removeUnfinished, install, storeRecords, retire}
	case Clear:
		return []stage{keepDiverged, keepOutdatedCopy, removeLeftovers}
	case Receive:
		return []stage{refuseLaterCopy, keepDiverged, keepOutdatedCopy, recycle, prepareCopy, unseal}
	case Follow:
		if isHidden {
			return []stage{refuseLaterCopy, checkPlainCopy, prepareCopy, unseal}
		}
		return []stage{refuseLaterCopy, refuseRestored, keepDiverged, keepOutdatedCopy, recycle, prepareCopy, labelCopy, unseal, seed}
	case KeepCopy:
		return []stage{keepWholeCopy, prepareCopy, seed}
	case Seal:
		return []stage{seal}
	}
	return []stage{func(*state) Step { return failf("unknown goal %q", goal) }}
}

// Wanted is a goal for a volume, as the node last saw that.
type Wanted struct {
	Goal   Goal
	Volume host.Volume
}

// OnDisk is what the node has of a volume.
type OnDisk struct {
	Holding
	// These are only read once a step has asked for them, so that a look at all volumes takes linear time. Others has
	// the data that the volume may take, by ID, and is nil before.
	Listing Listing
	Others  map[string]Holding
}

// Event is an action of the present run, and how it has ended.
type Event struct {
	Action
	Err error
}

// Step is an action, a request for more of OnDisk, or else the end of a run: a failure if Err is set.
type Step struct {
	Action
	NeedsOthers bool
	Err         error
}

func (s Step) isSettled() bool { return s.Verb == "" && !s.NeedsOthers && s.Err == nil }

// or returns s, or the next step if s is settled.
func (s Step) or(next Step) Step {
	if s.isSettled() {
		return next
	}
	return s
}

func fail(err error) Step { return Step{Err: err} }

func failf(format string, args ...any) Step { return fail(fmt.Errorf(format, args...)) }

// state is the input of Next.
type state struct {
	*OnDisk
	goal   Goal
	v      *host.Volume
	id     string
	events []Event
	now    time.Time
}

// Next returns the next step towards a goal. events are the earlier actions of the same run, and stand for the effects
// that a scan does not show.
func Next(w *Wanted, d *OnDisk, events []Event, now time.Time) Step {
	s := &state{OnDisk: d, goal: w.Goal, v: &w.Volume, id: w.Volume.ID(), events: events, now: now.UTC().Truncate(time.Second)}
	if i := slices.IndexFunc(events, func(e Event) bool { return e.Err != nil && !e.IsOptional }); i >= 0 {
		return giveUp(s).or(fail(events[i].Err))
	}
	for _, stage := range stagesOf(w.Goal, d.Hidden != nil) {
		step := stage(s)
		if step.Verb != "" && s.did(step.Action) { // as when a directory is both in the pool and outside
			return fail(errors.New(step.String() + " had no effect"))
		}
		if !step.isSettled() {
			return step
		}
	}
	return Step{}
}

func listOthers(s *state) Step { return Step{NeedsOthers: s.Others == nil} }

// giveUp removes half-made data after a failure, since the disk may need the space.
func giveUp(s *state) Step {
	if !s.did(Action{Verb: Prepare, At: s.place(New)}) {
		return Step{}
	}
	return s.try(Action{Verb: Remove, At: s.place(New)})
}

func (s *state) place(k Kind) Place { return Place{Kind: k, ID: s.id} }

func (s *state) did(a Action) bool {
	return slices.ContainsFunc(s.events, func(e Event) bool { return e.Verb == a.Verb && e.From == a.From && e.At == a.At })
}

// once returns the first of some actions that this run has yet to take.
func (s *state) once(actions ...Action) Step {
	for _, a := range actions {
		if !s.did(a) {
			return Step{Action: a}
		}
	}
	return Step{}
}

// try is like once, for an action whose failure does not end the run.
func (s *state) try(a Action) Step {
	a.IsOptional = true
	return s.once(a)
}

// rename returns a step whose effect the next scan has to show.
func rename(from, to Place) Step { return Step{Action: Action{Verb: Rename, From: from, At: to}} }

func writeMark(at Place, m Mark) Action { return Action{Verb: WriteMark, At: at, Mark: &m} }

// newMark returns the mark of data that the volume gets now.
func (s *state) newMark() Mark { return Mark{Volume: s.v.Name, UID: s.v.UID, Made: s.now} }
