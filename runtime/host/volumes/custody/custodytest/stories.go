package custodytest

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// db is the volume of all stories, and earlier the ID of a deleted one with its name.
var db = host.Volume{Name: "db", UID: 7}

const earlier = "db-3"

func own(data, turn int64) dir {
	return dir{at: place(custody.Own, db.ID()), data: data, mark: &custody.Mark{Volume: db.Name, UID: db.UID, Made: start, Turn: turn}}
}

// in returns the same directory in another place.
func (d dir) in(k custody.Kind, id string) dir {
	d.at = place(k, id)
	return d
}

func (d dir) marked(change func(*custody.Mark)) dir {
	change(d.mark)
	return d
}

// whole labels a copy for a turn of the standby.
func (d dir) whole(turn int64) dir {
	d.label = custody.Label{Whole: true, Turn: turn, Time: start}
	return d
}

func unsealed(data int64) dir        { return dir{at: place(custody.Copy, db.ID()), data: data} }
func sealed(data, turn int64) dir    { return own(data, turn).in(custody.Copy, db.ID()) }
func kept(id string, data int64) dir { return own(data, 0).in(custody.Kept, id) }

// want returns a goal in a turn, for a volume that has had data unless a change says otherwise.
func want(goal custody.Goal, turn int64, changes ...func(*host.Volume)) custody.Wanted {
	v := db
	v.Turn, v.Made = turn, true
	for _, change := range changes {
		change(&v)
	}
	return custody.Wanted{Goal: goal, Volume: v}
}

func goals(all ...custody.Wanted) []custody.Wanted { return all }

func isNew(v *host.Volume)   { v.Made = false }
func adopts(v *host.Volume)  { v.Made, v.Adopt = false, earlier }
func records(v *host.Volume) { v.Records = "records" }

func part(step host.MoveStep) func(*host.Volume) { return func(v *host.Volume) { v.Move = step } }

func ends(policy host.ReclaimPolicy) func(*host.Volume) {
	return func(v *host.Volume) { v.Ends = policy }
}

func step(action v1.VolumeAction, data string) func(*host.Volume) {
	return func(v *host.Volume) { v.Step = v1.VolumeStep{Turn: 30, Action: action, Data: data} }
}

// standby makes the node the standby in turn 20.
func standby(v *host.Volume) {
	v.Move, v.Standby.Here, v.Standby.Turn = host.MoveFollow, true, 20
}

func failedOver(v *host.Volume) { v.Standby.Failover = 15 }

var (
	restore = want(custody.Replace, 6, step(v1.ActionReplace, "restore-1"))
	reset   = want(custody.Replace, 6, step(v1.ActionEmpty, ""))
	rejoin  = want(custody.Follow, 16, standby, failedOver)
	receive = want(custody.Receive, 5, part(host.MoveFetch))
)

