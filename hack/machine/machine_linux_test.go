package machine

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv("MACHINE_PROBE") != "" {
		fmt.Print(CannotRunNodes())
		return
	}
	m.Run()
}

func TestProbeLeavesProcessAlone(t *testing.T) {
	namespaces := func() string {
		mnt, _ := os.Readlink("/proc/self/ns/mnt")
		net, _ := os.Readlink("/proc/self/ns/net")
		return mnt + " " + net
	}
	before, first := namespaces(), CannotRunNodes()
	for range 5 {
		if got := CannotRunNodes(); got != first {
			t.Fatalf("CannotRunNodes() = %q, at first %q", got, first)
		}
	}
	if after := namespaces(); after != before {
		t.Errorf("namespaces = %s, want %s", after, before)
	}
}

func TestReasons(t *testing.T) {
	if why := CannotRunNodes(); why != "" {
		t.Skipf("has no privileges to give up: %s", why)
	}
	for want, wrapper := range map[string][]string{
		"SYS_ADMIN":      {"setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin"},
		"NET_ADMIN":      {"setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin"},
		"MKNOD":          {"setpriv", "--bounding-set=-mknod", "--inh-caps=-mknod"},
		"control groups": {"unshare", "--mount", "sh", "-c", `mount -t tmpfs none /sys/fs/cgroup && exec "$0"`},
	} {
		cmd := exec.Command(wrapper[0], append(wrapper[1:], os.Args[0])...)
		cmd.Env = append(os.Environ(), "MACHINE_PROBE=1")
		if got, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("below %s: got %q, %v; want a reason with %q", wrapper, got, err, want)
		}
	}
}
