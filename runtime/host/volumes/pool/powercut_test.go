package pool

import (
	"os"
	"testing"

	"github.com/go-logr/logr"
)

// TestMountsAfterPowerCut creates or mounts a pool, and leaves it to TestCopiesSurvivePowerCuts in e2e/vm.
func TestMountsAfterPowerCut(t *testing.T) {
	dir := os.Getenv("WARREN_POOL_DIR")
	if dir == "" {
		t.Skip("WARREN_POOL_DIR names no disk for a pool")
	}
	succeed(t, At(dir).Prepare(t.Context(), MinSize, logr.Discard()))
	if !At(dir).Readable() {
		t.Error("the pool is not readable")
	}
}
