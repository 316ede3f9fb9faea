package bundle

import (
	"time"

	"warren.io/warren/runtime/addons/upgrades/release"
	"warren.io/warren/runtime/pki/signature"
)

// Release is the other kind of signed file: Warren's own programs, as an image archive.
type Release = release.Release

// DefaultReleaseKeys is the file with the public keys whose releases a machine runs.
const DefaultReleaseKeys = release.DefaultKeysFile

// MaxReleaseProgram is the largest size of a program in a release, in bytes.
const MaxReleaseProgram = release.MaxProgram

// NewRelease returns a release without programs.
func NewRelease(version string, built time.Time) (*Release, error) {
	return release.New(version, built)
}

// ReadRelease reads a release file, and checks that it was copied completely. It does not check signatures.
func ReadRelease(file string) (*Release, error) { return release.ReadFile(file) }

// ReadReleaseKeys reads a file of public keys as a node does.
func ReadReleaseKeys(file string) ([]signature.Key, error) { return release.ReadKeys(file) }
