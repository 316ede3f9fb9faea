package upgrades

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const unconfirmed = "Unconfirmed Confirmation"

// upgraded returns a site with a worker and a manager that wait for the confirmation.
func upgraded(t *testing.T) *site {
	t.Helper()
	s := newSite(t, "m1", "w1")
	s.expect("w1:b m1:b", unconfirmed)
	return s
}

func TestWorkersFirstAndLeaderLast(t *testing.T) {
	s := newSite(t, "m1", "m2", "m3", "w1", "w2")
	s.expect("w1:b w2:b m2:b m3:b m1:b", unconfirmed)
	s.now = s.now.Add(24*time.Hour - time.Second)
	s.expect("", unconfirmed)
	s.now = s.now.Add(time.Second)
	s.expect("", "Confirmed")
	s.expectAllOn(newVersion)
	s.request(v1.AnnotationUpgradeRollback)
	s.expect("", "Confirmed")
}

func TestWaysBack(t *testing.T) {
	declare := func(version string) func(*site) { return func(s *site) { s.upgrade.Spec.Version = version } }
	for name, c := range map[string]struct {
		change func(*site)
		state  string
	}{
		"request":      {func(s *site) { s.request(v1.AnnotationUpgradeRollback) }, "RolledBack"},
		"late failure": {func(s *site) { s.answers["w1 Try"] = v1.UpgradeFailed }, "RolledBack"},
		"deletion":     {func(s *site) { s.upgrade = nil }, ""},
		"old version":  {declare(oldVersion), "Confirmed"},
		"restore": {func(s *site) {
			s.upgrade = nil
			for _, n := range s.nodes {
				n.Status.UpgradeOrder = v1.UpgradeOrder{}
			}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := upgraded(t)
			s.upgrade.Spec.Window = &v1.UpgradeWindow{Schedule: "0 2 * * *", Duration: meta.Duration(time.Hour)}
			s.node("w1").Status.DiskFull = "unhealthy"
			c.change(s)
			s.expect("w1:a m1:a", c.state)
			s.expectAllOn(oldVersion)
		})
	}
}

func TestFailureIsRetriedOnlyOnRequest(t *testing.T) {
	s := newSite(t, "m1", "w1", "w2")
	s.answers["w2 Try"] = v1.UpgradeFailed
	s.expect("w1:b w1:a", "RolledBack")
	s.upgrade.Spec.Probation++
	s.expect("", "RolledBack")
	if got := s.upgrade.Status.Failure.Node; got != "w2" {
		t.Errorf("failure on %q, want w2", got)
	}
	s.request(v1.AnnotationUpgradeRetry)
	s.expect("w1:b w1:a", "RolledBack")
	clear(s.answers)
	s.request(v1.AnnotationUpgradeRetry)
	s.expect("w1:b w2:b m1:b", unconfirmed)
}

func TestAnotherVersionBeforeConfirmation(t *testing.T) {
	s := upgraded(t)
	s.request(v1.AnnotationUpgradeConfirm) // of the attempt that ends now
	s.upgrade.Spec.Version = nextVersion
	s.expect("w1:c m1:c", unconfirmed)
	s.upgrade.Spec.Version = meta.Release + "+0" // older than the fallback
	s.expect("w1:a m1:a", "Confirmed")
}

func TestHolds(t *testing.T) {
	service := meta.New[v1.Service]("till")
	service.Status.Desired = 1
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Status.Turn = "m1"
	for state, hold := range map[string]func(*site){
		"Download m1":  func(s *site) { s.answers["m1 Fetch"] = v1.UpgradeFetching },
		"Refused m1":   func(s *site) { s.answers["m1 Fetch"] = v1.UpgradeRefused },
		"Paused":       func(s *site) { s.upgrade.Spec.Paused = true },
		"Unhealthy":    func(s *site) { s.others = append(s.others, service) },
		"Unhealthy w1": func(s *site) { s.node("w1").Status.State = v1.NodeSuspect },
		"Restart w1":   func(s *site) { s.answers["w1 Try"] = v1.UpgradeTrying },
		"Managers": func(s *site) {
			s.node("w1").Status.Version = newVersion
			s.others = append(s.others, cluster)
		},
	} {
		t.Run(state, func(t *testing.T) {
			s := newSite(t, "m1", "w1")
			hold(s)
			s.expect("", "Upgrading "+state)
			s.now = s.now.Add(time.Hour)
			if s.reconcile() {
				t.Error("waiting costs a write")
			}
		})
	}
}

