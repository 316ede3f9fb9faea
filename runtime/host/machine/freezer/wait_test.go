package freezer

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestWaitForTheFreezeIsBounded(t *testing.T) {
	group, tooLong := t.TempDir(), errors.New("too long")
	for name, text := range map[string]string{"cgroup.freeze": "0", "cgroup.events": "frozen 0"} {
		if err := os.WriteFile(filepath.Join(group, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := freezeAll(WithMaxWait(ctx, time.Millisecond, tooLong), findControls([]string{group}))
	if !errors.Is(err, tooLong) {
		t.Errorf("error = %v, want %v", err, tooLong)
	}
}
