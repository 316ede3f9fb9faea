package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

const (
	alwaysOpen = "00:00-24:00"
	usualBoot  = 40 * time.Second
)

// windowFrom returns a daily window that opens at the start of a minute.
func windowFrom(opens time.Time, d time.Duration) string {
	return opens.Format("15:04-") + opens.Add(d).Format("15:04")
}

// rebootInWindow is the cause in which all nodes have had updates, and a window opens. Some are slow to come back.
func (s *story) rebootInWindow(a *application) {
	const slowBoot = 3 * time.Minute
	opens, d := s.now.Add(s.upTo(time.Minute)).Truncate(time.Minute), time.Duration(2+s.rng.IntN(8))*time.Minute
	s.rebootWindow = windowFrom(opens, d)
	editObject(s, v1.ClusterName, func(c *v1.Cluster) { c.Spec.NodeSettings[0].Set.RebootWindow = s.rebootWindow })
	s.lasts("the reboot window is open", time.Minute+d, nil)
	if a.wanted.features.has("update lock") {
		s.beginSales(a)
	}
	checkTurn := func(*node) {}
	if s.Seed%2 == 0 {
		checkTurn = s.giveTurns(time.Minute + d)
	}
	for i, n := range s.nodes {
		s.RequireReboot(i, s.upTo([]time.Duration{usualBoot, usualBoot, slowBoot}[s.rng.IntN(3)]))
		n.system.onReboot = func() {
			s.lasts(n.name+" reboots in its window", n.system.bootTime, nil)
			if s.now.Before(opens.Add(-time.Second)) || s.now.After(opens.Add(d+time.Second)) {
				s.violated(trueStatus, "%s reboots outside its window", n.name)
			}
			s.rebootedAt[n] = s.now
			s.checkNoChangeUnderWay(n)
			checkTurn(n)
		}
	}
	s.maybeUpdate(a)
}

// rebootSite has nodes that take their settings from the cluster.
type rebootSite struct {
	*Cluster
	t *testing.T
}

func withRebootWindow(t *testing.T, w *Cluster, window string) rebootSite {
	t.Helper()
	for _, n := range w.nodes {
		n.equip = func(a *equipment) {
			a.Node.ApplySettings = func(declared []v1.NodeSetting, _ host.Source) (v1.NodeSettingsStatus, []string) {
				return v1.NodeSettingsStatus{Values: declared}, []string{"/"}
			}
		}
		n.boot()
		n.trigger(agentnode.Name, "")
	}
	w.Configure(func(c *v1.ClusterSpec) {
		c.NodeSettings = []v1.NodeSettingsRule{{Set: v1.NodeSettings{RebootWindow: window}}}
	})
	return rebootSite{w, t}
}

func (s rebootSite) requireAll() {
	for i := range s.nodes {
		s.RequireReboot(i, usualBoot)
	}
}

// requireAllInOrder gives the first turn to the first node. It goes to whichever reports first.
func (s rebootSite) requireAllInOrder(firstBoot time.Duration) {
	s.RequireReboot(0, firstBoot)
	must(s.t, s.Run(time.Second))
	for i := 1; i < len(s.nodes); i++ {
		s.RequireReboot(i, usualBoot)
	}
}

// after runs for a time, in which no two nodes may be off together, and checks how often each has rebooted.
func (s rebootSite) after(d time.Duration, want ...int) {
	s.t.Helper()
	for range d / time.Second {
		must(s.t, s.Run(time.Second))
		if off := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !n.off }); len(off) > 1 {
			s.t.Fatalf("seed %d: %s and %s are off together", s.Seed, off[0].name, off[1].name)
		}
	}
	for i, n := range s.nodes {
		if n.system.reboots != want[i] {
			s.t.Fatalf("seed %d: %s has rebooted %d times, want %d: %s", s.Seed, n.name, n.system.reboots, want[i], s.why(i))
		}
	}
}

