package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestCopyAllFinishesRestore checks that the data from before an interrupted restore arrives as a snapshot.
func TestCopyAllFinishesRestore(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	swap := filepath.Join(from, snapshotsDir, "db-1", swapPrefix+"before")
	data := filepath.Join(swap, contentDir)
	var st unix.Stat_t
	err := errors.Join(os.MkdirAll(data, 0o700), unix.Stat(data, &st))
	record := fmt.Appendf(nil, `{"name": "before", "was": %d}`, st.Ino)
	err = errors.Join(err, os.WriteFile(filepath.Join(swap, snapshotFile), record, 0o600), CopyAll(t.Context(), from, to))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(to, snapshotsDir, "db-1", "before", contentDir)); err != nil {
		t.Error(err)
	}
}
