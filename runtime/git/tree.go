package git

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// WriteManifests replaces dir with the manifests below a directory of a commit, and returns it.
func WriteManifests(c Commit, top, dir string) (string, error) {
	if err := errors.Join(c.CheckDir(top), os.RemoveAll(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return "", err
	}
	files, err := fs.Sub(c.Files, path.Clean(top))
	if err != nil {
		return "", err
	}
	count := 0
	return dir, fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name != "." && strings.HasPrefix(e.Name(), ".")
		isManifest := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(path.Ext(name)))
		switch {
		case hidden && e.IsDir():
			return fs.SkipDir
		case !hidden && e.Type() == fs.ModeSymlink && (isManifest || path.Ext(name) == ""):
			return fmt.Errorf("%s: is a link, and links are not followed; put what it leads to there, or name another path", name)
		case hidden || e.IsDir() || !isManifest:
			return nil
		}
		if count++; count > maxFiles {
			return fmt.Errorf("there are more than %d manifests", maxFiles)
		}
		data, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		at := filepath.Join(dir, name)
		return errors.Join(os.MkdirAll(filepath.Dir(at), 0o700), os.WriteFile(at, data, 0o600))
	})
}
