package ospackages

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// NextKernel returns the release of the kernel that the system in a root directory is likely to boot: the one with the
// highest version, or else the one that runs.
func NextKernel(root string) string {
	running, _ := os.ReadFile(filepath.Join(root, "/proc/sys/kernel/osrelease"))
	next := strings.TrimSpace(string(running))
	// A kernel that was removed may leave its directory, but not its modules.
	installed, _ := filepath.Glob(filepath.Join(root, "/lib/modules/*/kernel"))
	for _, dir := range installed {
		if release := filepath.Base(filepath.Dir(dir)); slices.Compare(versionOf(release), versionOf(next)) > 0 {
			next = release
		}
	}
	return next
}

// versionOf returns the numbers before the flavor: 6, 1, 0 and 30 for 6.1.0-30-amd64.
func versionOf(release string) (numbers []int) {
	flavor := strings.TrimLeft(release, "0123456789.-")
	for _, field := range strings.FieldsFunc(strings.TrimSuffix(release, flavor), func(r rune) bool { return r == '.' || r == '-' }) {
		n, _ := strconv.Atoi(field)
		numbers = append(numbers, n)
	}
	return numbers
}
