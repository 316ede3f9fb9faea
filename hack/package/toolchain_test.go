package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestInstalledGo runs the scripts in a module whose toolchain cannot be fetched.
func TestInstalledGo(t *testing.T) {
	for toolchain, warns := range map[string]bool{"go1.999.1": true, "go1.21.0": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module m\ngo 1.21\ntoolchain "+toolchain+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		const script = `cp --parents Makefile hack/env hack/package/check-go "$0" && cd "$0" &&
			make -s --eval 'try: ; go list -m && hack/package/check-go' try`
		c := exec.Command("sh", "-c", script, dir)
		c.Dir, c.Env = "../..", append(os.Environ(), "GOTOOLCHAIN=auto", "GOPROXY=off", "MAKEFLAGS=")
		out, err := c.CombinedOutput()
		if err != nil || strings.Contains(string(out), "lacks the security fixes") != warns {
			t.Errorf("%s: %v, want a warning: %t\n%s", toolchain, err, warns, out)
		}
	}
}
