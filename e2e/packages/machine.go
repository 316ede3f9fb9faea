//go:build e2e

// Package packages tests what people install.
package packages

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience is how long anything may take on a busy machine.
const patience = 3 * time.Minute

// machine is a new Debian with systemd in a container. It has no network but its own loopback interface.
type machine struct {
	t    *testing.T
	root string
	init string // the process ID of its systemd
}

// newMachine installs Debian and boots it.
func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, root: filepath.Join(t.TempDir(), "root")}
	install := exec.Command("unshare", "--mount", "mmdebstrap", "--quiet", "--variant=minbase", "--include=systemd-sysv,dbus,procps,iproute2,nftables,rpm",
		"--include=ca-certificates,network-manager", "--dpkgopt=path-exclude=/usr/share/locale/*", "bookworm", m.root)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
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
			journal, _ := m.run("journalctl --no-pager -n 100 | cut -c1-300")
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
	m.wait("the machine has booted", func() (string, bool) {
		pid, _ := os.ReadFile(children)
		m.init = strings.TrimSpace(string(pid))
		state, err := m.run("systemctl is-system-running")
		return state, err == nil
	})
	// Machines have writable control groups; containers of systemd have not where it uses version 1.
	m.sh(`for d in /sys/fs/cgroup /sys/fs/cgroup/*; do ! mountpoint -q "$d" || mount -o remount,bind,rw "$d"; done`)
	return m
}

// run runs a shell script on the machine. It ends at a line that fails, unless that has && or !.
func (m *machine) run(script string) (string, error) {
	c := exec.Command("nsenter", "--target="+m.init, "--all", "env", "-i", "HOME=/root", "DEBIAN_FRONTEND=noninteractive",
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-euc", "cd /root\n"+script)
	out, err := c.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// sh runs a script that must succeed, and returns its output.
func (m *machine) sh(script string) string {
	m.t.Helper()
	out, err := m.run(script)
	if err != nil {
		m.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

// await waits until a script succeeds.
func (m *machine) await(script string) {
	m.t.Helper()
	m.wait(script, func() (string, bool) {
		out, err := m.run(script)
		return out, err == nil
	})
}

func (m *machine) wait(what string, done func() (string, bool)) {
	m.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		said, ok := done()
		if ok {
			return
		}
		if time.Now().After(end) {
			m.t.Fatalf("not within %s: %s\n%s", patience, what, said)
		}
	}
}

// bring copies a file to /root on the machine.
func (m *machine) bring(path, name string) {
	m.t.Helper()
	if out, err := exec.Command("cp", path, filepath.Join(m.root, "root", name)).CombinedOutput(); err != nil {
		m.t.Fatalf("%v\n%s", err, out)
	}
}
