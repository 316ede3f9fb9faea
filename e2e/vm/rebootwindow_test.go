//go:build e2e

package vm

import (
	"context"
	"testing"
)

// TestRebootWindow has a site of one box reboot through systemd, for the file that Debian's updates leave.
// As with Raspberry Pi OS, the box has no memory controller, and runs its tasks all the same.
func TestRebootWindow(t *testing.T) {
	m := kiosk(t, Config{Name: "window", Arch: "amd64", Kernel: "cgroup_disable=memory"})
	checkNoMemoryGroup(m)

	const describe, bootID = "warrenctl describe node/$(hostname)", "cat /proc/sys/kernel/random/boot_id"
	before := m.Sh(bootID)
	m.Sh("touch /run/reboot-required")
	m.AwaitSh(describe + " | grep 'required since.*no reboot-window'")
	m.Sh("warrenctl node reboot $(hostname) --dry-run")
	m.Sh("warrenctl cluster set reboot-window=00:00-24:00 >set.log 2>&1 &") // it may go down with the machine

	ctx, cancel := context.WithTimeout(context.Background(), 2*patience) // the first manifests are on probation
	defer cancel()
	if err := m.WaitOff(ctx); err != nil {
		t.Fatal(err)
	}
	if err := m.Boot(); err != nil {
		t.Fatal(err)
	}
	m.AwaitSh(answers("127.0.0.1", "Hello from"))
	m.AwaitSh("warrenctl events --for node/$(hostname) | grep Rebooted")
	m.Sh("warrenctl events --for node/$(hostname) | grep 'the reboot window asked to reboot'")
	m.Sh("warrenctl logs task/hello-1-1 | grep 'stopping on terminated'")
	m.Sh(describe + " >node.txt && ! grep 'required since' node.txt")
	if m.Sh(bootID) == before {
		t.Error("the machine has not rebooted")
	}
}
