package custody

import (
	"slices"
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// A step replaces the data by two renames: the present directory becomes a snapshot, and another takes its place. In
// between the data is missing, so no task starts. The mark of the new directory has the turn of the step, which tells
// after a power cut whether there is anything left to do.

// TimeLayout is that of the times in the names of snapshots.
const TimeLayout = "20060102-150405"

// takeWantedCopy turns the copy of a standby that the step asks for into stray data, which it can take.
func takeWantedCopy(s *state) Step {
	id := s.v.Step.Data
	h := s.Others[id]
	isFree := id == s.id || h.IsUnclaimed
	isOnlyCopy := !h.Own.MayExist() && !h.Kept.MayExist()
	if !isFree || !isOnlyCopy {
		return Step{}
	}
	at := Place{Kind: Copy, ID: id}
	toStray := rename(at, Place{Kind: Own, ID: id})
	if h.Label.Whole {
		mark := s.newMark()
		mark.Volume, mark.UID = v1.ParseDataID(id)
		return s.once(Action{Verb: Verify, At: at}, writeMark(at, mark)).or(toStray)
	}
	if h.hasCopyHalfAdopted() {
		return toStray
	}
	return Step{}
}

// replace puts other data in the place of the volume's.
func replace(s *state) Step {
	step, own := s.v.Step, s.Own
	switch {
	case own.Unreadable != nil:
		return fail(own.Unreadable)
	case own.Mark.Step == step.Turn:
		return Step{}
	case own.Mark.Step > step.Turn: // the node has an old view of the cluster, or the data is from another cluster
		return failf("a later step has put the data in place; if it comes from another cluster, remove step from the mark in %s", own.Path)
	case step.Data == s.id && !s.Kept.MayExist():
		return reclaim(s)
	case own.Exists && step.Action == v1.ActionAdopt:
		return failf("volume %s has received its own data in the meantime", s.v.Name)
	case own.HasData && own.IsSeparate:
		return failf("%w: the data in %s is a separate disk, which cannot be renamed; unmount it first", host.ErrNotPossible, own.Path)
	}
	from, dir, ready := s.replacement()
	if own.HasData {
		ready = ready.or(s.once(Action{Verb: Stop, At: s.place(Own)}))
	}
	marked := ready.or(s.once(Action{Verb: Outdate, At: s.place(Own)}, writeMark(from, s.stepMark(from, dir.Mark))))
	switch {
	case own.HasData:
		return marked.or(rename(s.place(Own), Place{Kind: Snapshot, ID: s.id, Name: dir.Mark.Replaced}))
	case own.Exists:
		return marked.or(rename(s.place(Own), s.place(Remains)))
	}
	return marked.or(s.takeOver(from))
}

// replacement returns the data that the step puts in place, and what it takes to have that ready.
func (s *state) replacement() (Place, Dir, Step) {
	if s.v.Step.Action == v1.ActionEmpty {
		return s.place(Empty), s.Empty, s.once(Action{Verb: Prepare, At: s.place(Empty)})
	}
	id := s.v.Step.Data
	kind, dir, form := s.Others[id].Unused()
	if kind == "" {
		return Place{}, dir, failf("there is no kept data %s; available: %s", id, orNone(s.Listing.Kept))
	}
	from, ready := Place{Kind: kind, ID: id}, fail(dir.problem())
	if form == v1.KeptStray { // a task that a recovery has left may still write there
		ready = ready.or(s.once(Action{Verb: Stop, At: from}))
	}
	return from, dir, ready.or(s.once(Action{Verb: Prepare, At: from}))
}

// stepMark returns the mark that the replacement gets, given the one that it has.
func (s *state) stepMark(from Place, was Mark) Mark {
	step, mark := s.v.Step, s.newMark()
	mark.Step, mark.Turn, mark.Adopted = step.Turn, max(s.Own.Mark.Turn, s.v.Standby.Failover), s.v.Adopt
	mark.Unfilled = step.Action == v1.ActionEmpty || was.Unfilled
	mark.Ancestors, mark.Records = s.ancestors(from.ID, was), was.Records
	switch {
	case s.Own.HasData && step.Action == v1.ActionEmpty:
		mark.Replaced = s.freeName("before-reset")
	case s.Own.HasData:
		mark.Replaced = s.freeName("before-restore")
	case was.Step == step.Turn && was.UID == s.v.UID: // the power was cut between the renames
		mark.Replaced, mark.Turn = was.Replaced, max(mark.Turn, was.Turn)
	}
	return mark
}

// freeName returns a name for a new snapshot: a prefix and the time, and a number if several are made in one second.
func (s *state) freeName(prefix string) string {
	base := prefix + "-" + s.now.Format(TimeLayout)
	name := base
	for n := 2; slices.Contains(s.Listing.Snapshots, name); n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	return name
}

// reclaim takes over stray data that is the volume's own: a recovered cluster did not know that it had come to this
// node. It is also how a user accepts damaged data.
func reclaim(s *state) Step {
	if !s.Own.Exists {
		return fail(Lost(s.Own.Path, s.Listing.Namesakes(s.id)))
	}
	at, mark := s.place(Own), s.Own.Mark
	mark.Step, mark.Replaced, mark.Turn = s.v.Step.Turn, "", s.v.Turn // the cluster has forgotten the later turns
	return fail(s.Own.Defect).or(s.once(Action{Verb: Prepare, At: at}, Action{Verb: Outdate, At: at})).or(Step{Action: writeMark(at, mark)})
}
