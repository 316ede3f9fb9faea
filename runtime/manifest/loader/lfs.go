package loader

import (
	"bytes"
	"errors"
	"path/filepath"
	"strconv"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// lfsPointerForm matches what a commit has in place of a file that is stored with Git LFS.
var lfsPointerForm = meta.Pattern(`^version https://(?:git-lfs|hawser)\.github\.com/spec/v1\r?\n(?:ext-.*\n)*` +
	`oid sha256:[0-9a-f]{64}\r?\nsize ([0-9]+)\s*$`)

// lfsError is the error of reading a pointer to a file of some size.
type lfsError struct {
	name string // a message about a mounted directory would lack it
	size int64
}

func (e lfsError) Error() string {
	return "found a Git LFS pointer instead of " + e.name + "; commit the file without LFS, which Warren does not " +
		"fetch, or run git lfs pull before you apply, bundle or copy it"
}

// CheckLFS returns an error if the content of a file is a pointer of Git LFS.
func CheckLFS(name string, data []byte) error {
	if bytes.HasPrefix(data, []byte("version ")) {
		if found := lfsPointerForm().FindSubmatch(data); found != nil {
			size, _ := strconv.ParseInt(string(found[1]), 10, 64) // the largest number if it is out of range
			return lfsError{filepath.Base(name), size}
		}
	}
	return nil
}

// open returns the content of any file that the tree reads.
func (o Options) open(name string, data []byte) ([]byte, error) {
	if err := CheckLFS(name, data); err != nil {
		return data, err // other data would make it count as encrypted
	}
	if o.Decrypt == nil {
		return data, nil
	}
	return o.Decrypt(name, data)
}

// isTooLargeForManifest reports whether the error of reading a file shows that its size rules out a manifest.
func isTooLargeForManifest(err error) bool {
	var pointer lfsError
	return errors.Is(err, errTooLarge) || errors.As(err, &pointer) && pointer.size > manifest.MaxFile
}
