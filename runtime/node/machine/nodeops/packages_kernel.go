package nodeops

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// nextKernel returns the release of the kernel that the system in a root directory is likely to boot: the one with the
// highest version, if possible of the flavor that runs.
func nextKernel(root string) string {
	running, _ := os.ReadFile(filepath.Join(root, "/proc/sys/kernel/osrelease"))
	next := strings.TrimSpace(string(running))
	highest, ownFlavor := splitRelease(next)
	// A kernel that was removed may leave its directory, but not its modules.
	installed, _ := filepath.Glob(filepath.Join(root, "/lib/modules/*/kernel"))
	for _, dir := range installed {
		release := filepath.Base(filepath.Dir(dir))
		version, flavor := splitRelease(release)
		if order := slices.Compare(version, highest); order > 0 || order == 0 && flavor == ownFlavor {
			next, highest = release, version
		}
	}
	return next
}

// splitRelease returns 6, 1, 0, 30 and amd64 for 6.1.0-30-amd64.
func splitRelease(release string) (version []int, flavor string) {
	flavor = strings.TrimLeft(release, "0123456789.-")
	for field := range strings.FieldsSeq(strings.NewReplacer(".", " ", "-", " ").Replace(strings.TrimSuffix(release, flavor))) {
		n, _ := strconv.Atoi(field) // it has only digits
		version = append(version, n)
	}
	return version, flavor
}