func TestWindow(t *testing.T) {
	s := newSite(t, "m1", "w1")
	s.upgrade.Spec.Window = &v1.UpgradeWindow{Schedule: "0 2 * * *", TimeZone: "Europe/Berlin"}
	s.upgrade.SetDefaults()
	s.expect("", "Upgrading Window")
	if got, want := s.upgrade.Status.Waiting.Until, s.now.Add(time.Hour); !got.Equal(want) {
		t.Fatalf("the window opens at %s, want %s", got, want)
	}
	s.now = s.now.Add(time.Hour)
	s.answers["w1 Try"] = v1.UpgradeTrying
	s.expect("", "Upgrading Restart w1")
	s.now = s.now.Add(time.Hour)
	clear(s.answers)
	s.expect("w1:b", "Upgrading Window")
	s.now = s.now.Add(23 * time.Hour)
	s.expect("m1:b", unconfirmed)
}

func TestMajorityIsKept(t *testing.T) {
	s := newSite(t, "m1", "m2", "m3", "w1")
	s.upgrade.Spec.IgnoreHealth = true
	s.node("m3").Status.State = v1.NodeDown
	s.expect("w1:b", "Upgrading Managers m3")
	s.node("m3").Status.State = v1.NodeReady
	s.expect("m2:b m3:b m1:b", unconfirmed)
	s.node("m3").Status.State = v1.NodeDown
	s.request(v1.AnnotationUpgradeRollback)
	s.expect("w1:a", "RollingBack Managers m3")

	s = newSite(t, "m1", "m2", "m3", "m4", "m5")
	s.node("m5").Status.State = v1.NodeDown
	s.expect("m2:b m3:b m4:b m1:b", unconfirmed)

	s = newSite(t, "m1", "m2")
	s.node("m2").Spec.ManagerMode, s.node("m2").Status.State = v1.ManagerStandby, v1.NodeDown
	s.expect("m1:b", unconfirmed)
}

func TestAbsentNodesFollow(t *testing.T) {
	s := newSite(t, "m1", "w1", "w2", "w3")
	for _, name := range []string{"w1", "w2", "w3"} {
		s.node(name).Status.State = v1.NodeDown
	}
	s.expect("m1:b", unconfirmed)
	s.request(v1.AnnotationUpgradeConfirm)
	s.expect("", "Confirmed NodeAway w1")
	s.answers["w1 Fetch"] = v1.UpgradeRefused
	s.node("w1").Status.State, s.node("w2").Status.State = v1.NodeReady, v1.NodeReady
	s.expect("w2:b", "Confirmed Refused w1")
	s.answers = map[string]v1.UpgradeState{"w1 Try": v1.UpgradeFailed}
	s.node("w3").Status.State = v1.NodeReady
	s.expect("", "Confirmed")
	if st := s.upgrade.Status; st.Failure.Node != "w1" || st.Upgraded != 2 {
		t.Errorf("status = %+v, want a failure on w1 and two upgraded nodes", st)
	}
}

func TestOldNodeIsNotPromisedToFollow(t *testing.T) {
	s := newSite(t, "m1", "w1")
	s.node("w1").Status.Version, s.node("w1").Status.State = "0.2.1", v1.NodeDown
	s.settle()
	s.request(v1.AnnotationUpgradeConfirm)
	s.expect("", "Confirmed NodeAway w1")
	if got := s.upgrade.Status.Waiting.Message; !strings.Contains(got, "runs 0.2.1, which is too old") {
		t.Errorf("it waits, because %s", got)
	}
}

func TestAbsentNodeGoesBack(t *testing.T) {
	s := upgraded(t)
	s.node("w1").Status.State = v1.NodeDown
	s.request(v1.AnnotationUpgradeRollback)
	s.expect("m1:a", "RolledBack NodeAway w1")
	s.node("w1").Status.State = v1.NodeReady
	s.expect("w1:a", "RolledBack")
}

func TestNodeThatDiesOnTrialHoldsTheRest(t *testing.T) {
	s := newSite(t, "m1", "w1")
	s.answers["w1 Try"] = v1.UpgradeTrying
	s.settle()
	s.node("w1").Status.State = v1.NodeDown
	s.expect("", "Upgrading NodeSilent w1")
	s.upgrade.Spec.IgnoreHealth = true
	s.expect("m1:b", unconfirmed)
}

