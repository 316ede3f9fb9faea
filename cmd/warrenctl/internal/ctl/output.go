package ctl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"warren.io/warren/cmd/warrenctl/internal/system"
)

// OutputPath returns where a verb writes what the user wants at a local path. If it runs for several sites, each has
// the file SITE_FILE, or the subdirectory SITE of a directory.
func (p *Program) OutputPath(path string) (string, error) {
	switch {
	case path == Stdio && p.Embedded:
		return "", Usagef("standard output carries only lines of text here; name a file")
	case p.OneOfSites == "", path == os.DevNull:
		return path, nil
	case IsDir(path):
		dir := filepath.Join(path, p.OneOfSites)
		return dir, os.MkdirAll(dir, 0o700)
	case isIrregular(path):
		return "", Usagef("several sites cannot write to %s; name a regular file", path)
	}
	dir, file := filepath.Split(path)
	if file == "" {
		return "", Usagef("there is no directory %s", path)
	}
	return dir + p.OneOfSites + "_" + file, nil
}

func isIrregular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// Output is a local file that no other warrenctl writes until Release is called.
type Output struct {
	Path    string
	Release func()
}

// ClaimOutput claims the file at OutputPath, and with it the temporary files that are named after it.
func (p *Program) ClaimOutput(path string) (Output, error) {
	path, err := p.OutputPath(path)
	out := Output{Path: path, Release: func() {}}
	if err != nil || path == Stdio || isIrregular(path) {
		return out, err
	}
	unlock, err := system.TryLock(filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".lock"))
	if errors.Is(err, system.ErrLocked) {
		return out, WithHint(fmt.Errorf("%s is %w", path, err), "another file, or again when that command has ended")
	}
	if err == nil { // otherwise the file system has no locks, or the write will fail with a better message
		out.Release = unlock
	}
	return out, nil
}

// ClaimOutputOr is like ClaimOutput. Without a path it chooses a name that no file has, by adding a number to stem if
// necessary: the nodes of two clusters may have one name.
func (p *Program) ClaimOutputOr(path, stem, extension string) (Output, error) {
	if path != "" {
		return p.ClaimOutput(path)
	}
	for name, n := stem, 2; ; name, n = fmt.Sprintf("%s-%d", stem, n), n+1 {
		out, err := p.ClaimOutput(name + extension)
		if errors.Is(err, system.ErrLocked) {
			continue
		}
		if _, missing := os.Lstat(out.Path); err != nil || missing != nil {
			return out, err
		}
		out.Release()
	}
}
