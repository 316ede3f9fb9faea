package pool

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
)

// TestEnforced checks the size of a migrated volume. It needs a kernel with XFS_QUOTA: see hack/vm/test-quota.
func TestEnforced(t *testing.T) {
	dir := os.Getenv("WARREN_POOL_DIR")
	if dir == "" {
		t.Skip("WARREN_POOL_DIR names no disk for a pool")
	}
	store, pool := volumes.Open(dir, logr.Discard()), At(dir)
	volume := host.Volume{Name: "db", UID: 7, Size: 4 << 20}
	data, err := store.Provide(volume, func(dir string) error { return os.Symlink("x", filepath.Join(dir, "link")) })
	succeed(t, err)
	defer pool.Unmount()
	succeed(t, pool.Prepare(t.Context(), MinSize+64<<20, logr.Discard()))
	succeed(t, os.Rename(filepath.Join(data, "link"), filepath.Join(data, "renamed")))

	if state := store.ReconcileVolumes(t.Context(), []host.Volume{volume})[0]; !state.Enforced {
		t.Fatalf("the size is not enforced: %+v", state)
	}
	err = os.WriteFile(filepath.Join(data, "large"), make([]byte, 6<<20), 0o600)
	if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EDQUOT) {
		t.Errorf("write beyond the size = %v, want no space", err)
	}
}
