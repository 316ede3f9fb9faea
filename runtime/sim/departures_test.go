package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// departingSite is a protected site that backs up once a day, and whose database has rows that are in no backup.
func departingSite(t *testing.T, window string) (*backedUpSite, rebootSite, int) {
	t.Helper()
	s, node := protectedSite(t)
	r := withRebootWindow(t, s.Cluster, window)
	for i, n := range s.nodes {
		takeSettings := n.equip
		n.equip = func(a *equipment) {
			takeSettings(a)
			a.BackupSeries = backupHost{s, n}
			if i == 0 {
				a.Node.Role, a.Copies = v1.RoleManager, noCopies{}
			}
		}
		n.boot()
	}
	s.editTarget(t, func(x *v1.BackupTarget) { x.Spec.Every = meta.Duration(24 * time.Hour) })
	must(t, s.Run(2*time.Minute))
	s.rows++
	return s, r, node
}

func (s *backedUpSite) editTarget(t *testing.T, change func(*v1.BackupTarget)) {
	t.Helper()
	o, err := s.store.Get(context.Background(), meta.Key{Kind: v1.BackupTargetKind.Name, Name: "offsite"})
	must(t, err)
	target := meta.CloneOf(o.(*v1.BackupTarget))
	change(target)
	must(t, s.User(store.UpdateOp(target)))
}

// wantBackupAtReboot checks the backups at the instant at which a node goes down.
func (s *backedUpSite) wantBackupAtReboot(t *testing.T, node int) {
	t.Helper()
	s.nodes[node].system.onReboot = func() {
		if err := s.holdsAllRows(); err != nil {
			t.Errorf("at the reboot: %v", err)
		}
	}
}

func TestBackupPrecedesReboot(t *testing.T) {
	for name, disturb := range map[string]func(s *backedUpSite, node int){
		"nothing":         func(*backedUpSite, int) {},
		"a killed warren": func(s *backedUpSite, node int) { s.RestartAgent(node, time.Second) },
		"a request of a user": func(s *backedUpSite, _ int) {
			s.editTarget(t, func(x *v1.BackupTarget) { x.Metadata.Annotate(v1.AnnotationBackupAt, "now") })
		},
		"unusable settings": func(s *backedUpSite, _ int) { s.setURL("node://nowhere") },
	} {
		for delay := range 4 {
			t.Run(fmt.Sprint(name, "/", delay), func(t *testing.T) {
				s, r, node := departingSite(t, alwaysOpen)
				s.wantBackupAtReboot(t, node)
				s.RequireReboot(node, usualBoot)
				must(t, s.Run(time.Duration(delay)*150*time.Millisecond))
				disturb(s, node)
				r.after(4*time.Minute, 0, 1, 0)
			})
		}
	}
}

func TestBackupFollowsTheLastSale(t *testing.T) {
	s, r, node := departingSite(t, alwaysOpen)
	db := meta.CloneOf(s.check.services["db"])
	withLock(db)
	put(t, s.Cluster, db)
	must(t, s.Run(2*time.Minute))
	sale := beginSales(t, s.Cluster)[0]
	s.wantBackupAtReboot(t, node)
	s.RequireReboot(node, usualBoot)
	r.after(5*time.Minute, 0, 0, 0)
	s.rows++
	sale.end()
	r.after(4*time.Minute, 0, 1, 0)
}

func TestBackupFollowsAJobThatTakesTheTurn(t *testing.T) {
	for delay := range 4 {
		s, r, node := departingSite(t, alwaysOpen)
		l := watchJobs(s.Cluster)
		s.wantBackupAtReboot(t, node)
		s.RequireReboot(node, usualBoot)
		must(t, s.Run(time.Duration(delay)*100*time.Millisecond))
		j := simJob("nightly", "20m", "0", nil)
		must(t, s.User(store.CreateOp(j)))
		must(t, l.run(10*time.Minute))
		if isLate := delay >= 2; isLate && s.nodes[node].system.reboots > 0 {
			continue // the node had begun to reboot, and the job has waited for it
		}
		r.after(0, 0, 0, 0)
		s.rows++
		must(t, s.writesNothing(5*time.Minute))
		r.after(10*time.Minute, 0, 1, 0)
	}
}

