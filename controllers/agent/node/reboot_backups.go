package node

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// backups returns those that come before the reboot.
func (r *rebootRun) backups() policy.DepartureBackups {
	return policy.DepartureBackupsOf(r.tx, r.Node, r.report.RequiredSince)
}

// awaitsBackups reports whether the turn has yet to make its backups. They follow each wait for an update lock.
func (r *rebootRun) awaitsBackups() bool {
	b := r.backups()
	if r.report.State == v1.RebootRebooting || b.AreTooSlow(r.node.Status.RebootOrder.Until, r.tx.Now()) {
		return false
	}
	return !b.AreAttempted(policy.RebootDeparture(r.node))
}

// renewBackups keeps the backups of a turn that the leader has withdrawn from counting for the next one.
func (r *rebootRun) renewBackups() {
	isOpen, closes := v1.InRebootWindow(r.node, r.tx.Now())
	switch {
	case r.report.State != "":
	case r.report.RequiredSince.IsZero():
		r.report.Since = time.Time{}
	case isOpen && !v1.HasRebootTurn(r.node):
		r.tx.RequeueAfter(r.backups().Renew(&r.report, closes, r.tx.Now()))
	}
}

// seriesChanged runs the controller when a backup of this node has ended or changed its state.
func (c Reboot) seriesChanged(old, new *v1.BackupSeries) []string {
	isOwn := func(s *v1.BackupSeries) bool { return s != nil && s.Spec.Node == c.Node }
	if !isOwn(old) && !isOwn(new) {
		return nil
	}
	return control.One(old, new)
}