func (s rebootSite) input() health.Input {
	objects, revision, _ := s.store.List(context.Background())
	return health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, revision), Now: s.now}
}

func (s rebootSite) why(node int) string {
	return s.explain(meta.Key{Kind: v1.NodeKind.Name, Name: s.nodes[node].name})
}

func (s rebootSite) explain(key meta.Key) string {
	answer, _ := why.Explain(s.input(), key)
	return fmt.Sprint(answer)
}

func (s rebootSite) says(node int, want string) {
	s.t.Helper()
	s.explains(meta.Key{Kind: v1.NodeKind.Name, Name: s.nodes[node].name}, want)
}

func (s rebootSite) explains(key meta.Key, want string) {
	s.t.Helper()
	if got := s.explain(key); !strings.Contains(got, want) {
		s.t.Fatalf("why says %s, want %q", got, want)
	}
}

func (s rebootSite) drain(node int, spec v1.NodeSpec) {
	n := meta.CloneOf(s.check.nodes[s.nodes[node].name])
	n.Spec = spec
	must(s.t, s.User(store.UpdateOp(n)))
}

func TestRebootsTakeTurnsInTheWindow(t *testing.T) {
	for seed := range uint64(3) {
		s := withRebootWindow(t, siteToUpgrade(t, seed), "01:00-02:00")
		must(t, s.notify())
		s.requireAll()
		s.after(time.Minute, 0, 0, 0)
		s.says(0, "its window opens at 2026-01-01 01:00 UTC")
		if findings := health.Findings(s.input()); len(findings) > 0 {
			t.Fatalf("the wait is unhealthy: %v", findings)
		}
		must(t, s.writesNothing(50*time.Minute))
		s.after(20*time.Minute, 1, 1, 1)
		must(t, s.heard()(), s.writesNothing(20*time.Minute))
	}
}

func TestLostNodeStopsReboots(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen)
	must(t, s.notify(v1.TopicNode))
	s.requireAllInOrder(24 * time.Hour)
	s.after(30*time.Minute, 1, 0, 0)
	must(t, s.heard("Failure n001 Down")())
	s.says(0, "has not come back from its reboot")
	s.says(1, "but node n001 has not come back")
	s.drain(0, force)
	must(t, s.Run(10*time.Minute))
	s.after(0, 1, 1, 1)
}

func TestHangingRebootIsPosted(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen)
	must(t, s.notify(v1.TopicNode))
	s.nodes[0].system.hangs = true
	s.requireAllInOrder(usualBoot)
	s.after(30*time.Minute, 0, 0, 0)
	must(t, s.heard("Failure n001 RebootOverdue")())
	s.Reboot(0, usualBoot)
	s.after(10*time.Minute, 0, 1, 1)
}

func TestNoRebootLoop(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen)
	s.nodes[0].system.keepsFile, s.nodes[2].system.refusal = true, "it comes back locked"
	s.requireAll()
	s.after(10*time.Minute, 1, 1, 0)
	s.RequireReboot(1, usualBoot) // as after each of its boots
	s.after(time.Minute, 1, 1, 0)
	s.says(0, "has not removed the file")
	s.says(1, "within the last 12 hours")
	s.says(2, "it comes back locked")
	must(t, s.writesNothing(11*time.Hour))
	s.after(2*time.Hour, 1, 2, 0)
}

func TestUpdateLockOutlastsRebootWindow(t *testing.T) {
	w, sale := lockedTill(t, v1.Replicated)
	s := withRebootWindow(t, w, "00:00-00:40,02:00-03:00")
	s.RequireReboot(0, usualBoot)
	s.after(10*time.Minute, 0, 0)
	s.says(0, "waits for the update lock of "+sale.task)
	s.RestartAgent(0, time.Second)
	s.after(2*time.Hour, 0, 0) // the timeout is an hour, of which 12 minutes are left
	sale.wantRunning(true)
	s.after(15*time.Minute, 1, 0)

	w, sale = lockedTill(t, v1.Replicated)
	s = withRebootWindow(t, w, "00:00-00:10")
	s.RequireReboot(0, usualBoot)
	s.after(10*time.Minute, 0, 0)
	sale.end()
	s.after(time.Hour, 0, 0)
}

