//go:build e2e

// Package packages tests what people install.
package packages

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// patience is how long anything may take on a busy machine.
const patience = 3 * time.Minute

// machine is a new Debian with systemd in a container. It has no network but its own loopback interface.
type machine struct {
	harness.Shell
	root string
	init string // the process ID of its systemd
}

// newMachine installs Debian and boots it.
func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{root: filepath.Join(t.TempDir(), "root")}
	m.Shell = harness.Shell{Waiter: harness.Waiter{T: t, Limit: patience}, Exec: m.run}
	install := exec.Command("unshare", "--mount", "mmdebstrap", "--quiet", "--variant=minbase", "--include=systemd-sysv,dbus,procps,iproute2,nftables,rpm",
		"--include=ca-certificates,network-manager", "--dpkgopt=path-exclude=/usr/share/locale/*", "bookworm", m.root)
	harness.Run(t, install).Must()
	var console bytes.Buffer
	boot := exec.Command("systemd-nspawn", "--quiet", "--directory="+m.root, "--machine=packages", "--boot", "--register=no", "--keep-unit",
		"--private-network", "--capability=all", "--system-call-filter=@keyring bpf")
	boot.Stdout, boot.Stderr = &console, &console
	boot.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	ended, started := make(chan struct{}), make(chan error)
	go func() {
		runtime.LockOSThread() // the signal is sent when the thread that started the program ends
		err := boot.Start()
		started <- err
		if err == nil {
			_ = boot.Wait()
		}
		close(ended)
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && m.init != "" {
			journal := m.Try("journalctl --no-pager -n 100 | cut -c1-300").Out
			t.Logf("end of its journal:\n%s", journal)
		}
		_ = boot.Process.Signal(syscall.SIGTERM) // shuts down
		select {
		case <-ended:
		case <-time.After(time.Minute):
			_ = boot.Process.Kill()
			<-ended
			t.Errorf("the machine does not shut down:\n%s", &console)
		}
	})
	children := fmt.Sprintf("/proc/%d/task/%d/children", boot.Process.Pid, boot.Process.Pid)
	m.AwaitSeeing("the machine has booted", func() (string, bool) {
		pid, _ := os.ReadFile(children)
		m.init = strings.TrimSpace(string(pid))
		r := m.Try("systemctl is-system-running")
		return r.Out, r.OK()
	})
	// Machines have writable control groups; containers of systemd have not where it uses version 1.
	m.Sh(`for d in /sys/fs/cgroup /sys/fs/cgroup/*; do ! mountpoint -q "$d" || mount -o remount,bind,rw "$d"; done`)
	return m
}

// run runs a shell script on the machine. It ends at a line that fails, unless that has && or !.
func (m *machine) run(ctx context.Context, script string) (string, error) {
	c := exec.CommandContext(ctx, "nsenter", "--target="+m.init, "--all", "env", "-i", "HOME=/root", "DEBIAN_FRONTEND=noninteractive",
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-euc", "cd /root\n"+script)
	out, err := c.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// bring copies a file to /root on the machine.
func (m *machine) bring(path, name string) {
	m.T.Helper()
	harness.Local(m.T, "cp", path, filepath.Join(m.root, "root", name)).Must()
}

// in returns the machine for a subtest.
func (m machine) in(t *testing.T) *machine {
	m.T = t
	return &m
}
