package v1

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"io"
)

// UploadKey is the only key of a Secret in which a directory of a Compose project reaches the cluster.
const UploadKey = "files.tar.gz"

// maxUploadSize is more than a task can mount.
const maxUploadSize = 64 << 20

// UploadIdentity is equal for two archives that differ only in their compression, as those of Go 1.26 and 1.27 do.
// Data that is damaged or too large is equal only to itself.
func UploadIdentity(archive []byte) string {
	hash := sha256.New()
	if r, err := gzip.NewReader(bytes.NewReader(archive)); err == nil {
		if _, err := io.CopyN(hash, r, maxUploadSize); errors.Is(err, io.EOF) {
			return "digest " + string(hash.Sum(nil))
		}
	}
	return "data " + string(archive)
}
