package health

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// TestObstacleToReboot asks for the first of some managers.
func TestObstacleToReboot(t *testing.T) {
	down := func(n *v1.Node) { n.Status.State = v1.NodeDown }
	for name, c := range map[string]struct {
		managers int
		last     func(*v1.Node)
		want     string
	}{
		"the only one":         {1, nil, ""},
		"one of two":           {2, nil, ""},
		"the other of two":     {2, down, "cost the majority"},
		"one of three is down": {3, down, "cost the majority"},
		"one of five is down":  {5, down, ""},
		"a standby is down":    {2, func(n *v1.Node) { n.Status.State, n.Spec.ManagerMode = v1.NodeDown, v1.ManagerStandby }, ""},
		"node reboot":          {5, func(n *v1.Node) { n.Status.Reboot.State = v1.RebootRequested }, "node e reboots first"},
		"an upgrade":           {5, func(n *v1.Node) { n.Status.UpgradeOrder.Step = v1.UpgradeTry }, "turn in an upgrade"},
	} {
		var all []meta.Object
		for _, letter := range "abcde"[:c.managers] {
			n := meta.New[v1.Node](string(letter))
			n.Status = v1.NodeStatus{State: v1.NodeReady, Role: v1.RoleManager, Version: meta.Release}
			all = append(all, n)
		}
		if c.last != nil {
			c.last(all[len(all)-1].(*v1.Node))
		}
		in := Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 1), Now: meta.EarliestTime().Add(time.Hour)}
		if got := ObstacleToReboot(in, all[0].(*v1.Node)); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: obstacle = %q, want %q", name, got, c.want)
		}
	}
}

func TestRebootWaitsForATrial(t *testing.T) {
	n := meta.New[v1.Node]("a")
	n.Status = v1.NodeStatus{State: v1.NodeReady, Role: v1.RoleManager, Version: meta.Release}
	in := Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{n, meta.New[v1.Trial]("t")}, 1), Now: meta.EarliestTime()}
	if got, want := ObstacleToReboot(in, n), "trial/t has not ended"; got != want {
		t.Errorf("obstacle = %q, want %q", got, want)
	}
}

// boxWithJob returns a single node, which has wanted a reboot for some time, and a job that has been running on it.
func boxWithJob(window string, wanted, running time.Duration) (*v1.Node, *v1.Task, func() Input) {
	now := meta.EarliestTime().AddDate(1, 0, 0)
	n := meta.New[v1.Node]("a")
	n.Status = v1.NodeStatus{State: v1.NodeReady, Role: v1.RoleManager, Version: meta.Release}
	n.Status.Settings.Values = []v1.NodeSetting{{Name: v1.SettingRebootWindow, Value: window}}
	n.Status.Reboot.RequiredSince = now.Add(-wanted)
	job := meta.New[v1.Task]("import.1")
	job.Spec.Job, job.Spec.Node = "import", "a"
	job.Status = v1.TaskStatus{Phase: v1.TaskRunning, PID: 7, StartedAt: now.Add(-running)}
	return n, job, func() Input {
		return Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{n, job}, 1), Now: now}
	}
}

func TestJobHoldsOffARebootForAWeek(t *testing.T) {
	const day, always, waits = 24 * time.Hour, "00:00-24:00", "task/import.1 has not ended"
	for name, c := range map[string]struct {
		window           string
		wanted, running  time.Duration
		obstacle, reason string
	}{
		"one night":      {always, day, 30 * day, waits, ""},
		"three nights":   {always, 3 * day, 30 * day, waits, ReasonRebootLate},
		"a week":         {always, 7 * day, 7 * day, "", ReasonRebootLate},
		"a new job":      {always, 30 * day, day, waits, ReasonRebootLate},
		"with no window": {v1.NoRebootWindow, 30 * day, 30 * day, waits, ""},
	} {
		n, _, in := boxWithJob(c.window, c.wanted, c.running)
		if got := ObstacleToReboot(in(), n); got != c.obstacle {
			t.Errorf("%s: obstacle = %q, want %q", name, got, c.obstacle)
		}
		if a := Assess(in(), n); a.Reason != c.reason || a.Failed() != (c.reason != "") {
			t.Errorf("%s: assessment = %+v, want the reason %q", name, a, c.reason)
		}
	}
}

func TestRebootIsNotLateBeforeItsWindow(t *testing.T) {
	n, _, in := boxWithJob("", 5*24*time.Hour, 0)
	n.Status.Settings.Values[0].Value = in().Now.UTC().AddDate(0, 0, 1).Format("Mon") + " 03:00-05:00"
	if a := Assess(in(), n); a.Health != Healthy {
		t.Errorf("assessment = %+v, want Healthy", a)
	}
}

func TestDrainThatWaitsForAHungJobIsPosted(t *testing.T) {
	for running, isPosted := range map[time.Duration]bool{time.Hour: false, 25 * time.Hour: true} {
		n, _, in := boxWithJob(v1.NoRebootWindow, 0, running)
		n.Spec.Unschedulable, n.Spec.Drain = true, v1.DrainGentle
		if a := Assess(in(), n); a.Failed() != isPosted {
			t.Errorf("after %s: assessment = %+v, want posted = %t", running, a, isPosted)
		}
	}
}
