// Package testrelease makes good and bad releases of Warren for end-to-end tests.
//
// It links cmd/warren once more with testdata/faults.go, and stamps a copy for each kind. The results stay in
// .build/test-releases until bin/warren changes.
package testrelease

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
)

// Kind says what is special about a release.
type Kind string

// The kinds. Their order is Older, bin/warren, Good, the bad ones, Newer.
const (
	Older Kind = "older"
	Good  Kind = "good"
	Newer Kind = "newer"

	NoStart      Kind = "no-start"
	CrashesLater Kind = "crashes-later"
	HangsAtStart Kind = "hangs-at-start"
	HangsLater   Kind = "hangs-later"
	NoCluster    Kind = "no-cluster" // has no connections on the ports 7070 and 7071

	Unsigned Kind = "unsigned"
	OtherKey Kind = "other-key"
	Damaged  Kind = "damaged" // a valid image with another program than the signed one
)

// Later is how long CrashesLater and HangsLater work after each start.
const Later = 10 * time.Second

// Forbidden is what the programs of Unsigned, OtherKey and Damaged would print to standard error.
const Forbidden = "a forbidden program has run"

// Release is a release file. Tests must not change its files.
type Release struct {
	File, Version, Image string
	// Program is the plain binary of Older, Good and Newer.
	Program string
}

// Get returns a release for this machine's architecture.
func Get(t testing.TB, kind Kind) Release {
	t.Helper()
	c := lockCache(t)
	defer c.unlock()
	r := Release{File: filepath.Join(c.dir, string(kind)+".tar"), Version: meta.Release + "+" + string(kind)}
	r.Image = v1.ReleaseImage(r.Version)
	if slices.Contains([]Kind{Older, Good, Newer}, kind) {
		r.Program = filepath.Join(c.dir, "warren-"+string(kind))
	}
	if exists(r.File) {
		return r
	}
	built := kind.built(c.built)
	program := []byte("#!/bin/sh\necho " + Forbidden + " >&2\n")
	if !slices.Contains([]Kind{Unsigned, OtherKey, Damaged}, kind) {
		program = c.stamped(t, fmt.Sprintln(kind, r.Version, built.Unix(), Later))
	}
	if r.Program != "" {
		must(t, os.WriteFile(r.Program, program, 0o755))
	}
	made := Pack(t, r.Version, built, map[string][]byte{runtime.GOARCH: program})
	switch kind {
	case Unsigned:
	case OtherKey:
		must(t, made.Sign(keyOf(t, "stranger")))
	default:
		must(t, made.Sign(Key(t)))
	}
	if kind == Damaged {
		changed := bytes.Replace(program, []byte("echo "), []byte("echo\t"), 1)
		other := Pack(t, r.Version, built, map[string][]byte{runtime.GOARCH: changed})
		made.Variants[runtime.GOARCH].Layer = other.Variants[runtime.GOARCH].Layer
	}
	must(t, made.WriteFile(r.File))
	return r
}

// built stays close to the time of bin/warren, since a node distrusts a clock that is behind its program.
func (k Kind) built(installed time.Time) time.Time {
	switch k {
	case Older:
		return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	case Good:
		return installed.Add(time.Second)
	case Newer:
		return installed.Add(3 * time.Second)
	}
	return installed.Add(2 * time.Second)
}

// Pack returns an unsigned release of any programs, which are given by architecture.
func Pack(t testing.TB, version string, built time.Time, programs map[string][]byte) *release.Release {
	t.Helper()
	r, err := release.New(version, built)
	must(t, err)
	for arch, program := range programs {
		must(t, r.Add(arch, program, zstd.SpeedFastest))
	}
	return r
}

// Key returns the key that signs the releases.
func Key(t testing.TB) ssh.Signer { return keyOf(t, "owner") }

// KeysFile returns a file for warren run --release-keys.
func KeysFile(t testing.TB) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "release-keys")
	must(t, os.WriteFile(file, ssh.MarshalAuthorizedKey(Key(t).PublicKey()), 0o644))
	return file
}

func keyOf(t testing.TB, name string) ssh.Signer {
	seed := sha256.Sum256([]byte(name))
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed[:]))
	must(t, err)
	return key
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("make a test release: %v", err)
	}
}
