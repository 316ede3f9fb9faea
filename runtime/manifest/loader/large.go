package loader

import (
	"bytes"
	"errors"
	"io"
	"os"

	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/compose/upload"
)

// largeTree reads the files of this machine without keeping them. It implements compose.LargeTree.
type largeTree struct {
	compose.LocalTree
	decrypt func(name string, data []byte) ([]byte, error)
}

var errEncrypted = errors.New("is encrypted, and its directory is too large to be kept in memory; move it elsewhere, and mount it separately")

// Open implements compose.LargeTree.
func (t largeTree) Open(name string, size int64) (io.ReadCloser, error) {
	if size > maxEncrypted {
		return os.Open(name)
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if plain, err := t.decrypt(name, data); err != nil || !bytes.Equal(plain, data) {
		return nil, errors.Join(err, errEncrypted)
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

// Images returns the large directories of all Compose projects.
func (r *Result) Images() (all []*upload.Image) {
	for _, p := range r.projects {
		all = append(all, p.Images()...)
	}
	return all
}
