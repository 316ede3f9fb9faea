//go:build e2e

package vm

import (
	"os/exec"
	"testing"
)

// TestQuota runs a smaller machine of its own, with disks that enforce quotas.
func TestQuota(t *testing.T) {
	script := exec.Command("../../hack/vm/test-quota")
	if !kvmWorks() {
		script.Env = append(script.Environ(), "WARREN_KVM=no")
	}
	if out, err := script.CombinedOutput(); err != nil {
		t.Errorf("hack/vm/test-quota: %v\n%s", err, out)
	}
}
