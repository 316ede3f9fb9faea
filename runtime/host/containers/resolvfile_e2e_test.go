//go:build e2e

package containers

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// TestSharedNetworkSharesResolvConf has a VPN client set the servers of another task, also after it has restarted.
func TestSharedNetworkSharesResolvConf(t *testing.T) {
	const file = "/etc/resolv.conf"
	w := newHarness(t)
	vpn, app := task("vpn", "sleep"), task("app", "sleep")
	app.NetworkOf = "vpn"
	w.set(vpn)
	w.awaitPhase("vpn", host.Running)
	for ; vpn.Attempt <= 2; vpn.Attempt++ {
		w.set(vpn, app)
		w.awaitPhase("app", host.Running)
		pid, servers := w.awaitPhase("vpn", host.Running).PID, fmt.Sprintf("nameserver 127.0.0.%d\n", vpn.Attempt)
		w.succeeds(os.WriteFile(fmt.Sprintf("/proc/%d/root%s", pid, file), []byte(servers), 0))
		w.expectText("app", file, servers)
		w.succeeds(unix.Kill(pid, unix.SIGKILL))
		w.awaitPhase("vpn", host.Exited)
	}
}

// TestTaskWritesResolvConf keeps the edit while the node's servers change, and from all other tasks.
func TestTaskWritesResolvConf(t *testing.T) {
	const file, edited = "/etc/resolv.conf", "nameserver 127.0.0.1\n"
	w := newHarness(t)
	vpn, other := task("vpn", "sleep"), task("other", "sleep")
	other.Template.ReadOnlyRootFilesystem = true
	edit := func(name string) error {
		return os.WriteFile(fmt.Sprintf("/proc/%d/root%s", w.awaitPhase(name, host.Running).PID, file), []byte(edited), 0)
	}
	for ; vpn.Attempt <= 2; vpn.Attempt++ {
		w.set(vpn, other)
		pid := w.awaitPhase("vpn", host.Running).PID
		w.expectText("vpn", file, "nameserver 10.0.1.1\n")
		w.succeeds(edit("vpn"))
		if edit("other") == nil {
			t.Error("the file is writable in a read-only task")
		}
		for _, servers := range []string{"nameserver 192.0.2.100\n", "nameserver 192.0.2.1\n"} {
			w.succeeds(os.WriteFile(w.run+"/resolv.conf", []byte(servers), 0o644))
			w.host.UpdateResolvConf(w.run + "/resolv.conf")
			w.expectText("vpn", file, edited)
			w.expectText("other", file, servers)
		}
		w.succeeds(unix.Kill(pid, unix.SIGKILL))
		w.awaitPhase("vpn", host.Exited)
	}
}
