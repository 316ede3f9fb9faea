//go:build e2e

package release

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// TestHalfDoneVolumes kills the volumes' code of the last release after each change that it makes on disk in a move, a
// restore or a failover, and has this code finish the work. Then it does the same the other way round. It needs no root.
func TestHalfDoneVolumes(t *testing.T) {
	t.Parallel()
	source := output(t, ".", "../../hack/released/source")
	released, current := buildHalfDone(t, source), buildHalfDone(t, "../..")
	for _, story := range strings.Fields(output(t, ".", current)) {
		t.Run(story+"/upgrade", func(t *testing.T) { handOverAtEachChange(t, story, released, current) })
		t.Run(story+"/downgrade", func(t *testing.T) { handOverAtEachChange(t, story, current, released) })
	}
}

// buildHalfDone builds the program with the packages of a source tree. Files that are named one by one belong to no
// module, and so import from the one in which go runs.
func buildHalfDone(t *testing.T, source string) string {
	t.Helper()
	dir, err := filepath.Abs("halfdone")
	must(t, err)
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must(t, err)
	program := filepath.Join(t.TempDir(), "halfdone")
	output(t, source, "go", append([]string{"build", "-o", program}, files...)...)
	return program
}

func handOverAtEachChange(t *testing.T, story, first, second string) {
	t.Parallel()
	// The stories sync thousands of times, and a kill loses nothing that is in memory.
	disks, err := os.MkdirTemp("/dev/shm", "warren-halfdone-") //nolint:usetesting // t.TempDir is on disk
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(disks) })
	for cut := 1; ; cut++ {
		dir := filepath.Join(disks, strconv.Itoa(cut))
		out, err := exec.Command(first, story, dir, "0", strconv.Itoa(cut)).CombinedOutput()
		if err == nil && cut > 1 {
			t.Logf("interrupted at %d places", cut-1)
			return
		}
		if !isKilled(err) {
			t.Fatalf("the program was to die after change %d: %v\n%s", cut, err, out)
		}
		acts, left := strings.Fields(string(out)), output(t, dir, "find", ".", "-type", "f")
		if out, err := exec.Command(second, story, dir, acts[len(acts)-1], "0").CombinedOutput(); err != nil {
			t.Fatalf("after change %d: %v\n%sThe kill had left:\n%s", cut, err, out, left)
		}
		must(t, os.RemoveAll(dir))
	}
}

func isKilled(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
}

func output(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	c := exec.Command(program, args...)
	c.Dir, c.Stderr = dir, os.Stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v", c, err)
	}
	return strings.TrimSpace(string(out))
}
