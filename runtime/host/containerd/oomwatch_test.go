package containerd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLimitIsNeverLowered(t *testing.T) {
	for before, want := range map[string]int{"128\n": minInotifyLimit, "8192\n": 8192} {
		file := filepath.Join(t.TempDir(), "limit")
		if err := os.WriteFile(file, []byte(before), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := raiseLimit(file, minInotifyLimit); err != nil || readNumber(file) != want {
			t.Errorf("from %q: %d, %v; want %d", before, readNumber(file), err, want)
		}
	}
}
