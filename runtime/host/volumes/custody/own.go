package custody

import (
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The stages of the node that has the volume.

// recordFreeze keeps tasks away from the data during a move, and lets them back in a later turn.
func recordFreeze(s *state) Step {
	if s.Frozen.Err != nil || s.v.Turn <= s.Frozen.Turn {
		return Step{}
	}
	switch {
	case s.v.Move == host.MoveFreeze:
		return s.try(Action{Verb: SetFreeze, At: s.place(Own), Turn: s.v.Turn})
	case s.v.Move == "" && s.Frozen.Turn != 0:
		return s.try(Action{Verb: SetFreeze, At: s.place(Own)})
	}
	return Step{}
}

func refuseFrozen(s *state) Step {
	if s.Frozen.Turn != 0 {
		return failf("it is moving to another node")
	}
	return fail(s.Frozen.Err)
}

// install makes a sealed copy the data of the volume.
func install(s *state) Step {
	isSealed := s.Copy.HasMark && !s.Copy.Mark.WasCopy
	// A broken pool may hide data, but none that is newer than the copy of the volume's last move.
	hasJustArrived := s.Copy.Mark.Turn != 0 && s.Copy.Mark.Turn+1 == s.v.Turn
	isFree := !s.Own.MayExist() || !s.Own.Exists && s.Hidden != nil && hasJustArrived
	if !isSealed || !isFree {
		return Step{}
	}
	return rename(s.place(Copy), s.place(Own))
}

// checkData fails unless the data is complete, or has never existed and may be made.
func checkData(s *state) Step {
	name := s.v.Name
	kept, stray := named(s.Listing.Kept, name), named(s.Listing.Own, name)
	switch {
	case s.Own.MayExist():
		return fail(s.Own.problem())
	case s.Others == nil:
		return listOthers(s)
	case s.v.Made:
		return fail(Lost(s.Own.Path, s.Listing.Namesakes(s.id)))
	case s.v.Adopt != "":
	case len(kept) > 0: // the leader gives it back as soon as it knows, which it may not yet
		return failf("an earlier volume %s left the kept data %s; warrenctl volume adopt %[1]s DATA takes it over, and "+
			"warrenctl volume reset %[1]s starts empty", name, strings.Join(kept, " and "))
	case len(stray) > 0:
		return failf("the node has unused data of an earlier volume %s; warrenctl volume adopt %[1]s %s takes it over, and "+
			"warrenctl volume reset %[1]s starts empty", name, strings.Join(stray, " or "))
	}
	return Step{}
}

// problem returns why tasks cannot use a directory that may exist.
func (d Dir) problem() error {
	if d.Unreadable != nil {
		return d.Unreadable
	}
	return d.Defect
}

// Namesakes returns the data that other volumes with the name in an ID have left.
func (l Listing) Namesakes(id string) []string {
	name, _ := v1.ParseDataID(id)
	stray := slices.DeleteFunc(named(l.Own, name), func(other string) bool { return other == id })
	return append(stray, named(l.Kept, name)...)
}

// Lost returns the error for missing data. A recovered cluster may know a volume that was deleted since, so it names
// the data of volumes with the same name.
func Lost(path string, namesakes []string) error {
	err := fmt.Errorf("%w: %s is missing; if its disk is not mounted, mount it", ErrLost, path)
	if len(namesakes) == 0 {
		return err
	}
	return fmt.Errorf("%w; the node has %s of volumes with this name, which warrenctl volume adopt takes over", err, strings.Join(namesakes, ", "))
}

// storeRecords puts the records of the volume beside its data. Data that cannot be marked, as on a full disk, is used
// or kept all the same.
func storeRecords(s *state) Step {
	isCurrent := s.v.Records == "" || s.v.Records == s.Own.Mark.Records
	isComplete := s.Own.Exists && s.Own.Defect == nil
	if isCurrent || !isComplete || s.v.Ends == host.RemoveData {
		return Step{}
	}
	mark := s.Own.Mark
	mark.Records = s.v.Records
	return s.try(writeMark(s.place(Own), mark))
}

// refuseExisting fails if lost data has come back before the run.
func refuseExisting(s *state) Step {
	if s.Own.MayExist() && len(s.events) == 0 {
		return failf("%s exists again", s.Own.Path)
	}
	return Step{}
}

// create makes the data, from the beginning if that was interrupted. It gets its name when all of it is on disk.
func create(s *state) Step {
	if s.Own.Exists {
		return Step{}
	}
	at, mark := s.place(New), s.newMark()
	mark.Records = s.v.Records
	return s.once(Action{Verb: Prepare, At: at}, Action{Verb: Fill, At: at}, writeMark(at, mark)).or(rename(at, s.place(Own)))
}

// fillReset gives data that was reset its initial content, unless files have come meanwhile.
func fillReset(s *state) Step {
	if !s.Own.Mark.Unfilled {
		return Step{}
	}
	mark := s.Own.Mark
	mark.Unfilled = false
	filled := Step{Action: writeMark(s.place(Own), mark)}
	if s.Own.HasNoFiles {
		return s.once(Action{Verb: Fill, At: s.place(Own)}).or(filled)
	}
	return filled
}

// adopt takes over the data that spec.adopt names.
func adopt(s *state) Step {
	if s.Own.Exists || s.v.Adopt == "" {
		return Step{}
	}
	from, dir, ok := s.findAdopted()
	if !ok {
		available := append(named(s.Listing.Own, s.v.Name), s.Listing.Kept...)
		return failf("there is no data %s to adopt; available: %s", s.v.Adopt, orNone(available))
	}
	mark := dir.Mark
	mark.Adopted, mark.Step, mark.Replaced = s.v.Adopt, 0, "" // steps are counted by the cluster, which may be a new one
	mark.Ancestors = s.ancestors(from.ID, dir.Mark)
	return fail(dir.problem()).or(s.once(Action{Verb: Prepare, At: from}, writeMark(from, mark))).or(s.takeOver(from))
}

// findAdopted returns the data that spec.adopt means. A volume that has adopted it before, and was deleted, has left
// it under its own ID.
func (s *state) findAdopted() (_ Place, _ Dir, ok bool) {
	id := s.v.Adopt
	if kept := s.Others[id].Kept; kept.MayExist() {
		return Place{Kind: Kept, ID: id}, kept, true
	}
	if slices.Contains(named(s.Listing.Own, s.v.Name), id) {
		return Place{Kind: Own, ID: id}, s.Others[id].Own, true
	}
	later := slices.DeleteFunc(named(s.Listing.Kept, s.v.Name), func(other string) bool {
		return !s.Others[other].Kept.Mark.hasAdopted(id)
	})
	if len(later) != 1 {
		return Place{}, Dir{}, false
	}
	return Place{Kind: Kept, ID: later[0]}, s.Others[later[0]].Kept, true
}

// takeOver makes marked data the volume's, with its snapshots.
func (s *state) takeOver(from Place) Step {
	last := rename(from, s.place(Own))
	if from.ID == s.id {
		return last
	}
	return s.try(Action{Verb: Rename, From: Place{Kind: Snapshots, ID: from.ID}, At: s.place(Snapshots)}).or(last)
}

// maxAncestors keeps marks and the headers of backups small.
const maxAncestors = 32

// ancestors returns those of the data with an ID once the volume has taken it over.
func (s *state) ancestors(id string, m Mark) []string {
	all := slices.Clone(m.Ancestors)
	name, _ := v1.ParseDataID(id)
	if name == s.v.Name && id != s.id && !slices.Contains(all, id) {
		all = append(all, id)
	}
	return all[max(0, len(all)-maxAncestors):]
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// removeUnfinished removes what an interrupted create or reset has left.
func removeUnfinished(s *state) Step {
	return s.once(Action{Verb: Remove, At: s.place(New)}, Action{Verb: Remove, At: s.place(Empty)})
}

// retire takes the data of a deleted volume out of use.
func retire(s *state) Step {
	notes := Action{Verb: Remove, At: s.place(Notes)}
	switch {
	case s.Own.Unreadable != nil:
		return fail(s.Own.Unreadable)
	case s.v.Ends == host.RemoveData:
		return s.once(Action{Verb: Remove, At: s.place(Own)}, notes, Action{Verb: Remove, At: s.place(Snapshots)})
	case s.Own.Exists:
		return rename(s.place(Own), s.place(Kept))
	}
	return s.once(notes)
}
