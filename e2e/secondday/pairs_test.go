//go:build e2e

package secondday

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestPairsOnData draws pairs of operations on a volume with a standby, with a death between or right after them.
func TestPairsOnData(t *testing.T) {
	runDay(t, pairSteps(), fromEnv(t, "SEED", rand.IntN(1e6)), fromEnv(t, "STEPS", 6))
}

// TestPairsWithConversion takes a single pair, since a volume that is in the pool once stays there.
func TestPairsWithConversion(t *testing.T) {
	steps := slices.DeleteFunc(pairSteps(), func(s step) bool { return !strings.HasPrefix(s.name, "convert,") })
	runDay(t, steps, fromEnv(t, "SEED", rand.IntN(1e6)), 1)
}

// action is an operation on data, which returns as soon as it is reported complete, or a death.
type action struct {
	name string
	run  func(*pair)

	needsWorker bool // the others also run while the worker is dead
	moves       bool // the volume to the other node
	hitsPrimary bool // it is meant for a worker that has the volume
	automatic   bool // it needs automatic failover
}

var operations = []action{
	{name: "snapshot", run: func(p *pair) { p.snapshot(p.app, p.slot) }},
	{name: "backup", run: func(p *pair) { p.backup(p.app, p.slot) }},
	{name: "backup-to-target", run: (*pair).backUpToTarget},
	{name: "export", run: (*pair).export},
	{name: "restore-snapshot", run: func(p *pair) { restoreSnapshot(p.day, p.app) }},
	{name: "restore", run: func(p *pair) { restore(p.day, p.app) }},
	{name: "restore-from-target", run: (*pair).restoreFromTarget},
	{name: "import", run: (*pair).importArchive},
	{name: "reset", run: func(p *pair) { reset(p.day, p.app) }},
	{name: "convert", run: (*pair).convert},
	{name: "move", needsWorker: true, moves: true, run: func(p *pair) { p.swap("move", "--to", p.otherNode(p.slot.node)) }},
	{name: "switchover", needsWorker: true, moves: true, run: func(p *pair) { p.swap("promote") }},
	{name: "delete", needsWorker: true, run: settled(func(d *day, a *app) { d.remove(a); d.bringBack(a) })},
	{name: "restore-deleted", needsWorker: true, run: settled(restoreDeleted)},
	{name: "remove-kept", needsWorker: true, run: settled(removeKept)},
}

var deaths = []action{
	{name: "kill-warren", run: func(p *pair) { p.restartPrimary((*harness.Node).KillWarren) }},
	{name: "reboot", run: func(p *pair) { p.restartPrimary(p.powerOff) }},
	{name: "worker-dies", run: func(p *pair) { p.loseWorker(func() bool { return false }) }},
	{name: "promote", hitsPrimary: true, run: func(p *pair) { p.loseWorker(p.promote) }},
	{name: "failover", hitsPrimary: true, automatic: true, run: func(p *pair) { p.loseWorker(p.awaitFailover) }},
}

// settled is for the operations that end with an apply, which is complete when the app runs.
func settled(run func(*day, *app)) func(*pair) {
	return func(p *pair) {
		run(p.day, p.app)
		p.settle(p.app)
	}
}

func pairSteps() (all []step) {
	isPlain := func(a *app) bool { return a.way == &byFile && a.storage == oneVolume }
	add := func(actions ...action) {
		var names []string
		for _, x := range actions {
			names = append(names, x.name)
		}
		all = append(all, step{strings.Join(names, ","), isPlain, func(d *day, a *app) { d.takePair(a, actions) }})
	}
	for _, first := range operations {
		for _, second := range operations {
			for _, death := range deaths {
				add(first, death, second)
				add(first, second, death)
			}
		}
	}
	return all
}

// pair is the state of one step of TestPairsOnData.
type pair struct {
	*day
	app       *app
	slot      *slot
	archive   saved // the last export
	targetDir string
	atTarget  saved // the last backup there that was asked for
	previous  action
	// revive brings the worker back. It is nil while that runs.
	revive func()
	// rereads check the copies that the operations have made.
	rereads []func()
}

func (d *day) takePair(a *app, actions []action) {
	p := &pair{day: d, app: a, slot: a.slots[1], targetDir: d.newDir("target")}
	if node := d.firstNode(actions); node != p.slot.node { // a volume that moves with a standby arrives in the pool
		d.moveTo(a, p.slot, node)
	}
	var witnesses []*harness.Node
	if slices.ContainsFunc(actions, func(x action) bool { return x.automatic }) {
		witnesses = []*harness.Node{d.addWitnessNode(), d.addWitnessNode()}
		d.setStandby(a, automaticStandby)
	} else {
		d.setStandby(a, manualStandby)
	}
	target := d.addTarget(p.slot, "m", p.targetDir)
	p.prepare()

	for _, x := range actions {
		if x.needsWorker {
			p.reviveWorker()
		}
		d.note("%s, with the volume on %s", x.name, p.slot.node)
		x.run(p)
		p.previous = x
	}
	p.reviveWorker()
	p.check()

	d.ctl("delete", "-f", target, "--wait")
	d.setStandby(a, manualStandby)
	for _, n := range witnesses {
		d.removeWitnessNode(n)
	}
}

// firstNode returns where the volume starts. Only the worker can stay dead, since the operator works on the manager.
func (d *day) firstNode(actions []action) string {
	node := "w"
	for _, x := range actions {
		if x.hitsPrimary {
			return node
		}
		if x.moves {
			node = d.otherNode(node)
		}
	}
	return []string{"m", "w"}[d.rand.IntN(2)]
}

