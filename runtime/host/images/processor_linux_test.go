package images

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPlatformsOf(t *testing.T) {
	for _, c := range []struct {
		arch      string
		level     int
		runs32Bit bool
		want      string
	}{
		{"amd64", 1, true, "amd64 386"},
		{"amd64", 3, true, "amd64 amd64/v2 amd64/v3 386"},
		{"amd64", 2, false, "amd64 amd64/v2"},
		{"arm64", 0, true, "arm64 arm/v8 arm/v7 arm/v6 arm/v5"},
		{"arm64", 0, false, "arm64"},
	} {
		if got := strings.ReplaceAll(strings.Join(platformsOf(c.arch, c.level, c.runs32Bit), " "), "linux/", ""); got != c.want {
			t.Errorf("%+v: platforms = %s", c, got)
		}
	}
}

// The kernel refuses the program of another architecture as it does its own one without a 32-bit mode.
func TestProbe(t *testing.T) {
	for arch, p := range processorProbes {
		switch err := p.run(); {
		case arch != runtime.GOARCH && runs32Bit(arch):
			t.Errorf("the program for %s counts as runnable: %v", arch, err)
		case arch == runtime.GOARCH && err != nil && !errors.Is(err, unix.ENOEXEC):
			t.Errorf("the program for this machine fails: %v", err)
		}
	}
}

// The loader of glibc lists the levels for which it would take libraries.
func TestLevelsAreThoseOfGlibc(t *testing.T) {
	const loader = "/lib64/ld-linux-x86-64.so.2"
	if _, err := os.Stat(loader); err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs glibc on amd64")
	}
	out, err := exec.CommandContext(t.Context(), loader, "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, level := range []string{"v2", "v3", "v4"} {
		if want := strings.Contains(string(out), "x86-64-"+level+" (supported"); slices.Contains(RunnablePlatforms(), "linux/amd64/"+level) != want {
			t.Errorf("platforms = %q, want %s among them = %v", RunnablePlatforms(), level, want)
		}
	}
}
