package sitebackups

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

func TestDepartureIsNoRequestOfAUser(t *testing.T) {
	n, u := meta.New[v1.Node]("n"), meta.New[v1.Upgrade](v1.UpgradeName)
	n.Status.RebootOrder.Boot, n.Status.Reboot.Boot, n.Status.UpgradeOrder.Step = "boot", "boot", v1.UpgradeFetch
	u.Status.Waiting = v1.UpgradeWait{Reason: v1.UpgradeWaitRestart, Node: "n"}
	reboot, upgrade := policy.RebootDeparture(n), policy.UpgradeDeparture(u, n)
	for _, c := range []struct {
		answered, asked string
		want            bool
	}{
		{"", reboot, false},
		{"12:00", upgrade + "12:00", false},
		{reboot + "12:00", upgrade + "12:00", false},
		{reboot + "12:00", reboot + "13:00", true},
		{reboot + "12:00", "13:00", true},
		{"", "12:00", true},
	} {
		s := meta.New[v1.BackupSeries]("offsite-state")
		s.Status.Request, s.Spec.Request = c.answered, c.asked
		if got := isAskedByUser(s); got != c.want {
			t.Errorf("%q after %q: asked by a user = %v, want %v", c.asked, c.answered, got, c.want)
		}
	}
}
