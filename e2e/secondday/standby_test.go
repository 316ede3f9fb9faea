//go:build e2e

package secondday

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/volumes"
)

const (
	manualStandby    = "{every: 10s}"
	automaticStandby = "{every: 10s, failover: Automatic, maxLoss: 1m}"
	// failoverTime is how soon the help promises that an app serves again.
	failoverTime = time.Minute
)

// standbySteps leave the app with a standby, which later steps meet.
var standbySteps = []step{
	{"switchover", canHaveStandby, switchover},
	{"promote", canHaveStandby, promote},
	{"failover-death", canHaveStandby, func(d *day, a *app) { d.failOver(a, d.killWorker) }},
	{"failover-cut", canHaveStandby, func(d *day, a *app) { d.failOver(a, d.cutWorker) }},
}

// withStandby returns steps like the named ones that give the app a standby first, and take it away afterwards.
func withStandby(names ...string) (all []step) {
	for _, name := range names {
		plain := steps[slices.IndexFunc(steps, func(s step) bool { return s.name == name })]
		fits := func(a *app) bool { return canHaveStandby(a) && (plain.fits == nil || plain.fits(a)) }
		all = append(all, step{"standby-" + name, fits, func(d *day, a *app) {
			d.setStandby(a, manualStandby)
			plain.run(d, a)
			d.settle(a)
			d.awaitStandbys(a)
			d.swapNodes(a) // which shows what the copies have
			d.setStandby(a, "")
		}})
	}
	return all
}

func canHaveStandby(a *app) bool { return !a.way.converted() || a.storage == sharedVolume }

// remedy returns the command that why recommends when the app's data is lost.
func (a *app) remedy() string {
	if a.standby != "" {
		return "volume promote"
	}
	return "volume restore"
}

// slotsWithVolume includes the slots that have no task now.
func (d *day) slotsWithVolume(a *app) (all []*slot) {
	for _, number := range slices.Sorted(maps.Keys(a.slots)) {
		if s := a.slots[number]; harness.Find[v1.Volume](d.site.manager, "volumes", s.volume) != nil {
			all = append(all, s)
		}
	}
	return all
}

// setStandby changes the standby in the app's manifest, and waits until the nodes have followed.
func (d *day) setStandby(a *app, standby string) {
	d.note("%s: standby %q", a.name, standby)
	a.standby = standby
	d.deliver(a)
	d.awaitStandbys(a)
	d.settle(a)
	if standby != "" {
		return
	}
	for _, s := range d.slotsWithVolume(a) {
		id := v1.DataID(s.volume, d.volume(s.volume).Metadata.UID)
		d.Await("the copy of "+s.volume+" is kept", func() bool { return slices.Contains(d.kept(s.volume), id) })
		d.ctl("volume", "rm", "--kept", id)
		d.Await("the copy of "+s.volume+" is removed", func() bool {
			_, err := os.Stat(volumes.DataPath(d.node(d.otherNode(s.node)).DataDir, ".coming-"+id))
			return os.IsNotExist(err) && d.volume(s.volume).Status.Standby.Node == ""
		})
	}
}

// awaitStandbys waits until the other node could take over each volume of an app as its manifest asks.
func (d *day) awaitStandbys(a *app) {
	d.T.Helper()
	if a.standby == "" {
		return
	}
	for _, s := range d.slotsWithVolume(a) {
		var last string
		d.Await(fmt.Sprintf("%s is ready to take over %s", d.otherNode(s.node), s.volume), func() bool {
			st := d.volume(s.volume).Status.Standby
			if problem := st.Obstacle + st.Copy.Message; problem != "" && problem != last {
				d.note("the standby of %s: %s", s.volume, problem)
				last = problem
			}
			hasCopy := st.Node == d.otherNode(s.node) && st.OnTime()
			canRun := st.Obstacle == "" && len(st.MissingImages) == 0
			return hasCopy && canRun && st.Fenceable() == (a.standby == automaticStandby)
		})
	}
}

// swapNodes promotes the standbys of an app whose nodes work, which loses nothing.
func (d *day) swapNodes(a *app) {
	for _, s := range d.slotsWithVolume(a) {
		d.ctl("volume", "promote", s.volume)
		s.node, s.snapshots = d.otherNode(s.node), nil
	}
	d.settle(a)
}

