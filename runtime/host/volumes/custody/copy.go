package custody

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The stages of a node whose volume is elsewhere.

// DivergedSuffix ends the name of data that a node has put aside.
const DivergedSuffix = "-diverged"

// refuseLaterCopy protects a copy that was sealed in a turn which the node has forgotten. The volume may be here by now.
func refuseLaterCopy(s *state) Step {
	if s.Copy.Mark.Turn > s.v.Turn {
		return s.failLater(s.Copy)
	}
	return Step{}
}

func (s *state) failLater(d Dir) Step {
	return failf("volume %s has been here since turn %d, but is requested for turn %d", s.v.Name, d.Mark.Turn, s.v.Turn)
}

func refuseRestored(s *state) Step {
	if s.Own.Mark.Step > s.v.Standby.Turn {
		return failf("the node has restored the volume since it became its standby")
	}
	return Step{}
}

// checkPlainCopy lets a standby go on while its pool is broken. The pool may hide data from when the node had the
// volume, unless there is a whole copy of this turn: its round would have put that data aside.
func checkPlainCopy(s *state) Step {
	if !s.Label.Whole || s.Label.Turn != s.v.Standby.Turn || s.copyPredatesFailover() {
		return fail(s.Hidden)
	}
	return Step{}
}

// takesAnything reports whether a user has promoted the standby, which asks for whatever the node has.
func (s *state) takesAnything() bool { return s.v.Move == host.MovePromote }

// keepDiverged turns into kept data what may have writes that exist nowhere else.
func keepDiverged(s *state) Step {
	arrived := s.Own.Mark.Turn
	viewIsOld := arrived != 0 && arrived >= s.v.Turn
	// A recovered cluster may have forgotten a failover. If the freeze cannot be read, its turn is 0, and the data is kept.
	neverHandedOver := s.v.Standby.Turn != 0 && s.Frozen.Turn <= arrived
	hasDiverged := arrived < s.v.Standby.Failover || neverHandedOver
	if !s.Own.MayExist() || viewIsOld || !hasDiverged {
		return Step{}
	}
	if s.takesAnything() {
		return Step{}
	}
	return fail(s.Own.Unreadable).or(s.once(Action{Verb: Stop, At: s.place(Own)})).or(s.keep(s.place(Own)))
}

// keep makes a directory kept data. Its name is not the volume's, so no later volume gets it without asking.
func (s *state) keep(from Place) Step {
	for n := max(s.v.Standby.Failover, 1); ; n++ {
		id := v1.DataID(s.v.Name+DivergedSuffix, n)
		if !slices.Contains(s.Listing.Kept, id) && !slices.Contains(s.Listing.Kept, v1.DataID(s.v.Name+PartialSuffix, n)) {
			return listOthers(s).or(rename(from, Place{Kind: Kept, ID: id}))
		}
	}
}

// copyPredatesFailover reports whether a standby's copy is of data that the volume no longer has. It may be newer than
// the backup from which the site was restored.
func (s *state) copyPredatesFailover() bool {
	return s.Label.Whole && s.Label.Turn < s.v.Standby.Failover
}

// MayHaveLostData reports whether a standby was away while a snapshot took the place of lost data, so that its copy
// has to be kept. In the turn in which that happened, only the primary knows whether the copy is from before.
func (l Label) MayHaveLostData(view host.Standby) bool {
	isFromBefore := l.Turn <= view.Lost && l.Turn < view.Turn
	return view.Lost != 0 && l.Whole && isFromBefore
}

// keepOutdatedCopy keeps a copy from before a failover, or one that was about to be kept when the power was cut.
func keepOutdatedCopy(s *state) Step {
	isOutdated := s.copyPredatesFailover() || s.Copy.Mark.WasCopy
	if !isOutdated || s.takesAnything() || s.didRecycle() {
		return Step{}
	}
	return keepWholeCopy(s)
}

// keepWholeCopy turns the copy into kept data, if it is whole.
func keepWholeCopy(s *state) Step {
	isWhole := s.Label.Whole || s.Label.Undated && s.goal == KeepCopy
	if !isWhole {
		return Step{}
	}
	at, mark := s.place(Copy), s.newMark() // without a turn, so that a power cut leaves no report of a move
	mark.Adopted, mark.WasCopy = s.v.Adopt, true
	return s.once(Action{Verb: Verify, At: at}, writeMark(at, mark)).or(s.keep(at))
}

