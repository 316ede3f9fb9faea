package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/internal/osfile"
)

// A running task is allowed to create its host paths by the next apply, which does not restart it.
func TestDiskOfRunningTask(t *testing.T) {
	data := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := &Host{table: newTable(), hostPaths: mounts.HostPaths{DataDir: data, Fixed: []string{"/proc"}}}
		w := h.newWorker(&lifecycle.Container{Name: "db-1-1"})
		w.setDesired(&host.Task{Name: "db-1-1"})
		w.setDesired(&host.Task{Name: "db-1-1", CreateHostPaths: []string{"/proc/sys", "/dev/shm"}})
		synctest.Wait()
		known, err := os.ReadFile(filepath.Join(data, "host-path-disks"))
		if !strings.Contains(string(known), "/proc") || strings.Contains(string(known), "/dev") {
			t.Errorf("remembered: %q, %v", known, err)
		}
	})
}

// Stopping all tasks after an upgrade does not use up the trust in the paths of the earlier release.
func TestStopAllMarksNoHostPaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &Host{env: &env{}, table: newTable(), hostPaths: mounts.HostPaths{DataDir: t.TempDir()}}
		h.hostPaths.Init(t.TempDir())
		for _, stopsAll := range []bool{true, false} {
			h.keepLogs.Store(stopsAll)
			h.apply(nil)
			synctest.Wait()
			if marked := osfile.Exists(filepath.Join(h.hostPaths.DataDir, "host-paths")); marked == stopsAll {
				t.Errorf("stopping all: %t, marked: %t", stopsAll, marked)
			}
		}
	})
}
