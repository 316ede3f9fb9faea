package main

import "slices"

const (
	conformance = "DiskConformance$"
	powerCuts   = "CustodyPowerCuts$"
	custody     = "runtime/host/volumes/custody/"
)

func allMutants() []mutant { return slices.Concat(mutants, custodyMutants) }

func (m mutant) testPackage() string {
	if m.test == conformance {
		return machine
	}
	return simulation
}

var custodyMutants = []mutant{
	{"custody: an old view freezes and thaws", custody + "own.go", "s.v.Turn <= s.Frozen.Turn", "s.v.Turn == s.Frozen.Turn", conformance},
	{"custody: a task gets frozen data", custody + "own.go", "	if s.Frozen.Turn != 0 {", "	if s.Frozen.Turn < 0 {", conformance},
	{"custody: the old node thaws as it clears", custody + "copy.go", "return s.once(Action{Verb: Stop, At: s.place(k)})",
		"return s.once(Action{Verb: SetFreeze, At: s.place(k)})", powerCuts},
	{"custody: an unsealed copy is installed", custody + "own.go", "isSealed := s.Copy.HasMark &&", "isSealed := s.Copy.Exists &&", conformance},
	{"custody: a copy that is to be kept is installed", custody + "own.go", "s.Copy.HasMark && !s.Copy.Mark.WasCopy", "s.Copy.HasMark", conformance},
	{"custody: lost data is created again", custody + "own.go", "case s.v.Made:", "case s.v.Made && s.goal != Use:", conformance},
	{"custody: a deleted volume is not kept", custody + "own.go", "	case s.v.Ends == host.RemoveData:", `	case s.v.Ends != "":`, powerCuts},
	{"custody: a step removes the data that it replaces", custody + "replace.go",
		"rename(s.place(Own), Place{Kind: Snapshot, ID: s.id, Name: dir.Mark.Replaced})", "rename(s.place(Own), s.place(Remains))", powerCuts},
	{"custody: a power cut between the renames loses the turn", custody + "replace.go", "max(mark.Turn, was.Turn)", "mark.Turn", conformance},
	{"custody: a step leaves the standby's copy in force", custody + "replace.go", "ready.or(s.once(Action{Verb: Outdate, At: s.place(Own)}, ",
		"ready.or(s.once(", "FailoverUndoesNoRestore$"},
	{"custody: diverged data is overwritten", custody + "copy.go", "if s.takesAnything() {", "if s.goal == Follow {", powerCuts},
	{"custody: a copy from before a failover is cleared", custody + "copy.go", "s.copyPredatesFailover() || s.Copy.Mark.WasCopy", "s.Copy.Mark.WasCopy", conformance},
	{"custody: an old view clears", custody + "copy.go", "case d.Mark.Turn >= s.v.Turn:", "case d.Mark.Turn < 0:", conformance},
	{"custody: an old view unseals", custody + "copy.go", "if s.Copy.Mark.Turn > s.v.Turn {", "if s.Copy.Mark.Turn < 0 {", conformance},
	{"custody: a sealed copy is written", custody + "copy.go", "	if !s.Copy.HasMark {\n", "	if !s.Copy.HasMark || s.goal == Receive {\n", powerCuts},
	{"custody: a standby seals half a copy", custody + "copy.go", "if s.v.Standby.Here {", "if s.v.Standby.Here && s.Label.Whole {", conformance},
	{"custody: an early pass completes a move", custody + "passes.go", `p.done = "", 0, r.isLast`, `p.done = "", 0, true`, powerCuts},
}
