package proc

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLimitIsNeverLowered(t *testing.T) {
	for before, want := range map[string]int{"128\n": 2048, "8192\n": 8192} {
		file := filepath.Join(t.TempDir(), "limit")
		if err := os.WriteFile(file, []byte(before), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := RaiseLimit(file, 2048); err != nil || ReadNumber(file) != want {
			t.Errorf("from %q: %d, %v; want %d", before, ReadNumber(file), err, want)
		}
	}
}
