// Package artifacts gives tests what `make build hello` has made.
package artifacts

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// The paths of the program and of the demo image's archive under test. WARREN_BIN may name another warren.
var (
	Warren   = cmp.Or(os.Getenv("WARREN_BIN"), inSource("bin/warren"))
	HelloTar = inSource(".build/hello.tar")
)

// inSource returns the path of a file for a test that runs two folders below the top of the source.
func inSource(file string) string {
	dir, _ := os.Getwd() // if that fails, the relative path will do
	return filepath.Join(dir, "../..", file)
}

// Link copies a program, by a link if it can, so that tests that run side by side share its pages. go build replaces
// a file and never writes into it.
func Link(from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err != nil || os.Link(from, to) == nil {
		return err
	}
	return Copy(from, to)
}

// Copy copies an executable.
func Copy(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