// switchover drains the app's node. The tasks of apps without a standby stay, so the command may time out.
func switchover(d *day, a *app) {
	d.setStandby(a, manualStandby)
	node := d.anySlot(a).node
	if _, all, code := d.try("node", "drain", node, "--timeout", "10s"); code != 0 && code != 4 {
		d.T.Fatalf("exit code %d, want 0 or 4\n%s", code, all)
	}
	for _, s := range d.slotsWithVolume(a) {
		d.Await(s.volume+" leaves "+node, func() bool { return d.volume(s.volume).Status.Node != node })
		if s.node == node {
			s.node, s.snapshots = d.otherNode(node), nil
		}
	}
	d.settle(a)
	d.awaitNewRow(a)
	d.uncordon(node)
}

// uncordon ends a drain. Any volume with a standby may have left the node by then.
func (d *day) uncordon(node string) {
	d.ctl("node", "uncordon", node)
	for _, a := range d.installed() {
		for _, s := range a.slots {
			if a.standby == "" || s.node != node {
				continue
			}
			var v *v1.Volume
			d.Await(s.volume+" is not moving", func() bool {
				v = harness.Find[v1.Volume](d.site.manager, "volumes", s.volume)
				return v == nil || v.Status.Move.To == ""
			})
			if v != nil && v.Status.Node != node {
				s.node, s.snapshots = v.Status.Node, nil
			}
		}
	}
}

// fault takes the worker away, and returns a function that brings it back.
type fault func() (end func())

func (d *day) killWorker() (end func()) {
	d.powerOff(d.worker)
	return func() { d.start(d.worker) }
}

func (d *day) cutWorker() (end func()) {
	d.note("w is cut off")
	harness.Must(d.T, d.worker.Cut())
	return func() {
		d.note("w is back")
		harness.Must(d.T, d.worker.Heal())
	}
}

// promote lets the standby take over from a dead node on a command.
func promote(d *day, a *app) {
	d.setStandby(a, manualStandby)
	d.losePrimary(a, d.killWorker, func([]v1.Task) {
		d.awaitWorkerDown()
		d.awaitWhy(a, "volume promote")
		for _, s := range d.slotsWithVolume(a) {
			_, all, code := d.try("volume", "promote", s.volume)
			if code == 0 || !strings.Contains(all, "loses what was written after") {
				d.T.Fatalf("exit code %d, want a refusal that names the loss\n%s", code, all)
			}
			d.ctl("volume", "promote", s.volume, "--yes")
		}
	})
}

// failOver lets the standby take over without a command. The site has three managers meanwhile.
func (d *day) failOver(a *app, fail fault) {
	witnesses := []*harness.Node{d.addWitnessNode(), d.addWitnessNode()}
	d.setStandby(a, automaticStandby)
	outage := d.losePrimary(a, fail, func(writers []v1.Task) {
		for _, s := range d.slotsWithVolume(a) {
			d.Await(s.volume+" fails over", func() bool { return d.volume(s.volume).Status.Node == "m" })
			for _, t := range writers {
				if t.Spec.Slot == s.number && syscall.Kill(t.Status.PID, 0) == nil {
					d.T.Fatalf("two writers: %s has failed over while %s still runs", s.volume, t.Metadata.Name)
				}
			}
		}
	})
	if outage > failoverTime {
		d.T.Errorf("%s served again after %s, want at most %s", a.service(), outage, failoverTime)
	}
	d.setStandby(a, manualStandby)
	for _, n := range witnesses {
		d.removeWitnessNode(n)
	}
}

// removeWitnessNode takes the vote away first, since the last two managers have no majority without each other.
func (d *day) removeWitnessNode(n *harness.Node) {
	d.ctl("node", "cordon", n.Name) // as a worker it would get tasks
	d.ctl("node", "demote", n.Name)
	d.Await(n.Name+" is a worker", func() bool {
		node := harness.Find[v1.Node](d.site.manager, "nodes", n.Name)
		return node != nil && node.Status.Role == v1.RoleWorker
	})
	d.ctl("node", "rm", n.Name, "--force")
	d.powerOff(n)
	d.Await(n.Name+" is gone", func() bool { return harness.Find[v1.Node](d.site.manager, "nodes", n.Name) == nil })
}

func (d *day) addWitnessNode() *harness.Node {
	n := d.Add(fmt.Sprint("x", d.next()))
	token := strings.TrimSpace(d.ctl("token", "create", "--role", "witness"))
	d.note("%s joins", n.Name)
	n.Start("join", d.manager.APIAddress(), "--token", token, "--node-name", n.Name, "--listen", n.APIAddress())
	d.manager.AwaitNodes(v1.NodeReady, n.Name)
	return n
}

