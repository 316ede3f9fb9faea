package upgrades

import (
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

const (
	// healthInterval is how often health is assessed while it holds the upgrade up. It also changes as time passes.
	healthInterval = 5 * time.Second
	// clockInterval bounds a wait for a time of day, since the clock may be corrected meanwhile.
	clockInterval = 10 * time.Minute
)

func (r *run) pauseHolds() (v1.UpgradeWait, bool) {
	return waitFor(v1.UpgradeWaitPaused, nil, "it is paused"), r.upgrade.Spec.Paused
}

func (r *run) windowHolds() (v1.UpgradeWait, bool) {
	window, now := r.upgrade.Spec.Window, r.tx.Now()
	if window == nil {
		return v1.UpgradeWait{}, false
	}
	schedule, err := v1.ParseSchedule(window.Schedule, window.TimeZone)
	if err != nil {
		return waitFor(v1.UpgradeWaitRefused, nil, "its window cannot be read: %v", err), true
	}
	opens := schedule.Next(now.Add(-time.Duration(window.Duration)))
	if !opens.After(now) {
		return v1.UpgradeWait{}, false
	}
	return r.waitUntil(v1.UpgradeWaitWindow, "its window opens", opens.In(schedule.Zone())), true
}

func (r *run) waitUntil(reason v1.UpgradeWaitReason, what string, t time.Time) v1.UpgradeWait {
	r.tx.RequeueAfter(min(t.Sub(r.tx.Now()), clockInterval))
	wait := waitFor(reason, nil, "%s at %s", what, t.Format("2006-01-02 15:04 MST"))
	wait.Until = t.UTC()
	return wait
}

func (r *run) healthHolds() (v1.UpgradeWait, bool) {
	if r.upgrade.Spec.IgnoreHealth {
		return v1.UpgradeWait{}, false
	}
	if n := r.first(r.mayHaveDied); n != nil {
		return waitFor(v1.UpgradeWaitNodeSilent, n, "has gone Down since it began to try %s", r.status.Version), true
	}
	key, found := health.ObstacleToRestart(health.InputOf(r.tx))
	if !found {
		return v1.UpgradeWait{}, false
	}
	r.tx.RequeueAfter(healthInterval)
	// The details would change with each crash of a task, and cost a write.
	name := strings.ToLower(key.Kind) + "/" + key.Name
	return waitFor(v1.UpgradeWaitUnhealthy, nil, "%s is not healthy; see warrenctl why %s", name, name), true
}

// mayHaveDied reports whether the new program may be why a node is away, before it has proven itself.
func (r *run) mayHaveDied(n *v1.Node) bool {
	order := n.Status.UpgradeOrder
	hasTried := order.Attempt == r.status.Attempt && order.Step == v1.UpgradeTry
	return isAway(n) && hasTried && isUnconfirmed(n)
}

// managersHold keeps a manager from restarting while the others need it. One of one or two cannot be spared at any
// time, so it restarts if all are there.
func (r *run) managersHold(next *v1.Node) (v1.UpgradeWait, bool) {
	if !votes(next) || next.Status.State != v1.NodeReady {
		return v1.UpgradeWait{}, false
	}
	if cluster, ok := control.Get[v1.Cluster](r.tx, v1.ClusterName); ok && cluster.Status.Turn != "" {
		return waitFor(v1.UpgradeWaitManagers, nil, "the managers restart for a new certificate authority"), true
	}
	missing := policy.MissingManager(r.nodes, next)
	if missing == nil {
		return v1.UpgradeWait{}, false
	}
	return waitFor(v1.UpgradeWaitManagers, missing,
		"is missing as a manager, so a restart of %s would cost the majority", next.Metadata.Name), true
}

// rebootHolds lets a reboot end first. One that has not begun gives way when it sees this wait.
func (r *run) rebootHolds() (v1.UpgradeWait, bool) {
	n := r.first(func(n *v1.Node) bool { return v1.HasRebootTurn(n) && !isAway(n) && !n.Status.RebootOrder.Overdue })
	return waitFor(v1.UpgradeWaitRestart, n, "has its turn to reboot"), n != nil
}

// backupsHold lets the next node make its backups. The stored wait is what asks for them.
func (r *run) backupsHold(next *v1.Node) (v1.UpgradeWait, bool) {
	backups := policy.DepartureBackupsOf(r.tx, next.Metadata.Name, r.status.Since)
	if failing := backups.Failing(); failing != "" && !r.upgrade.Spec.IgnoreHealth {
		r.tx.RequeueAfter(clockInterval)
		return waitFor(v1.UpgradeWaitUnhealthy, next, "waits, because %s", failing), true
	}
	areMade := backups.AreAttempted(policy.UpgradeDeparture(r.upgrade, next))
	return waitFor(v1.UpgradeWaitRestart, next, "makes its backups before it tries %s", r.status.Version), !areMade
}
