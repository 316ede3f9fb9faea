package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// TestWitness lets a witness watch a shop that gets good and bad releases while things around it fail.
func TestWitness(t *testing.T) {
	each(t, func(seed uint64) error { return witnessed(seed, (*shopDay).fault).verdict() })
}

// TestWitnessOfUnpluggedManagers is a separate test, since mutants depend on the random draws of TestWitness.
func TestWitnessOfUnpluggedManagers(t *testing.T) {
	each(t, func(seed uint64) error {
		if seed%5 != 1 { // to save time
			return nil
		}
		return witnessed(seed/5, (*shopDay).unplugManagers).verdict()
	})
}

// TestOutageBehindMigrationIsPosted has a renamed till wait for a migration, which waits for a database that is down.
func TestOutageBehindMigrationIsPosted(t *testing.T) {
	if err := witnessed(535, (*shopDay).fault).verdict(); err != nil {
		t.Error(err)
	}
}

// TestRelapseIsPostedWithNextMessage has a till pass one check just before the outage of its database is posted.
func TestRelapseIsPostedWithNextMessage(t *testing.T) {
	if err := witnessed(149, (*shopDay).fault).verdict(); err != nil {
		t.Error(err)
	}
}

// shopDay is the random story of a shop.
type shopDay struct {
	*witness
	faultsEnd time.Time
	// renames is set if the shop renames its services and changes its networks.
	renames bool
	// scarce is set if releases may leak or flood, and calm if nothing else is wrong with them or what they need.
	scarce, calm bool
}

func witnessed(seed uint64, fault func(*shopDay)) *witness { return newShopDay(seed).live(fault) }

func newShopDay(seed uint64) *shopDay {
	way := []string{byGit, byApply, byKiosk, byGit, byApply, byBundle}[seed%6]
	return &shopDay{witness: newWitness(newAppSite(seed, way)), renames: seed%5 == 0}
}

func (d *shopDay) live(fault func(*shopDay)) *witness {
	d.hold = d.way != byApply && d.chance(150)
	if d.hold {
		d.tell("onFailure is Hold")
	}
	d.release(d.firstVersions())
	d.pass(v1.DefaultMonitor + time.Minute)
	for range 1 + d.rng.IntN(2) {
		d.release(d.nextVersions())
		if d.renames && d.chance(200) {
			d.pass(d.seconds(2 * time.Minute))
			d.renumber()
		}
		if !d.calm && d.chance(300) {
			d.pass(d.seconds(2 * time.Minute))
			d.outage(d.wanted["till"].needs, d.faultTime(3*time.Minute))
		}
		for range d.rng.IntN(3) {
			d.pass(d.seconds(90 * time.Second))
			fault(d)
		}
		d.pass(d.seconds(10 * time.Minute))
	}
	d.pass(max(d.faultsEnd.Sub(d.now), 0) + v1.DefaultMonitor)
	d.awaitRepair()
	if !d.calm && d.chance(250) { // what runs may still be unable to start
		d.powerCut()
		d.pass(2 * steadyTime)
		d.awaitRepair()
	}
	return d.witness
}

// seconds returns a random time in whole seconds.
func (d *shopDay) seconds(limit time.Duration) time.Duration {
	return d.upTo(limit).Truncate(time.Second) + time.Second
}

// faultTime returns how long a fault lasts that begins now.
func (d *shopDay) faultTime(limit time.Duration) time.Duration {
	length := d.seconds(limit)
	if end := d.now.Add(length); end.After(d.faultsEnd) {
		d.faultsEnd = end
	}
	return length
}

func (d *shopDay) release(apps []app) {
	for d.err == nil && !d.managers.quorate() {
		d.pass(time.Second)
	}
	if err := d.ship(apps...); err != nil {
		d.fail("user: %v", err)
	}
}

// firstVersions returns a database, a till that needs it or the bank, a sign that needs nothing, and at times a
// one-shot migration as Compose files have it.
func (d *shopDay) firstVersions() []app {
	db := app{name: "db", version: 1, volume: true, data: "files", schema: 1}
	till := app{name: "till", version: 1, data: "sales", schema: 1, needs: db.name}
	till.volume = d.chance(500)
	till.hostPath = d.renames && !till.volume
	till.waits = d.chance(400)
	till.liveness = d.chance(200)
	sign := app{name: "sign", version: 1, replicas: 1 + d.rng.IntN(2), unchecked: d.chance(400)}
	for _, a := range []*app{&db, &till, &sign} {
		if d.chance(300) {
			a.stopTime = d.seconds(80 * time.Second)
		}
	}
	if d.scarce {
		db.writes, db.priority = databaseWrites, 2*d.rng.IntN(2)
	}
	afterDB := []v1.Dependency{{Service: db.name}}
	switch d.rng.IntN(4) {
	case 0: // the manifest does not say what the till needs
	case 1:
		till.needs = bank
	case 2:
		till.dependsOn = afterDB
	case 3:
		migrate := app{name: "migrate", version: 1, oneShot: true, data: till.data, schema: 1, needs: db.name}
		migrate.dependsOn = afterDB
		till.dependsOn = []v1.Dependency{{Service: migrate.name, Condition: v1.DependsCompleted}}
		return []app{db, migrate, till, sign}
	}
	return []app{db, till, sign}
}

