package cgroups

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCPUSet(t *testing.T) {
	for file, unified := range map[string]bool{"cpuset.effective_cpus": false, "cpuset.cpus.effective": true} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, file), []byte("0-2,5\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		available := effectiveCPUs([]hierarchy{{dir: t.TempDir()}, {dir: dir, unified: unified}}, "/not/made/yet")
		for list, fits := range map[string]bool{"0": true, "5,1-2": true, "2-5": false, "0,6": false} {
			if err := checkCPUSet(list, available); (err == nil) != fits {
				t.Errorf("%s of %q: %v", list, available, err)
			}
		}
	}
}
