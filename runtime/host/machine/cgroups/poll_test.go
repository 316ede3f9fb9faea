package cgroups

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPollSeesChanges(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pids.max")
	if got := Poll(file); got != nil {
		t.Errorf("Poll of a missing file = %q, want nil", got)
	}
	for _, want := range []string{"1000\n", "max\n"} {
		if err := os.WriteFile(file, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := string(Poll(file)); got != want {
			t.Errorf("Poll = %q, want %q", got, want)
		}
	}
}