// nextVersions returns new versions of some applications.
func (d *shopDay) nextVersions() (apps []app) {
	for len(apps) == 0 {
		for _, name := range []string{"db", "till", "sign"} {
			if d.chance(500) {
				continue
			}
			a := d.nextVersion(d.wanted[name].app)
			apps = append(apps, a)
			if b := d.wanted["migrate"]; b != nil && b.data == a.data {
				migrate := b.app
				migrate.version, migrate.schema = a.version, a.schema
				apps = append(apps, migrate)
			}
		}
	}
	if d.renames {
		a := &apps[d.rng.IntN(len(apps))]
		a.renamed = !a.renamed
	}
	return apps
}

func (d *shopDay) renumber() {
	d.tell("the networks change")
	excuseOneRestart(d.Cluster)
	d.Configure(func(s *v1.ClusterSpec) {
		s.TaskNetwork = fmt.Sprintf("10.%d.0.0/16", 80+2*d.releases)
		s.ServiceNetwork = fmt.Sprintf("10.%d.0.0/16", 81+2*d.releases)
	})
}

func (d *shopDay) nextVersion(a app) app {
	a.version++
	a.bug = ""
	a.imageDelay = 0
	bugs := []bug{crashesAtStart, exitsZero, crashesSoon, crashesLate}
	if !a.unchecked { // without a check nobody can know that a process hangs
		bugs = append(bugs, neverAnswers, hangsSoon, hangsLate)
	}
	if d.calm {
		bugs = nil
	}
	if d.scarce {
		bugs = append(bugs, a.greedyBugs(d.wanted["db"].app)...)
	}
	migrates := 600
	if d.chance(350) {
		a.bug = bugs[d.rng.IntN(len(bugs))]
		migrates = 150
	}
	if a.data != "" && d.chance(migrates) {
		a.schema++
	}
	if !d.calm && d.chance(80) {
		a.imageDelay = d.faultTime(15 * time.Minute)
	}
	return a
}

func (d *shopDay) fault() {
	i := d.rng.IntN(len(d.nodes))
	happens := func(what string, limit time.Duration) time.Duration {
		length := d.faultTime(limit)
		d.tell("%s for %s", what, length)
		return length
	}
	switch node := d.nodes[i].name; d.rng.IntN(14) {
	case 0:
		d.outage("db", d.faultTime(3*time.Minute))
	case 1, 2:
		d.Reboot(i, happens(node+" is off", 4*time.Minute))
	case 3, 4:
		d.Cut(i, happens(node+" has no network", 4*time.Minute))
	case 5:
		d.RestartAgent(i, happens("warren is down on "+node, 3*time.Second))
	case 6:
		d.outage(byGit, d.faultTime(8*time.Minute))
	case 7:
		d.tell("the leader is replaced")
		d.managers.ReplaceLeader()
	case 8:
		d.managers.KillAll(happens("all managers are down", 2*time.Minute))
	case 9:
		d.powerCut()
	case 10, 11:
		reason := diskFaults[d.rng.IntN(len(diskFaults))]
		d.FailDisk(i, reason, happens("the disk of "+node+" is "+string(reason), 6*time.Minute))
	case 12:
		meta.SetEntry(&d.stopped, node, d.now)
		d.StopAgent(i, happens("warren is stopped on "+node, 20*time.Second))
	case 13:
		d.Flap(i, 30*time.Second, happens("the link of "+node+" flaps", 4*time.Minute))
	}
}

func (d *shopDay) unplugManagers() {
	length := d.faultTime(6 * time.Minute)
	d.tell("the managers are unplugged for %s", length)
	d.UnplugManagers(length)
	for _, n := range d.nodes {
		d.reportOnReturn(n)
	}
}

// reportOnReturn does what the journal of a real node does when it reconnects. A simulated agent has none, and would
// wait out the backoff of its failed commits.
func (d *shopDay) reportOnReturn(n *node) {
	d.timers.set(d.now.Add(time.Second), func() {
		if n.cut {
			d.reportOnReturn(n)
			return
		}
		n.trigger("agent/tasks", "")
	})
}

func (d *shopDay) powerCut() {
	length := d.faultTime(30 * time.Second)
	d.tell("the power is cut for %s", length)
	d.PowerCut(length, 40*time.Second)
}
