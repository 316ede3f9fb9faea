package release

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"

	"warren.io/warren/apis/meta"
)

// Build identifies a program.
type Build struct {
	// Version is what warren --version prints.
	Version string `json:"version"`
	// Built is the time of its commit.
	Built time.Time `json:"built"`
}

// Compare orders builds by release number, then as Semantic Versioning orders pre-releases, and then by time.
// A version without a number comes first.
func Compare(a, b Build) int {
	return cmp.Or(parseVersion(a.Version).Compare(parseVersion(b.Version)), a.Built.Compare(b.Built))
}

func compareNumbers(a, b string) int {
	x, y := parseVersion(a), parseVersion(b)
	return slices.Compare([]uint64{x.Major(), x.Minor(), x.Patch()}, []uint64{y.Major(), y.Minor(), y.Patch()})
}

// describeSuffix matches what git describe appends to a tag. It looks like a pre-release, but comes after the tag.
var describeSuffix = meta.Pattern(`(-[0-9]+-g[0-9a-f]+)?(-dirty)?$`)

func parseVersion(version string) *semver.Version {
	version, _, _ = strings.Cut(version, "+")
	parsed, err := semver.NewVersion(describeSuffix().ReplaceAllString(version, ""))
	if err != nil || !strings.Contains(version, ".") {
		return &semver.Version{}
	}
	return parsed
}

// versionPattern matches what an Upgrade can name.
var versionPattern = meta.Pattern(`^v?[0-9]+\.[0-9]+[-+.0-9A-Za-z]{0,100}$`)

func checkVersion(version string) error {
	if !versionPattern().MatchString(version) || compareNumbers(version, "") == 0 {
		return fmt.Errorf("%.120q is not a version like 1.2.3, 1.3.0-rc.1 or 1.2.3+5793c0ab", version)
	}
	return nil
}