func TestCutOffNodeDoesNotReboot(t *testing.T) {
	w, sale := lockedTill(t, v1.Replicated)
	s := withRebootWindow(t, w, "00:00-00:20")
	s.requireAll()
	s.after(time.Minute, 0, 0)
	s.Cut(0, 30*time.Minute)
	sale.end()
	s.after(time.Hour, 0, 1)
}

func TestWrongClockYieldsTheRebootTurn(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), "00:00-01:00")
	s.nodes[0].skew = 3 * time.Hour
	s.requireAll()
	s.after(8*time.Minute, 0, 1, 1)
	s.says(0, "by its own clock")
}

func TestRebootsWaitForProbation(t *testing.T) {
	till := app{name: "till", version: 1}
	site := runningSite(t, byGit, till)
	s := withRebootWindow(t, site.Cluster, alwaysOpen)
	must(t, site.ship(till.next("")), site.until(5*time.Minute, site.shows(v1.ConditionHealthy, "has only just started")))
	for _, n := range s.nodes {
		n.system.onReboot = func() {
			if _, runs := health.ProbationOf(site.set()); runs {
				t.Errorf("%s reboots during the probation", n.name)
			}
		}
	}
	s.requireAll()
	s.after(30*time.Minute, slices.Repeat([]int{1}, len(s.nodes))...)
	must(t, site.serving("till:2")())
}

func TestRebootsWaitForTheAdmin(t *testing.T) {
	s := withRebootWindow(t, siteToUpgrade(t, 1), alwaysOpen)
	allow := func(all ...v1.Permission) { s.Configure(func(c *v1.ClusterSpec) { c.Allow = all }) }
	allow(v1.AllowPrivileged)
	put(t, s.Cluster, Service("scanner", "hello:1", 1, func(svc *v1.Service) {
		svc.Spec.Privileged, svc.Spec.Placement.Constraints = true, []string{"node.name == n002"}
	}))
	s.after(time.Minute, 0, 0, 0)
	allow()
	s.after(time.Minute, 0, 0, 0)
	s.RequireReboot(0, usualBoot)
	s.after(time.Minute, 0, 0, 0)
	s.says(0, "service/scanner could not start again")
	s.drain(1, gentle)
	allow(v1.AllowPrivileged)
	s.after(5*time.Minute, 0, 0, 0)
	s.says(0, "node n002 is being drained")
	s.drain(1, v1.NodeSpec{})
	s.after(5*time.Minute, 1, 0, 0)
}

// TestRebootsInChaos kills warren and replaces the leader at every step, beside an upgrade. The machines check that no
// other node has a turn when they reboot.
func TestRebootsInChaos(t *testing.T) {
	for seed := range uint64(10) {
		s := withRebootWindow(t, siteToUpgrade(t, seed), alwaysOpen)
		s.requireAll()
		must(t, s.Run(s.upTo(time.Minute)))
		declareUpgrade(t, s.Cluster)
		var last string
		for range 4000 {
			var now strings.Builder
			for _, n := range s.nodes {
				st := s.check.nodes[n.name].Status
				fmt.Fprint(&now, st.Reboot.State, st.Reboot.Boot, st.RebootOrder.Boot, ";")
			}
			if now.String() != last && s.chance(500) {
				s.managers.ReplaceLeader()
				s.RestartAgent(s.rng.IntN(len(s.nodes)), s.upTo(5*time.Second))
			}
			last = now.String()
			must(t, s.Run(100*time.Millisecond))
		}
		must(t, s.Run(15*time.Minute))
		s.after(0, 1, 1, 1)
		watchUpgrade(t, s.Cluster, "Unconfirmed Confirmation")
	}
}
