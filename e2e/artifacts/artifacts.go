// Package artifacts gives tests what `make build hello` has made.
package artifacts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// Paths of the programs and of the demo image's archive under test. Main sets them.
var Warren, Warrenctl, HelloTar string

// Main runs the tests of a package and ends the process. The tests get copies, so that a build meanwhile does not change what is tested.
// WARREN_BIN may name another warren.
func Main(m *testing.M) {
	dir, err := os.MkdirTemp("", "warren-e2e-")
	if err == nil {
		Warren, Warrenctl, HelloTar = filepath.Join(dir, "warren"), filepath.Join(dir, "warrenctl"), filepath.Join(dir, "hello.tar")
		err = errors.Join(os.Chmod(dir, 0o755), copyAll()) // other users run them, too
	}
	code := 1
	if err != nil {
		fmt.Fprintln(os.Stderr, "copy the artifacts:", err, "(try: make build hello)")
	} else {
		code = m.Run()
	}
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

func copyAll() error {
	bin := os.Getenv("WARREN_BIN")
	if bin == "" {
		bin = "../../bin/warren"
	}
	return errors.Join(link(bin, Warren), Copy("../../.build/hello.tar", HelloTar), os.Symlink("warren", Warrenctl))
}

// link lets tests that run side by side share the pages of one binary. go build replaces a file and never writes into it.
func link(from, to string) error {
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