var stories = map[string]story{
	"the first task creates the data": {goals: goals(want(custody.Use, 0, isNew, records)), after: "own db-7=0 records"},
	"lost data is not created again":  {goals: goals(want(custody.Use, 0)), refusal: "its data is lost"},
	"nothing starts empty beside kept data": {before: []dir{kept(earlier, 1)}, goals: goals(want(custody.Use, 0, isNew)),
		refusal: "left the kept data db-3", after: "kept db-3=1"},
	"nothing starts empty beside stray data": {before: []dir{own(1, 0).in(custody.Own, earlier)}, goals: goals(want(custody.Use, 0, isNew)),
		refusal: "adopt db db-3", after: "own db-3=1"},
	"kept data is adopted": {before: []dir{kept(earlier, 1).marked(func(m *custody.Mark) { m.Step = 50 })},
		goals: goals(want(custody.Use, 0, adopts)), after: "own db-7=1"},
	"records follow the volume": {before: []dir{own(1, 0)}, goals: goals(want(custody.Hold, 0, records)), after: "own db-7=1 records"},

	"a frozen volume gets no task": {before: []dir{own(1, 0)}, goals: goals(want(custody.Hold, 5, part(host.MoveFreeze)), want(custody.Use, 5)),
		refusal: "moving to another node", after: "own db-7=1, frozen:5"},
	"a later turn thaws": {before: []dir{own(1, 0)}, frozen: 5, goals: goals(want(custody.Use, 6)), after: "own db-7=1"},
	"an old view neither freezes nor thaws": {before: []dir{own(1, 0)}, frozen: 5,
		goals:   goals(want(custody.Hold, 3, part(host.MoveFreeze)), want(custody.Use, 4)),
		refusal: "moving to another node", after: "own db-7=1, frozen:5"},
	"a look does not thaw": {before: []dir{own(1, 0)}, frozen: 5, goals: goals(want(custody.Inspect, 6)), after: "own db-7=1, frozen:5"},

	"a move arrives": {before: []dir{unsealed(1)}, goals: goals(receive, want(custody.Seal, 5), want(custody.Use, 6)), after: "own db-7=1 turn:5"},
	"an unsealed copy is not used": {before: []dir{unsealed(1)}, goals: goals(want(custody.Use, 6)),
		refusal: "its data is lost", after: "copy db-7=1 unmarked"},
	"a move unseals the copy of a cancelled one": {before: []dir{sealed(1, 3)}, goals: goals(receive), after: "copy db-7=1 unmarked"},
	"a move back reuses what was left": {before: []dir{own(1, 0), unsealed(2)}, frozen: 3, goals: goals(receive),
		after: "copy db-7=1 unmarked, frozen:3"},
	"an old view does not fetch over the data": {before: []dir{own(1, 7)}, goals: goals(receive), refusal: "since turn 7", after: "own db-7=1 turn:7"},
	"an old view does not unseal":              {before: []dir{sealed(1, 7)}, goals: goals(receive), refusal: "since turn 7", after: "copy db-7=1 turn:7"},
	"leftovers are cleared":                    {before: []dir{own(1, 0), sealed(2, 3)}, frozen: 5, goals: goals(want(custody.Clear, 6)), after: "frozen:5"},
	"an old view clears nothing":               {before: []dir{own(1, 7)}, goals: goals(want(custody.Clear, 6)), refusal: "since turn 7", after: "own db-7=1 turn:7"},

	"a deleted volume is kept": {before: []dir{sealed(1, 5)}, goals: goals(want(custody.Retire, 6, ends(host.KeepData), records)),
		after: "kept db-7=1 turn:5 records"},
	"a deleted volume is removed with its snapshots": {before: []dir{own(1, 0), kept("restore-1", 2)},
		goals: goals(restore, want(custody.Retire, 6, ends(host.RemoveData)))},

	"a restore keeps the data as a snapshot": {before: []dir{own(1, 5), kept("restore-1", 2)}, goals: goals(restore, restore),
		after: "own db-7=2 turn:5 step:30 replaced, snapshot db-7=1"},
	"a reset is filled by the next task": {before: []dir{own(1, 5)}, goals: goals(reset, want(custody.Use, 6)),
		after: "own db-7=0 turn:5 step:30 replaced, snapshot db-7=1"},
	"an old step changes nothing": {before: []dir{own(1, 0).marked(func(m *custody.Mark) { m.Step = 40 })}, goals: goals(reset),
		refusal: "a later step", after: "own db-7=1 step:40"},
	"kept data does not push aside new data": {before: []dir{own(1, 0), kept(earlier, 2)},
		goals: goals(want(custody.Replace, 6, step(v1.ActionAdopt, earlier))), refusal: "its own data", after: "kept db-3=2, own db-7=1"},
	"a restore of lost data keeps the standby's copy": {before: []dir{unsealed(1).whole(10), kept("restore-1", 2)}, goals: goals(restore),
		after: "own db-7=2 step:30, kept db-diverged-1=1 was-copy"},
	"the copy of a deleted volume is adopted": {before: []dir{unsealed(1).in(custody.Copy, earlier).whole(10)},
		goals: goals(want(custody.Replace, 6, step(v1.ActionAdopt, earlier))), after: "own db-7=1 step:30"},
	"a recovered cluster reclaims its data": {before: []dir{own(1, 9)}, goals: goals(want(custody.Replace, 6, step(v1.ActionReplace, "db-7"))),
		after: "own db-7=1 turn:6 step:30"},

	"a standby takes over": {before: []dir{unsealed(1).whole(20)},
		goals: goals(want(custody.Follow, 25, standby), want(custody.Seal, 25, standby), want(custody.Use, 26)), after: "own db-7=1 turn:25"},
	"a standby needs a whole copy": {before: []dir{unsealed(1)}, goals: goals(want(custody.Seal, 25, standby)),
		refusal: "no whole copy", after: "copy db-7=1 unmarked"},
	"data that was handed over is a whole copy at once": {before: []dir{own(1, 0)}, frozen: 5, goals: goals(want(custody.Follow, 6, standby)),
		after: "copy db-7=1 unmarked whole:20, frozen:5"},
	"data from before a failover is not cleared": {before: []dir{own(1, 0)}, frozen: 5, goals: goals(want(custody.Clear, 16, failedOver)),
		after: "kept db-diverged-15=1, frozen:5"},
	"data that was never handed over is kept": {before: []dir{own(1, 0), kept("db-partial-1", 2)},
		goals: goals(want(custody.Clear, 6, func(v *host.Volume) { v.Standby.Turn = 20 })), after: "kept db-diverged-2=1, kept db-partial-1=2"},
	"a copy from before a failover is kept": {before: []dir{unsealed(1).whole(10)}, goals: goals(want(custody.Clear, 16, failedOver)),
		after: "kept db-diverged-15=1 was-copy"},
	"a returning node keeps its data": {before: []dir{own(1, 0), unsealed(2)}, goals: goals(rejoin),
		after: "copy db-7=2 unmarked, kept db-diverged-15=1"},
	"a restored volume is not made a copy": {before: []dir{own(1, 0).marked(func(m *custody.Mark) { m.Step = 30 })}, goals: goals(rejoin),
		refusal: "has restored", after: "own db-7=1 step:30"},

	"a copy was sealed to be kept": {before: []dir{sealed(1, 0).whole(10)}, goals: goals(want(custody.Clear, 16, failedOver)),
		after: "kept db-diverged-15=1 was-copy"},
	"a copy has lost its label to be adopted": {before: []dir{sealed(1, 0).in(custody.Copy, earlier)},
		goals: goals(want(custody.Replace, 6, step(v1.ActionAdopt, earlier))), after: "own db-7=1 step:30"},
}
