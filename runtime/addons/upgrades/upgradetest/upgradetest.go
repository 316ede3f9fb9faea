// Package upgradetest upgrades a fake machine.
package upgradetest

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/host/fake"
)

// Release says how a version of Warren behaves on a machine. The zero value works.
type Release struct {
	// Built orders versions that differ only after the +. Without it, each is newer than the program that it finds.
	Built        time.Time
	Refused      bool
	FailsAtStart bool
	// FailsAfter is how long it runs after each start while it is unconfirmed; 0 means for ever.
	FailsAfter time.Duration
}

// Upgrader implements host.Upgrader with the decisions of a real node, and keeps the Facts of its machine true.
type Upgrader struct {
	Releases map[string]Release
	// CurrentOrder returns the order as a majority of the managers has it; ok is false if none answers.
	CurrentOrder func() (order v1.UpgradeOrder, ok bool)
	// Restart has to end the node's process, and to call Boot when the next one starts. Only Step and Withdraw call it.
	Restart func()
	// OnChange is called when the report or the Facts may have changed.
	OnChange func()

	machine    *fake.Machine
	node       upgrade.Node
	disk       upgrade.State
	order      v1.UpgradeOrder
	refused    bool
	restarting bool
	started    time.Time
	nextStep   time.Time
}

const upgradeStepTime = time.Second

// NewUpgrader returns the Upgrader of a machine, whose present version is the installed one.
func NewUpgrader(m *fake.Machine) *Upgrader {
	installed := upgrade.Program{Version: m.Info.Version}
	return &Upgrader{Releases: map[string]Release{}, machine: m, node: upgrade.Node{Base: installed}}
}

// Boot chooses the program at each start of the node's process.
func (u *Upgrader) Boot() {
	if u.disk.Trial.Exists() && u.Releases[u.disk.Trial.Version].FailsAtStart {
		u.disk.GoBack(upgrade.Certain, "it did not start")
	}
	u.node.State = u.disk
	u.restarting = false
	u.started = u.machine.Now()
	u.nextStep = u.started.Add(upgradeStepTime)
	u.describe()
}

func (u *Upgrader) describe() {
	facts := &u.machine.Info
	facts.Version, facts.FallbackVersion = u.node.Base.Version, u.node.Fallback()
	if u.node.Trial.Exists() {
		facts.Version = u.node.Trial.Version
	}
}

// Follow implements host.Upgrader.
func (u *Upgrader) Follow(order v1.UpgradeOrder) v1.UpgradeReport {
	if order != u.order {
		u.order = order
		u.refused = false
		u.nextStep = u.machine.Now().Add(upgradeStepTime)
	}
	report := u.node.Plan(order).Report
	switch {
	case u.restarting && report.State != "":
		report.State = v1.UpgradeTrying
	case u.refused:
		report.State, report.Message = v1.UpgradeRefused, "its signature is not valid"
	}
	return report
}

// Next returns when Step has something to do.
func (u *Upgrader) Next() (at time.Time, ok bool) {
	trial := u.node.Trial
	switch {
	case u.restarting:
		return at, false
	case u.node.Plan(u.order).Action != upgrade.Wait, trial.Exists() && !trial.Passed:
		return u.nextStep, true
	default:
		return u.crashTime()
	}
}

func (u *Upgrader) crashTime() (at time.Time, ok bool) {
	after := u.Releases[u.node.Trial.Version].FailsAfter
	return u.started.Add(after), after > 0
}

// Step does what is due. It is for a node whose process runs.
func (u *Upgrader) Step() {
	now := u.machine.Now()
	if at, ok := u.Next(); !ok || at.After(now) {
		return
	}
	u.nextStep = now.Add(upgradeStepTime)
	if at, ok := u.crashTime(); ok && !at.After(now) {
		u.disk.GoBack(upgrade.Certain, "it crashed")
		u.restart()
		return
	}
	if current, ok := u.CurrentOrder(); !ok || current != u.order {
		return
	}
	switch plan := u.node.Plan(u.order); plan.Action {
	case upgrade.Restart:
		u.disk = plan.Next
		u.restart()
		return
	case upgrade.Save:
		u.disk = plan.Next
	case upgrade.Fetch:
		u.fetch()
	}
	if trial := &u.disk.Trial; trial.Exists() && now.Sub(u.started) >= time.Duration(trial.Probation) {
		trial.Passed = true
	}
	u.node.Saved(u.disk)
	u.describe()
	u.OnChange()
}

func (u *Upgrader) fetch() {
	order, release := u.order, u.Releases[u.order.Version]
	u.refused = release.Refused
	if release.Refused {
		return
	}
	if release.Built.IsZero() {
		release.Built = u.node.Base.Built.Add(time.Hour)
	}
	u.disk.Staged = upgrade.Program{
		Attempt: order.Attempt, Image: order.Image, Version: order.Version, Built: release.Built, Dir: order.Attempt,
	}
}

// Withdraw ends a trial without blame, as the guard does after a long outage.
func (u *Upgrader) Withdraw() {
	if u.disk.Trial.Exists() && !u.restarting {
		u.disk.GoBack(upgrade.Blameless, "no manager answered")
		u.restart()
	}
}

func (u *Upgrader) restart() {
	u.restarting = true
	u.Restart()
}
