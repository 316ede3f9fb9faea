//go:build e2e

package containers

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/containers/embedded"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/internal/osfile"
)

// lockCache returns a directory that is locked until it is closed. hack/tiers runs each test in a process of its own,
// and making the programs would cost more than most tests do. The directory lies beside the test binary, so that it is
// removed with it.
func lockCache(t *testing.T) *os.File {
	t.Helper()
	binary, err := os.Executable()
	must(t, err)
	must(t, os.MkdirAll(binary+".cache", 0o700))
	dir, err := os.Open(binary + ".cache")
	must(t, err)
	must(t, unix.Flock(int(dir.Fd()), unix.LOCK_EX))
	return dir
}

// testProgram returns the executable of testdata/prog.
func testProgram(t *testing.T) []byte {
	t.Helper()
	cache := lockCache(t)
	defer cache.Close()
	source, err := os.ReadFile("testdata/prog/main.go")
	must(t, err)
	path := fmt.Sprintf("%s/prog-%x", cache.Name(), sha256.Sum256(source))
	if !osfile.Exists(path) {
		build := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, "./testdata/prog")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v", out, err)
		}
	}
	prog, err := os.ReadFile(path)
	must(t, err)
	return prog
}

// linkPrograms spares a host the unpacking of the shim and runc. All tests share these files, so none may write to them.
func (w *harness) linkPrograms() {
	w.t.Helper()
	cache := lockCache(w.t)
	defer cache.Close()
	unpacked, err := embedded.UnpackPrograms(embeddedAssets, cache.Name(), false)
	must(w.t, err)
	bin := mustPaths(w.t, w).Bin
	(&mounts.HostPaths{DataDir: w.data}).Init(bin) // or the host would take the programs for those of an earlier release
	dir := filepath.Join(bin, filepath.Base(unpacked.Dir))
	must(w.t, os.MkdirAll(dir, 0o755))
	for _, path := range []string{unpacked.Shim, unpacked.Runc, unpacked.Init} {
		_ = os.Link(path, filepath.Join(dir, filepath.Base(path))) // on another file system, the host unpacks them
	}
}
