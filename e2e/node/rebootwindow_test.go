//go:build e2e

package node

import (
	"os"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestRebootWindowOfOneBox kills warren at each step: while it waits for the window, for a lock, and for the shutdown.
func TestRebootWindowOfOneBox(t *testing.T) {
	t.Parallel()
	w, till, flags, rebooted := startTill(t, "1h")
	killAndStart := func() {
		w.KillWarren()
		w.start(flags...)
		w.ready()
	}
	awaitDetail := func(want string) {
		w.Await(want, func() bool { return strings.Contains(w.try("why", "node/n1").out, want) })
	}
	report := func() v1.RebootReport { return only[v1.Node](w, "nodes").Status.Reboot }
	contains(t, "node reboot", w.Ctl("node", "reboot", "n1", "--dry-run"), "can be rebooted")
	contains(t, "a bad window", w.try("cluster", "set", "reboot-window=Sunday").err, "like 03:00-05:00")

	write(t, w.RebootRequired(), "")
	awaitDetail("it has no reboot-window")
	since := report().RequiredSince
	contains(t, "describe", w.Ctl("describe", "node/n1"), "required since ")
	killAndStart()
	w.beginSale(till)
	w.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	contains(t, "the audit log", w.Ctl("audit"), "cluster/warren")
	awaitDetail("it waits for the update lock of " + till.Metadata.Name)
	write(t, w.RebootRequired(), "another package")
	killAndStart()
	w.awaitHeldLock()
	if rebooted() {
		t.Fatal("the node has rebooted during a sale")
	}
	if now := report().RequiredSince; !now.Equal(since) {
		t.Errorf("required since %s, want %s as before", now, since)
	}

	w.endSale(till)
	w.Await("the reboot", rebooted)
	next := w.try("exec", till.Metadata.Name, "--", "/inside", "mkdir", v1.UpdateLockPath)
	contains(t, "the next sale", next.out, "file exists")
	w.KillWarren()
	if err := os.Remove(strings.Fields(flags[len(flags)-1])[1]); err != nil { // the sign of the reboot command
		t.Fatal(err)
	}
	w.start(flags...)
	w.Await("the next process goes on with the reboot", rebooted)
	if err := w.Reboot(); err != nil {
		t.Fatal(err)
	}
	w.start(flags...)
	w.ready()
	w.Await("the node no longer waits", func() bool { return report().RequiredSince.IsZero() })
}

// TestRebootWithoutEffect has a reboot command that succeeds and does nothing.
func TestRebootWithoutEffect(t *testing.T) {
	t.Parallel()
	w, till, _, rebooted := startTill(t, "1h")
	write(t, w.RebootRequired(), "")
	w.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	w.Await("the reboot", rebooted)
	w.awaitWhy("node/n1", "has not begun to shut down")
	w.beginSale(till)
}
