package backups

import (
	"cmp"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// requestBeforeDeparture asks a series for a backup if its node is about to reboot or upgrade. The request ends with
// the last one that a user has made of this series, so that it changes when that does.
func (p *plan) requestBeforeDeparture(s *v1.BackupSeriesSpec) {
	n, exists := control.Get[v1.Node](p.tx, s.Node)
	if !exists {
		return
	}
	u, _ := control.Get[v1.Upgrade](p.tx, v1.UpgradeName)
	if departure := cmp.Or(policy.RebootDeparture(n), policy.UpgradeDeparture(u, n)); departure != "" {
		s.Request = departure + policy.UsersRequest(s.Request)
	}
}

// requestWithFormerSettings is for a target whose settings are unusable. Its series go on, so a departure waits for them.
func (p *plan) requestWithFormerSettings() {
	for _, s := range seriesOf(p.tx, p.target) {
		if p.tx.Room() > 1 { // the status of the target follows
			control.Modify(p.tx, s, func(s *v1.BackupSeries) { p.requestBeforeDeparture(&s.Spec) })
		}
	}
}