func TestDepartureRepeatsNoRequestOfAUser(t *testing.T) {
	s, r, node := departingSite(t, alwaysOpen)
	s.editTarget(t, func(x *v1.BackupTarget) { x.Metadata.Annotate(v1.AnnotationBackupAt, "12:00") })
	must(t, s.Run(time.Minute))
	s.setURL("s3://other/shop") // its series are newer than that request
	s.editTarget(t, func(x *v1.BackupTarget) { x.Metadata.Annotate(v1.AnnotationBackupAt, "12:00") })
	must(t, s.Run(5*time.Minute))
	s.RequireReboot(node, usualBoot)
	r.after(4*time.Minute, 0, 1, 0)
	r.input().Snapshot.Each(v1.BackupSeriesKind.Name, func(o meta.Object) bool {
		if request := o.(*v1.BackupSeries).Spec.Request; policy.UsersRequest(request) != "" {
			t.Errorf("%s has the request %q", o.Key(), request)
		}
		return true
	})
}

func TestFailingBackupDefersReboot(t *testing.T) {
	s, r, node := departingSite(t, alwaysOpen)
	s.wantBackupAtReboot(t, node)
	s.offline = errors.New("no route")
	s.RequireReboot(node, usualBoot)
	r.after(10*time.Minute, 0, 0, 0)
	r.says(node, "its backup of volume/db to backuptarget/offsite fails; from 2026-01-08 on it goes ahead without one")
	must(t, s.writesNothing(10*time.Minute))
	s.offline = nil
	r.after(15*time.Minute, 0, 1, 0)
}

func TestLateRebootWaitsForNoBackupForEver(t *testing.T) {
	const week = 7 * 24 * time.Hour
	neverEnds := func(s *backedUpSite, node int) {
		n := s.nodes[node]
		equip := n.equip
		n.equip = func(a *equipment) {
			equip(a)
			a.BackupSeries = nil
		}
		s.RestartAgent(node, time.Second)
	}
	fails := func(s *backedUpSite, _ int) { s.offline = errors.New("switched off for the night") }
	for name, x := range map[string]struct {
		disturb      func(s *backedUpSite, node int)
		late         time.Duration
		early, atEnd int
	}{
		"slow":           {neverEnds, week, 0, 0},
		"slow, late":     {neverEnds, 2 * week, 0, 1},
		"it fails":       {fails, week, 0, 0},
		"it fails, late": {fails, 2 * week, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, r, node := departingSite(t, "00:00-01:00")
			x.disturb(s, node)
			must(t, s.Run(time.Minute))
			s.RequireReboot(node, usualBoot)
			s.nodes[node].system.file = s.now.Add(-x.late)
			r.after(10*time.Minute, 0, x.early, 0)
			r.after(time.Hour, 0, x.atEnd, 0)
		})
	}
}

func TestBackupPrecedesUpgrade(t *testing.T) {
	s, _, node := departingSite(t, v1.NoRebootWindow)
	s.full = errors.New("full")
	declareUpgrade(t, s.Cluster)
	watchUpgrade(t, s.Cluster, "Upgrading Unhealthy")
	if wait := upgradeOf(s.Cluster).Status.Waiting; !strings.Contains(wait.Message, "its backup of volume/db") {
		t.Errorf("the upgrade waits for %+v, want the backup", wait)
	}
	s.full = nil
	for range 1000 {
		if v1.HasUpgradeTurn(s.check.nodes[s.nodes[node].name]) {
			break
		}
		must(t, s.Run(time.Second))
	}
	must(t, s.holdsAllRows())
	watchUpgrade(t, s.Cluster, "Unconfirmed Confirmation")
}

func TestUpgradeThatIgnoresHealthPassesAFailingBackup(t *testing.T) {
	s, _, _ := departingSite(t, v1.NoRebootWindow)
	s.full = errors.New("full")
	before, u := s.attempts, upgradeOf(s.Cluster)
	u.Spec.IgnoreHealth = true
	must(t, s.User(store.Op{Verb: store.Put, Key: u.Key(), Object: u, Guard: store.Any}))
	watchUpgrade(t, s.Cluster, "Unconfirmed Confirmation")
	if s.attempts == before {
		t.Error("no backup was attempted")
	}
}

func TestRebootWithoutEffectIsPostedAtOnce(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen)
	must(t, s.notify(v1.TopicNode))
	s.nodes[0].system.ignores = true
	s.requireAllInOrder(usualBoot)
	s.after(4*time.Minute, 0, 0, 0)
	s.says(0, "has not begun to shut down")
	must(t, s.heard("Failure n001 RebootStalled")())
}

func TestWhyNamesTheBackupBeforeAReboot(t *testing.T) {
	s, r, node := departingSite(t, alwaysOpen)
	s.RequireReboot(node, usualBoot)
	for !strings.Contains(r.why(node), "it makes its backups first") {
		must(t, s.Run(10*time.Millisecond))
		if s.nodes[node].system.reboots > 0 {
			t.Fatal("the node has rebooted, and why has never named the backups")
		}
	}
}
