package migrations

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Release 0.2.3 has these texts in the status of a set where later ones have fields.
const (
	// inPart ends the title of a partial revision.
	inPart = " (in part)"
	// failedBefore precedes the original failure in the message of a revision that was applied without it.
	failedBefore = ", because nothing has changed about this failure: "
	// appliedWithout precedes the objects that such a revision lacks.
	appliedWithout = ": applied without its changes to "
	// undoneNote follows the failure in the message of a rollback that has restored credentials.
	undoneNote = "; these credentials have their earlier values again: "
	// keptNote begins the warning of a revision that names what rollbacks to it have kept.
	keptNote = "it has these from later revisions: "
	// keptPrefix precedes the services in the probation of the rollback that runs.
	keptPrefix = "kept/"
)

// parseSetTexts fills in those fields. Without them, a rollback would revert what an earlier one has kept, such as a
// database whose files are newer than its former image.
func parseSetTexts(set *v1.Set) {
	st := &set.Status
	for i := range st.Failed {
		if f := &st.Failed[i]; f.Problem == "" {
			if _, f.Problem, f.LeftOut = strings.Cut(f.Message, failedBefore); !f.LeftOut {
				f.Problem, _, _ = strings.Cut(f.Message, undoneNote)
			}
		}
	}
	for _, v := range versionsOf(st) {
		parseKeptNote(v)
		v.Partial = v.Partial || strings.HasSuffix(v.Title, inPart)
		if v.Partial && len(v.Steps) == 0 {
			v.Steps = leftOutOf(st, v.Number)
		}
	}
	for i := range st.Probations {
		p := &st.Probations[i]
		for j, entry := range p.Services {
			if name, ok := strings.CutPrefix(entry, keptPrefix); ok && p.Since == st.Since {
				p.Services[j], p.Kept = name, true
			}
		}
	}
}

func versionsOf(st *v1.SetStatus) []*v1.SetVersion {
	all := []*v1.SetVersion{&st.Applied, &st.Good}
	if st.Previous != nil {
		all = append(all, st.Previous)
	}
	for i := range st.Failed {
		all = append(all, &st.Failed[i].Version)
	}
	for i := range st.Probations {
		all = append(all, &st.Probations[i].Good)
	}
	return all
}

func parseKeptNote(v *v1.SetVersion) {
	isKeptNote := func(warning string) bool { return strings.HasPrefix(warning, keptNote) }
	i := slices.IndexFunc(v.Files.Warnings, isKeptNote)
	if i < 0 {
		return
	}
	kept := strings.TrimPrefix(v.Files.Warnings[i], keptNote)
	v.Steps = parseSteps(kept, v1.UndoStep{Stays: true, From: "a later revision"})
	if v.Files.Warnings = slices.DeleteFunc(v.Files.Warnings, isKeptNote); len(v.Files.Warnings) == 0 {
		v.Files.Warnings = nil
	}
}

func leftOutOf(st *v1.SetStatus, number int64) []v1.UndoStep {
	for _, f := range st.Failed {
		if f.LeftOut && f.Version.Number == number {
			_, refs, _ := strings.Cut(f.Message, appliedWithout)
			refs, _, _ = strings.Cut(refs, failedBefore)
			return parseSteps(refs, v1.UndoStep{From: "an earlier revision"})
		}
	}
	return nil
}

// parseSteps repeats a step for each KIND/NAME in a list.
func parseSteps(refs string, step v1.UndoStep) (steps []v1.UndoStep) {
	for ref := range strings.FieldsSeq(refs) {
		kind, name, _ := strings.Cut(strings.TrimSuffix(ref, ","), "/")
		for _, k := range v1.Kinds {
			if strings.EqualFold(k.Name, kind) {
				step.Object = meta.Key{Kind: k.Name, Name: name}
				steps = append(steps, step)
			}
		}
	}
	return steps
}
