package testbed

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// firewalldEnv is the start of a script that runs a program of the package. The bus and the configuration are in $dir.
const firewalldEnv = `export LD_LIBRARY_PATH=$root/libraries GI_TYPELIB_PATH=$root/libraries
export PYTHONPATH=$root/usr/lib/python3/dist-packages DBUS_SYSTEM_BUS_ADDRESS=unix:path=$dir/bus
`

// firewalldMain runs as the first process of its namespaces. The bus is ready when it has forked.
const firewalldMain = `mount --make-rprivate / && mount -t tmpfs none /run
cp -r "$root/etc/firewalld" "$dir/etc"
echo "<busconfig><listen>$DBUS_SYSTEM_BUS_ADDRESS</listen><policy context='default'>
	<allow own='*'/><allow send_destination='*'/><allow receive_sender='*'/></policy></busconfig>" >"$dir/bus.conf"
"$root/usr/bin/dbus-daemon" --config-file "$dir/bus.conf" --fork
exec "$root/usr/sbin/firewalld" --nofork --nopid --log-target console --system-config "$dir/etc" --default-config "$root/usr/lib/firewalld"
`

// Firewalld runs Debian's firewalld until the test ends, and returns a directory with its firewall-cmd. The process has
// to be in a new network namespace, which has no addresses yet. The first command waits for the start.
func Firewalld(t testing.TB, root string) (bin string) {
	t.Helper()
	if addresses, err := net.InterfaceAddrs(); err != nil || len(addresses) > 0 {
		t.Fatalf("this network namespace is not new: it has %v, %v", addresses, err)
	}
	bin = t.TempDir()
	head := "#!/bin/sh -e\nroot='" + root + "' dir='" + bin + "'\n" + firewalldEnv
	command := head + `[ -e "$dir/started" ] || for i in $(seq 100); do
	"$root/usr/bin/firewall-cmd" -q --state 2>/dev/null && touch "$dir/started" && break
	sleep 0.1
done
exec "$root/usr/bin/firewall-cmd" "$@"
`
	if err := os.WriteFile(filepath.Join(bin, "firewall-cmd"), []byte(command), 0o700); err != nil {
		t.Fatal(err)
	}
	daemon := exec.CommandContext(t.Context(), "sh", "-ec", head+firewalldMain)
	daemon.Stdout, daemon.Stderr = t.Output(), t.Output()
	daemon.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	var running sync.WaitGroup
	running.Go(func() {
		runtime.LockOSThread() // the process dies with this thread, which another goroutine could take and end
		if err := daemon.Run(); t.Context().Err() == nil {
			t.Errorf("firewalld has ended: %v", err)
		}
	})
	t.Cleanup(running.Wait)
	return bin
}

// UnpackFirewalld returns the root for Firewalld. It may need the network of the machine.
func UnpackFirewalld(t testing.TB) (root string) {
	t.Helper()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	source := filepath.Dir(string(module))
	if out, err := exec.Command(filepath.Join(source, "hack/fixtures/firewalld")).CombinedOutput(); err != nil {
		t.Fatalf("hack/fixtures/firewalld: %v\n%s", err, out)
	}
	return filepath.Join(source, ".build/firewalld")
}
