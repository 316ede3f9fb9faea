// Package upload identifies the archives in which the directories of a Compose project reach the cluster.
package upload

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"io"
)

// Key is the only key of a Secret with an archive.
const Key = "files.tar.gz"

// maxSize is more than a task can mount.
const maxSize = 64 << 20

// Identity is equal for two archives that differ only in their compression, as those of Go 1.26 and 1.27 do.
// Data that is damaged or too large is equal only to itself.
func Identity(archive []byte) string {
	hash := sha256.New()
	if r, err := gzip.NewReader(bytes.NewReader(archive)); err == nil {
		if _, err := io.CopyN(hash, r, maxSize); errors.Is(err, io.EOF) {
			return "digest " + string(hash.Sum(nil))
		}
	}
	return "data " + string(archive)
}
