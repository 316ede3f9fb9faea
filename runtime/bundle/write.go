package bundle

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"golang.org/x/crypto/ssh"

	"warren.io/warren/runtime/pki"
)

// Write writes a bundle with the files of an index. open returns the content of a file.
func Write(w io.Writer, x Index, key ssh.Signer, open func(File) (io.ReadCloser, error)) error {
	switch { // the oldest format that will do, which more sites can read
	case len(x.Deltas) > 0:
		x.Format = format
	case x.Tree != nil:
		x.Format = treeFormat
	default:
		x.Format = firstFormat
	}
	if err := x.check(); err != nil {
		return err
	}
	text, err := json.MarshalIndent(x, "", " ")
	if err != nil {
		return err
	}
	if len(text) > maxIndex {
		return fmt.Errorf("a bundle of %d files is too large", len(x.Files))
	}
	sign, err := pki.SignSSH(text, key, Namespace)
	if err != nil {
		return fmt.Errorf("sign the bundle: %w", err)
	}
	out := &writer{tar.NewWriter(w), x.Made}
	if err := out.text(IndexName, text); err != nil {
		return err
	}
	if err := out.text(SignatureName, sign); err != nil {
		return err
	}
	for _, f := range x.Files {
		if err := out.file(f, open); err != nil {
			return fmt.Errorf("write %s: %w", f.Name, err)
		}
	}
	return out.Close()
}

type writer struct {
	*tar.Writer
	made time.Time
}

func (w *writer) begin(name string, size int64) error {
	return w.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o644, ModTime: w.made.Truncate(time.Second), Typeflag: tar.TypeReg})
}

func (w *writer) text(name string, text []byte) error {
	if err := w.begin(name, int64(len(text))); err != nil {
		return err
	}
	_, err := w.Write(text)
	return err
}

func (w *writer) file(f File, open func(File) (io.ReadCloser, error)) error {
	in, err := open(f)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	if err := w.begin(f.Name, f.Size); err != nil {
		return err
	}
	n, err := io.Copy(w, in)
	if err == nil && n != f.Size {
		err = fmt.Errorf("it has %d bytes instead of %d: it changed while being read", n, f.Size)
	}
	return err
}
