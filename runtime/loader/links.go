package loader

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// ReadLink implements compose.LinkTree. It only reads the link, so its target may be anywhere.
func (t *tree) ReadLink(name string) (string, error) {
	if t.fsys == nil {
		return os.Readlink(name)
	}
	dir, err := t.real(filepath.Dir(name))
	if err != nil {
		return "", err
	}
	at := path.Join(dir, filepath.Base(name))
	t.visited[at] = true
	return fs.ReadLink(t.fsys, at)
}
