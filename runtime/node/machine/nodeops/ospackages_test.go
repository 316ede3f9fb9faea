package nodeops

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write creates a file below a root directory, and returns its path.
func write(t *testing.T, root, name, text string) string {
	t.Helper()
	path := filepath.Join(root, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o755))
	return path
}

func wantRunning(t *testing.T, root, want string) {
	t.Helper()
	got, err := packageManagerAtWork(root)
	if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("running = %q, %v; want %q", got, err, want)
	}
}

// The package asks for a reboot while dpkg is still configuring it, as Debian's kernel does.
func TestDpkgIsRunningWhenItAsksForAReboot(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs dpkg")
	}
	root, source := t.TempDir(), t.TempDir()
	write(t, root, "var/lib/dpkg/status", "")
	write(t, source, "p/DEBIAN/control", "Package: p\nVersion: 1\nArchitecture: all\nMaintainer: Warren\nDescription: a test\n")
	write(t, source, "p/DEBIAN/postinst",
		"#!/bin/sh -e\nmkdir \"$DPKG_ROOT/run\"\n: >\"$DPKG_ROOT/run/reboot-required\"\necho waiting\nread -r _ || true\n")
	for _, dir := range []string{"p", "p/DEBIAN"} { // whatever the umask is
		must(t, os.Chmod(filepath.Join(source, dir), 0o755))
	}
	must(t, os.Chmod(filepath.Join(source, "p/DEBIAN/postinst"), 0o755))
	if out, err := exec.Command("dpkg-deb", "-Znone", "--build", filepath.Join(source, "p")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dpkg := exec.Command("dpkg", "--root="+root, "--log="+filepath.Join(root, "log"), "--force-not-root", "--force-bad-path",
		"--force-script-chrootless", "--force-unsafe-io", "--install", filepath.Join(source, "p.deb"))
	dpkg.Stderr = t.Output()
	in, err := dpkg.StdinPipe()
	must(t, err)
	out, err := dpkg.StdoutPipe()
	must(t, err)
	must(t, dpkg.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() != "waiting" {
			continue
		}
		wantRunning(t, root, fmt.Sprint("dpkg, process ", dpkg.Process.Pid))
		must(t, in.Close())
	}
	must(t, dpkg.Wait())
	wantRunning(t, root, "")
	if RebootRequestOfSystem(root, logr.Discard()).Time().IsZero() {
		t.Error("the package has not asked for a reboot")
	}
}

func TestRecordLocks(t *testing.T) {
	for _, name := range []string{"run/unattended-upgrades.lock", "var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock",
		"run/dnf/rpmtransaction.lock", "usr/lib/sysimage/rpm/.rpm.lock", "var/lib/rpm/.rpm.lock"} {
		root := t.TempDir()
		f, err := os.OpenFile(write(t, root, name, ""), os.O_RDWR, 0)
		must(t, err)
		for kind, want := range map[int16]string{unix.F_WRLCK: name, unix.F_RDLCK: "", unix.F_UNLCK: ""} {
			must(t, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})) // which its own process sees
			wantRunning(t, root, want)
		}
		must(t, f.Close())
	}
}

func TestPIDFiles(t *testing.T) {
	const unusedPID = "4194305" // beyond the kernel's limit
	own := fmt.Sprint(os.Getpid())
	for _, name := range []string{"run/zypp.pid", "var/lib/dnf/rpmdb_lock.pid"} {
		root := t.TempDir()
		for text, want := range map[string]string{own + "\n": "process " + own, "": "", unusedPID: ""} {
			write(t, root, name, text)
			wantRunning(t, root, want)
		}
		beforeBoot := bootedAt().Add(-time.Hour)
		must(t, os.Chtimes(write(t, root, name, own), beforeBoot, beforeBoot))
		wantRunning(t, root, "")
	}
}

// awaitRequest starts to follow a system, calls update, and returns when the system asks for a reboot.
func awaitRequest(t *testing.T, root string, update func()) {
	t.Helper()
	r, changed := RebootRequestOfSystem(root, logr.Discard()), make(chan struct{}, 100)
	r.Start(t.Context(), func() { changed <- struct{}{} })
	<-changed
	if at := r.Time(); !at.IsZero() {
		t.Fatalf("a reboot is requested at %s, before the update", at)
	}
	update()
	for timeout := time.After(time.Minute); ; {
		select {
		case <-changed:
			if !r.Time().IsZero() {
				return
			}
		case <-timeout:
			t.Fatal("the request is not noticed")
		}
	}
}

func TestFilesRequestAReboot(t *testing.T) {
	for _, name := range []string{"run/reboot-required", "run/reboot-needed"} {
		root := t.TempDir()
		write(t, root, "run/other", "")
		awaitRequest(t, root, func() { write(t, root, name, "") })
	}
}

func TestDnfRequestsAReboot(t *testing.T) {
	const required = "#!/bin/sh\necho 'Reboot is required to fully utilize these updates.'\nexit 1\n"
	root := t.TempDir()
	write(t, root, "usr/bin/dnf", required)
	write(t, root, "run/other", "")
	beforeBoot := bootedAt().Add(-time.Hour)
	must(t, os.Chtimes(write(t, root, "var/lib/rpm/rpmdb.sqlite", ""), beforeBoot, beforeBoot))
	awaitRequest(t, root, func() { write(t, root, "var/lib/rpm/rpmdb.sqlite", "a new kernel") })

	for script, wantsError := range map[string]bool{"echo 'Reboot should not be necessary.'": false, "echo 'No such command'; exit 1": true} {
		d := &dnf{program: write(t, t.TempDir(), "dnf", "#!/bin/sh\n"+script)}
		if isNeeded, err := d.ask(t.Context()); isNeeded || (err != nil) != wantsError {
			t.Errorf("%s: a reboot is needed: %t, %v", script, isNeeded, err)
		}
	}
}
