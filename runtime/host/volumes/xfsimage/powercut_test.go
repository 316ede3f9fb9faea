package xfsimage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store/durable"
)

// TestResizesUntilPowerCut is the part of TestResizeSurvivesPowerCuts in e2e/vm that runs in the machine. It checks the
// image of the previous boot. Then it grows and shrinks a new one, and syncs a file in the new space at each step.
func TestResizesUntilPowerCut(t *testing.T) {
	m := Image{Dir: os.Getenv("WARREN_POOL_DIR")}
	if m.Dir == "" {
		t.Skip("WARREN_POOL_DIR names no disk for a pool")
	}
	path := func(step int, name string) string { return filepath.Join(m.MountPoint(), strconv.Itoa(step), name) }
	rows := bytes.Repeat([]byte("row\n"), 5000)
	if steps, _ := strconv.Atoi(os.Getenv("WARREN_STEPS")); steps > 0 {
		succeed(t, m.Mount(t.Context(), false))
		succeed(t, m.Resize(m.Usable()))
		for step := 1; step <= steps; step++ {
			if got, err := os.ReadFile(path(step, "rows")); !bytes.Equal(got, rows) {
				t.Fatalf("the file of step %d is damaged (%v)", step, err)
			}
		}
		if _, allocated := measure(m.File()); allocated < m.Usable() {
			t.Fatalf("%s of %s are allocated", allocated, m.Usable())
		}
		succeed(t, errors.Join(m.Unmount(), os.Truncate(m.File(), 0), os.Remove(m.File())))
	}
	succeed(t, errors.Join(m.Create(MinSize), m.Mount(t.Context(), false)))
	for step := 1; ; step++ {
		groups := []meta.Bytes{5, 3, 4, 5, 6, 3}[step%6]
		succeed(t, m.Resize(groups*GroupSize))
		succeed(t, os.Mkdir(path(step, ""), 0o700))
		large, err := os.Create(path(step, "large"))
		succeed(t, err)
		succeed(t, unix.Fallocate(int(large.Fd()), 0, 0, int64(groups*GroupSize-180<<20)))
		succeed(t, errors.Join(durable.WriteBlocking(path(step, "rows"), rows), large.Truncate(0), large.Close()))
		fmt.Printf("step %d is complete\n", step)
	}
}