func TestConfirmationOutlastsTheUpgrade(t *testing.T) {
	s := upgraded(t)
	s.node("w1").Status.State = v1.NodeDown
	s.now = s.now.Add(48 * time.Hour)
	s.expect("", "Unconfirmed NodeSilent w1")
	s.request(v1.AnnotationUpgradeConfirm)
	s.expect("", "Confirmed")
	s.upgrade = nil
	s.settle()
	s.node("w1").Status.State = v1.NodeReady
	s.expect("", "")
	s.expectAllOn(newVersion)
}

func TestTimeWithoutPowerDoesNotConfirm(t *testing.T) {
	s := upgraded(t)
	s.now, s.controller.Memory = s.now.Add(48*time.Hour), &Memory{}
	s.expect("", unconfirmed)
	s.now = s.now.Add(minWitnessed)
	s.expect("", "Confirmed")
}

func TestNewerNodeIsLeftAlone(t *testing.T) {
	s := newSite(t, "m1", "w1")
	s.node("w1").Status.Version = nextVersion
	s.expect("m1:b", unconfirmed)
}

func TestOrderHasDigestOfImport(t *testing.T) {
	s := newSite(t, "m1")
	s.upgrade.Spec.Paused = true
	s.settle()
	image := v1.ReleaseImage(newVersion)
	imported := meta.New[v1.ImageCopy](v1.ImageCopyKey(image).Name)
	imported.Spec = v1.ImageCopySpec{Name: image, Digest: "sha256:" + strings.Repeat("1", 64), Imported: true}
	s.others = append(s.others, imported)
	s.settle()
	if got, want := s.node("m1").Status.UpgradeOrder.Image, image+"@"+imported.Spec.Digest; got != want {
		t.Errorf("image = %s, want %s", got, want)
	}
}

func TestMoreNodesThanFitInACommit(t *testing.T) {
	names := []string{"m1"}
	for i := range 200 {
		names = append(names, fmt.Sprint("w", i))
	}
	s := newSite(t, names...)
	s.settle()
	s.request(v1.AnnotationUpgradeConfirm)
	s.expect("", "Confirmed")
	s.expectAllOn(newVersion)
}

func TestStuckWorkerKeepsNobodyFromGoingBack(t *testing.T) {
	s := upgraded(t)
	s.answers["w1 Revert"] = v1.UpgradeRefused
	s.request(v1.AnnotationUpgradeRollback)
	s.expect("m1:a", "RollingBack Refused w1")
	clear(s.answers)
	s.expect("w1:a", "RolledBack")
}

func TestPackageOnOneNodeConfirmsNothing(t *testing.T) {
	s := newSite(t, "m1", "w1")
	s.node("m1").Status.Version = newVersion
	s.node("w1").Status.State = v1.NodeDown
	s.expect("", unconfirmed)
}

func TestMislabeledReleaseFails(t *testing.T) {
	for version, restarts := range map[string]string{nextVersion: "w1:a", oldVersion: ""} {
		s := newSite(t, "m1", "w1")
		s.answers["w1 Try"] = v1.UpgradeTrying
		s.settle()
		s.node("w1").Status.Version, s.node("w1").Status.FallbackVersion = version, oldVersion
		s.expect("", "Upgrading Restart w1") // this may still be the program of an earlier attempt
		s.answers["w1 Try"] = v1.UpgradePassed
		s.expect(restarts, "RolledBack")
		s.expectAllOn(oldVersion)
		s.expectOneEvent("has failed on node w1: its program calls itself " + version)
	}
}

func TestOutageEndsATrial(t *testing.T) {
	s := upgraded(t)
	st := &s.node("w1").Status
	st.Version, st.FallbackVersion = oldVersion, ""
	s.reconcile() // the report lags behind
	st.Upgrade.State, st.Upgrade.Message = v1.UpgradeReverted, "no manager has answered"
	s.reconcile()
	s.reconcile()
	s.expect("w1:b", unconfirmed)
	s.expectOneEvent("no manager has answered")
}

func TestOlderVersionChangesNothing(t *testing.T) {
	s := newSite(t, "m1")
	s.upgrade.Spec.Version = "0.2.1"
	s.expect("", "Confirmed")
	s.expectOneEvent("0.2.1 is not newer")
}
