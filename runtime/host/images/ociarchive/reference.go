// Package ociarchive reads archives of images in every common form, and the names of images.
package ociarchive

import (
	"errors"
	"fmt"

	"github.com/distribution/reference"
)

// ErrInvalid marks a task that cannot run as it is written, on any node.
var ErrInvalid = errors.New("invalid task")

// nameError says what is wrong with the name of an image. It is ErrInvalid, too, but not only tasks have names of images.
type nameError struct{ text string }

func (e nameError) Error() string        { return e.text }
func (e nameError) Is(target error) bool { return target == ErrInvalid } //nolint:errorlint // that is what Is is for

// FullName returns the full form of an image name: busybox is docker.io/library/busybox:latest. A digest, from ref itself or pinned, replaces the
// tag.
func FullName(ref, pinned string) (string, error) {
	named, err := reference.ParseDockerRef(ref)
	if err != nil {
		return "", nameError{fmt.Sprintf("image %q: %v", ref, err)}
	}
	if pinned == "" {
		return named.String(), nil
	}
	full, err := reference.ParseDockerRef(reference.TrimNamed(named).String() + "@" + pinned)
	if err != nil {
		return "", nameError{fmt.Sprintf("image %q with digest %q: %v", ref, pinned, err)}
	}
	return full.String(), nil
}

// PinnedDigest returns the digest to run: the pinned one, or else the one in ref, or else "".
func PinnedDigest(ref, pinned string) string {
	if pinned != "" {
		return pinned
	}
	named, err := reference.ParseDockerRef(ref)
	if err != nil {
		return ""
	}
	if d, ok := named.(reference.Digested); ok {
		return d.Digest().String()
	}
	return ""
}