// removeLeftovers removes the data and the copy, unless they have come in a later turn than the node knows of.
func removeLeftovers(s *state) Step {
	remove := func(k Kind, d Dir) Step {
		switch {
		case !d.Exists:
			return fail(d.Unreadable)
		case d.Mark.Turn >= s.v.Turn:
			return s.failLater(d)
		case k == Own:
			return s.once(Action{Verb: Stop, At: s.place(k)}).or(Step{Action: Action{Verb: Remove, At: s.place(k)}})
		}
		return Step{Action: Action{Verb: Remove, At: s.place(k)}}
	}
	return remove(Own, s.Own).or(remove(Copy, s.Copy)).or(s.once(Action{Verb: Remove, At: s.place(Notes)}))
}

// recycle makes the data that the node has handed over its copy, so that only the changes have to be sent.
func recycle(s *state) Step {
	if s.goal == Follow && s.Own.problem() != nil { // it would pass for a whole copy
		return fail(s.Own.problem())
	}
	if !s.Own.Exists {
		return Step{}
	}
	if s.Own.Mark.Turn >= s.v.Turn {
		return s.failLater(s.Own)
	}
	stopped := s.once(Action{Verb: Stop, At: s.place(Own)})
	switch {
	case s.Own.Defect != nil && s.Own.HasData: // without a sound mark, it may be of a later turn than the node knows of
		return stopped.or(s.keep(s.place(Own)))
	case s.Own.Defect != nil:
		return stopped.or(Step{Action: Action{Verb: Remove, At: s.place(Own)}})
	case s.Copy.Exists:
		return stopped.or(Step{Action: Action{Verb: Remove, At: s.place(Copy)}})
	}
	return stopped.or(rename(s.place(Own), s.place(Copy)))
}

func (s *state) didRecycle() bool { return s.did(rename(s.place(Own), s.place(Copy)).Action) }

// prepareCopy makes sure that there is a copy. For a standby it writes nothing if the last round has left it ready.
func prepareCopy(s *state) Step {
	if s.goal != Receive && s.Copy.HasData && !s.Copy.HasMark {
		return Step{}
	}
	return s.once(s.copyPreparation())
}

func (s *state) copyPreparation() Action {
	return Action{Verb: Prepare, At: s.place(Copy), From: putAside(s.events)}
}

// labelCopy counts recycled data as the first copy of a standby, and no longer what a cancelled move has left.
func labelCopy(s *state) Step {
	label := Action{Verb: WriteLabel, At: s.place(Copy)}
	// Only recycled data has a mark from before the node's last freeze. So it is known after a power cut, too.
	wasFrozen := s.Copy.HasMark && !s.Copy.Mark.WasCopy && s.Copy.Mark.Turn < s.Frozen.Turn
	switch {
	case s.Label.Whole:
	case s.didRecycle() || wasFrozen:
		label.Label = Label{Whole: true, Turn: s.v.Standby.Turn, Time: cmp.Or(s.Frozen.Since, s.Copy.Mark.Made)}
		if s.v.Standby.Set != "" { // nothing has written the data of any volume here since it was handed over
			label.Label.Set = s.v.Standby.Turn
		}
		return s.once(label)
	case s.Label.Undated:
		return s.once(label)
	}
	return Step{}
}

// NextSet returns the Set and the Members of copies after a round that commits them together, given their IDs and present
// labels. The number stays while the members do, so that the status need not change. Otherwise it is fresh.
func NextSet(ids []string, labels []Label, fresh int64) (set int64, members string) {
	if len(ids) < 2 {
		return 0, ""
	}
	set, members = labels[0].Set, strings.Join(ids, ",")
	differs := func(l Label) bool { return l.Set != set || l.Members != members }
	if set == 0 || slices.ContainsFunc(labels, differs) {
		return fresh, members
	}
	return set, members
}

// unseal removes the mark of a copy that is about to be written, so that it is not installed half changed.
func unseal(s *state) Step {
	if !s.Copy.HasMark {
		return Step{}
	}
	return Step{Action: Action{Verb: RemoveMark, At: s.place(Copy)}}
}

// seed begins a new copy from the data that has just been put aside, which saves the link most of the volume.
func seed(s *state) Step {
	kept := putAside(s.events)
	if kept.Kind == "" || s.Label.Whole || !s.did(s.copyPreparation()) {
		return Step{}
	}
	return s.try(Action{Verb: Fill, At: s.place(Copy), From: kept})
}

// seal marks a complete copy. The last pass of a move has just completed it, whereas that of a standby may be old.
func seal(s *state) Step {
	at, mark := s.place(Copy), s.newMark()
	mark.Turn, mark.Adopted = s.v.Turn, s.v.Adopt
	if s.v.Standby.Here {
		return s.once(Action{Verb: Verify, At: at}, writeMark(at, mark))
	}
	return s.once(writeMark(at, mark))
}