// prepare makes a copy of each kind. The standby then gets rows that they lack, which give it away if it undoes a restore.
func (p *pair) prepare() {
	p.slot.snapshots, p.slot.backups = nil, nil
	p.snapshot(p.app, p.slot)
	p.backup(p.app, p.slot)
	p.backUpToTarget()
	p.export()
	p.rereads = nil
	p.awaitNewRow(p.app)
	written := time.Now()
	p.Await("the standby has newer rows than the backups", func() bool { return p.copyTime(p.slot).After(written) })
	p.awaitStandbys(p.app)
}

// check looks at the live data, at the newest snapshot and backups, and at what the standby makes of it all.
func (p *pair) check() {
	p.note("the checks")
	p.settle(p.app)
	p.awaitStandbys(p.app)
	if all := p.slot.snapshots; len(all) > 0 {
		last := all[len(all)-1]
		p.replaceData(p.app, p.slot, last.contents, "volume", "restore", p.slot.volume, last.name)
		p.settle(p.app)
	}
	for _, made := range p.slot.backups[1:] {
		p.replaceData(p.app, p.slot, made.contents, p.sealed("volume", "restore", p.slot.volume, "--from", made.name)...)
		p.settle(p.app)
	}
	for _, reread := range p.rereads {
		reread()
		p.settle(p.app)
	}
	p.swapNodes(p.app)
}

func (p *pair) backUpToTarget() {
	var list string
	rows := p.app.rows.copied(p.slot.number, func() {
		p.ctl("backup", "run", "offsite", "--timeout", "80s")
		list = p.ctl(p.sealed("backup", "list", p.targetDir, "volume/"+p.slot.volume)...)
	})
	newest := regexp.MustCompile(`volume/\S+ +(\w+)`).FindStringSubmatch(list)
	if newest == nil {
		p.T.Fatalf("exit code 0, but the target has no backup:\n%s", list)
	}
	p.atTarget = saved{newest[1], rows}
	p.rereads = append(p.rereads, p.restoreFromTarget)
}

// restoreFromTarget names its backup, since the target makes another one of a volume that is created again.
func (p *pair) restoreFromTarget() {
	p.replaceData(p.app, p.slot, p.atTarget.contents,
		"volume", "restore", p.slot.volume, "--from", "backuptarget/offsite", "--backup", p.atTarget.name)
}

func (p *pair) export() {
	file := p.path(fmt.Sprintf("export-%d.tar", p.next()))
	p.archive = saved{file, p.app.rows.copied(p.slot.number, func() { p.ctl("volume", "export", p.slot.volume, "-o", file) })}
	p.rereads = append(p.rereads, p.importArchive)
}

func (p *pair) importArchive() {
	p.replaceData(p.app, p.slot, p.archive.contents, "volume", "import", p.slot.volume, p.archive.name)
}

func (p *pair) convert() {
	p.T.Log(strings.TrimSpace(p.ctl("volume", "convert", p.slot.volume)))
	if st := p.volume(p.slot.volume).Status; st.Storage() == v1.StoragePlain {
		p.T.Fatalf("exit code 0, but volume %s is on plain storage", p.slot.volume)
	}
}

// swap runs a verb that takes the volume to the other node.
func (p *pair) swap(verb string, flags ...string) {
	p.ctl(append([]string{"volume", verb, p.slot.volume}, flags...)...)
	p.slot.node, p.slot.snapshots = p.otherNode(p.slot.node), nil
}

func (p *pair) restartPrimary(kill func(*harness.Node)) {
	n := p.node(p.slot.node)
	kill(n)
	p.start(n)
	p.awaitNodes()
}

// loseWorker switches the worker off. If it has the volume, takeOver reports whether the standby has taken its place.
// Otherwise the worker returns at once, and nothing may be lost.
func (p *pair) loseWorker(takeOver func() bool) {
	end := p.killWorker()
	revive := func() {
		end()
		p.awaitNodes()
	}
	p.revive = revive
	if p.slot.node != "w" {
		return
	}
	next, _ := p.app.rows.progress()
	had := p.app.rows.expected(p.slot.number)
	if !takeOver() {
		p.reviveWorker()
		return
	}
	p.app.rows.mayLose(p.slot.number, p.volume(p.slot.volume).Status.Standby.Failover.CopyTime, next)
	p.slot.node, p.slot.snapshots = "m", nil
	p.awaitServing(p.app, "m")
	p.revive = func() {
		revive()
		p.checkDiverged(p.slot, had)
	}
}

func (p *pair) reviveWorker() {
	if p.revive != nil {
		p.revive()
		p.revive = nil
	}
}

// promote agrees to the loss of the latest writes, and to nothing else.
func (p *pair) promote() bool {
	p.awaitWorkerDown()
	_, all, code := p.try("volume", "promote", p.slot.volume)
	if code == 0 {
		p.T.Fatalf("exit code 0, want a question or a refusal\n%s", all)
	}
	p.T.Log(strings.TrimSpace(all))
	if !strings.Contains(all, "loses what was written after") || strings.Contains(all, "may undo the last restore") {
		return false
	}
	p.ctl("volume", "promote", p.slot.volume, "--yes")
	return true
}

// awaitFailover waits until the standby has taken over, or the volume says why it will not. After a switchover it must.
func (p *pair) awaitFailover() (done bool) {
	p.awaitWorkerDown()
	p.Await(p.slot.volume+" fails over, or says why not", func() bool {
		st := p.volume(p.slot.volume).Status
		done = st.Node == "m"
		_, hasCopy := st.Standby.CopyTime(time.Now())
		canTakeOver := p.previous.moves || hasCopy && st.Standby.Fenceable()
		return done || st.Move.To == "" && !canTakeOver
	})
	p.T.Logf("%s has failed over: %t", p.slot.volume, done)
	return done
}
