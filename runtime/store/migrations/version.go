package migrations

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// Version is that of the stores, data directories and backups that this release writes. A version is the oldest release
// that may use the data. Data from before there were versions has "".
const Version = meta.LastRelease

// ErrNewer means that a later release has written data that this one must not use.
var ErrNewer = errors.New("it was written by a later release of warren")

// Check fails with ErrNewer if this release must not use data of a version.
func Check(version string) error {
	if meta.IsOlder(meta.Release, version) {
		return fmt.Errorf("%w, and this is %s; upgrade warren to %s or later", ErrNewer, meta.Release, version)
	}
	return nil
}

// versionFile has the version of a data directory.
const versionFile = "version"

func readVersion(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, versionFile))
	return strings.TrimSpace(string(text)), osfile.IgnoreMissing(err)
}

// CheckDirectory is Check for a data directory, which need not exist. It changes nothing.
func CheckDirectory(dir string) error {
	version, err := readVersion(dir)
	if err == nil {
		err = Check(version)
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return nil
}

// IsStamped reports whether a data directory has the version of this release.
func IsStamped(dir string) bool {
	version, _ := readVersion(dir) // CheckDirectory reports a failure
	return version == Version
}

// Stamp gives that version to a data directory, which the caller has checked and locked. From then on, a release that is
// too old for it cannot go on there.
func Stamp(dir string) error {
	if IsStamped(dir) {
		return nil
	}
	return durable.Write(filepath.Join(dir, versionFile), []byte(Version+"\n"))
}