// losePrimary runs an app on the worker, which then fails. takeOver gets the old tasks, and returns when m has
// the volumes. Only rows after the reported copy may be missing there, and the returning worker must keep them all.
func (d *day) losePrimary(a *app, fail fault, takeOver func(writers []v1.Task)) (outage time.Duration) {
	slots := d.slotsWithVolume(a)
	for _, s := range slots {
		if s.node != "w" {
			d.moveTo(a, s, "w")
		}
	}
	d.awaitNewRow(a)
	written := time.Now()
	for _, s := range slots {
		d.Await("the copy of "+s.volume+" has rows from w", func() bool { return d.copyTime(s).After(written) })
	}
	d.awaitStandbys(a)

	writers, failed := d.tasks(a), time.Now()
	end := fail()
	next, _ := a.rows.progress()
	had, promised := map[*slot]ledger{}, map[*slot]time.Time{}
	for _, s := range slots {
		had[s], promised[s] = a.rows.expected(s.number), d.copyTime(s)
	}
	takeOver(writers)
	for _, s := range slots {
		copied := d.volume(s.volume).Status.Standby.Failover.CopyTime
		if promised[s].After(copied) {
			copied = promised[s]
		}
		a.rows.mayLose(s.number, copied, next)
		s.node, s.snapshots = "m", nil
	}
	d.awaitNewRow(a)
	outage = time.Since(failed)
	d.T.Logf("%s serves again after %.1fs", a.service(), outage.Seconds())

	d.awaitServing(a, "m")
	change(d, a) // which must not wait for the old tasks
	d.awaitServing(a, "m")
	end()
	d.awaitNodes()
	d.settle(a)
	d.awaitStandbys(a)
	for _, s := range slots {
		d.checkDiverged(s, had[s])
	}
	return outage
}

// awaitServing waits until all replicas answer on a node. Unlike settle, it allows for old tasks on a dead node.
func (d *day) awaitServing(a *app, node string) {
	d.T.Helper()
	d.Await(fmt.Sprintf("%s answers on %s with version %d", a.service(), node, a.version), func() bool {
		isOther := func(t v1.Task) bool {
			return t.Spec.Node != node || !d.checkRows(a, t) || versionOf(t) != a.version
		}
		return len(slices.DeleteFunc(d.tasks(a), isOther)) == a.replicas
	})
}

// restoreByName restores a lost volume that has a standby, which a restore of a whole directory refuses. The standby's
// copy may be newer than the backup, so it must be kept.
func (d *day) restoreByName(s *slot, file string) {
	before := d.kept(s.volume + "-diverged")
	d.ctl(d.sealed("volume", "restore", s.volume, "--from", file)...)
	harness.Must(d.T, os.Remove(file))
	if after := d.kept(s.volume + "-diverged"); len(after) != len(before)+1 {
		d.T.Fatalf("kept copies of %s = %q, want one more than %q", s.volume, after, before)
	}
}

// copyTime returns the time before which the standby is said to have all rows, or zero.
func (d *day) copyTime(s *slot) time.Time {
	now := time.Now()
	at, _ := d.volume(s.volume).Status.Standby.CopyTime(now)
	return at
}

// checkDiverged fails the test unless the worker has kept its data from before a failover, and then removes that.
func (d *day) checkDiverged(s *slot, want ledger) {
	id := v1.DataID(s.volume+"-diverged", d.volume(s.volume).Status.Standby.Failover.Turn)
	d.Await("volume kept lists "+id, func() bool {
		out := d.manager.Try("volume", "kept").Out // the node may not answer yet
		return strings.Contains(out, id)
	})
	if err := want.compare(d.keptRows(id)); err != nil {
		d.T.Fatalf("%s %v", id, err)
	}
	d.ctl("volume", "rm", "--kept", id)
}

// keptRows returns the keys of the rows in kept data of the worker.
func (d *day) keptRows(id string) (keys []string) {
	text, err := os.ReadFile(filepath.Join(volumes.KeptDataPath(d.worker.DataDir, id), "data", "rows"))
	if os.IsNotExist(err) { // no task has started since a reset
		return nil
	}
	harness.Must(d.T, err)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) == 3 { // row NUMBER KEY
			keys = append(keys, words[2])
		}
	}
	return keys
}
