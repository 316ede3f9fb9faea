package sim

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

const upgrading = "the package manager is running (dpkg, process 7)"

func TestRebootWaitsForThePackageManager(t *testing.T) {
	w, _ := lockedTill(t, v1.Replicated)
	s := withRebootWindow(t, w, "00:00-01:00,02:00-03:00")
	s.nodes[1].system.busy = upgrading
	s.RequireReboot(1, usualBoot)
	s.after(10*time.Minute, 0, 0)
	s.says(1, "it waits, because "+upgrading)
	must(t, s.writesNothing(10*time.Minute))
	s.after(time.Hour, 0, 0)
	s.says(1, "its window opens at")
	s.nodes[1].system.busy = ""
	s.after(time.Hour, 0, 1)
}

// The node with the turn waits for a sale when the package manager starts.
func TestBusyNodeGivesTheRebootTurnBack(t *testing.T) {
	w, sale := lockedTill(t, v1.Replicated)
	s := withRebootWindow(t, w, alwaysOpen)
	s.RequireReboot(0, usualBoot)
	s.after(time.Minute, 0, 0)
	s.says(0, "waits for the update lock")
	s.nodes[0].system.busy = upgrading
	sale.end()
	s.RequireReboot(1, usualBoot)
	s.after(5*time.Minute, 0, 1)
	s.nodes[0].system.busy = ""
	s.after(5*time.Minute, 1, 1)
}

func TestHungJobHoldsOffNoRebootForEver(t *testing.T) {
	l, run := calm(t, 1)
	s := withRebootWindow(t, l.w, "03:00-03:10")
	must(t, s.notify(v1.TopicNode))
	l.put(simJob("import", "1000h", "0", func(j *v1.JobSpec) { j.BackoffLimit = number(0) }))
	run(time.Minute)
	s.RequireReboot(0, usualBoot)
	must(t, s.Run(3*day))
	must(t, s.heard("Failure n001 RebootLate")())
	s.says(0, "task/import.1 has not ended")
	must(t, s.Run(3*day))
	s.after(0, 0)
	must(t, s.Run(3*day))
	s.after(0, 1)
	must(t, s.heard("Failure n001 RebootLate", "Recovery n001 Recovered")())
}
