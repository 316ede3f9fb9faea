//go:build e2e

package node

import (
	"os"
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestRebootWindowOfOneBox kills warren at each step: while it waits for the window, for a lock, and for the shutdown.
func TestRebootWindowOfOneBox(t *testing.T) {
	t.Parallel()
	w, till, flags, rebooted := startTill(t, "1h")
	killAndStart := func() {
		w.KillWarren()
		w.StartAlone(flags...)
		w.AwaitReady()
	}
	awaitDetail := func(want string) {
		w.AwaitOutput(regexp.QuoteMeta(want), "why", "node/n1")
	}
	report := func() v1.RebootReport { return harness.First[v1.Node](w, "nodes").Status.Reboot }
	contains(t, "node reboot", w.Ctl("node", "reboot", "n1", "--dry-run"), "can be rebooted")
	contains(t, "a bad window", w.Try("cluster", "set", "reboot-window=Sunday").Stderr, "like 03:00-05:00")

	write(t, w.RebootRequired(), "")
	awaitDetail("it has no reboot-window")
	since := report().RequiredSince
	contains(t, "describe", w.Ctl("describe", "node/n1"), "required since ")
	killAndStart()
	beginSale(w, till)
	w.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	contains(t, "the audit log", w.Ctl("audit"), "cluster/warren")
	awaitDetail("it waits for the update lock of " + till.Metadata.Name)
	write(t, w.RebootRequired(), "another package")
	killAndStart()
	awaitHeldLock(w)
	if rebooted() {
		t.Fatal("the node has rebooted during a sale")
	}
	if now := report().RequiredSince; !now.Equal(since) {
		t.Errorf("required since %s, want %s as before", now, since)
	}

	endSale(w, till)
	w.Await("the reboot", rebooted)
	next := w.Try("exec", till.Metadata.Name, "--", "/inside", "mkdir", v1.UpdateLockPath)
	contains(t, "the next sale", next.Out, "file exists")
	w.KillWarren()
	if err := os.Remove(strings.Fields(flags[len(flags)-1])[1]); err != nil { // the sign of the reboot command
		t.Fatal(err)
	}
	w.StartAlone(flags...)
	w.Await("the next process goes on with the reboot", rebooted)
	w.CutPower()
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Await("the node no longer waits", func() bool { return report().RequiredSince.IsZero() })
}
