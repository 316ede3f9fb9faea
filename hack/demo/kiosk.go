package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

const (
	kioskDir   = "manifests/kiosk"
	helloImage = ".build/hello.tar"
)

// files is the content of a directory, by relative paths.
type files map[string]file

type file struct {
	Content []byte
	Changed time.Time // a node tries failed manifests again when one is touched
}

func (f file) equal(other file) bool {
	return f.Changed.Equal(other.Changed) && bytes.Equal(f.Content, other.Content)
}

// readFiles leaves out what is no file, such as an editor's lock, and what has vanished meanwhile.
func readFiles(dir string) (files, error) {
	all := files{}
	return all, fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			return nil
		}
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		all[name] = file{content, info.ModTime()}
		return err
	})
}

// write makes a directory have these files and no others.
func (f files) write(dir string) error {
	old, err := readFiles(dir)
	if err != nil {
		return err
	}
	for name, file := range f {
		if was, ok := old[name]; ok && was.equal(file) {
			continue
		}
		path, draft := filepath.Join(dir, name), dir+".draft"
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(draft, file.Content, 0o644),
			os.Chtimes(draft, file.Changed, file.Changed))
		if err == nil {
			err = os.Rename(draft, path)
		}
		if err != nil {
			return err
		}
	}
	for name := range old {
		if _, ok := f[name]; !ok {
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}

var publishedPort = regexp.MustCompile(fmt.Sprintf(`\bhostPort: *%d\b`, helloPort))

// withPort returns the manifests with another port in place of hello's.
func (f files) withPort(port int) files {
	changed := files{}
	for name, file := range f {
		file.Content = publishedPort.ReplaceAll(file.Content, fmt.Appendf(nil, "hostPort: %d", port))
		changed[name] = file
	}
	return changed
}

// followKiosk is for a node that cannot read kioskDir itself. It calls deliver with the files now, and after every change.
func (d *demo) followKiosk(ctx context.Context, deliver func(files) error) error {
	var last files
	look := func() error {
		now, err := readFiles(kioskDir)
		if err != nil || last != nil && maps.EqualFunc(now, last, file.equal) {
			return err
		}
		last = now
		return deliver(now)
	}
	if err := look(); err != nil {
		return err
	}
	ended := make(chan struct{})
	d.atEnd(func() error { <-ended; return nil })
	go func() {
		defer close(ended)
		// It polls because a checkout in a container is often a shared folder, which sends no events.
		for tick := time.Tick(500 * time.Millisecond); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if err := look(); err != nil {
				d.fail(fmt.Errorf("follow %s: %w", kioskDir, err))
			}
		}
	}()
	return nil
}
