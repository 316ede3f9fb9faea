package bundle

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"warren.io/warren/runtime/pki"
)

// Reader reads a bundle with a valid signature.
type Reader struct {
	Index
	// Signer is the key that signed it.
	Signer pki.SigningKey
	// Digest is the SHA-256 of the index, in hex. It identifies the whole bundle, since the index contains the digests of all files.
	Digest string

	from *counter
	tar  *tar.Reader
	next int
	open *content
}

// Open reads the index of a bundle and checks its signature. signers returns the accepted keys for a bundle of a name, which is not
// verified yet.
func Open(r io.Reader, signers func(name string) ([]pki.SigningKey, error)) (*Reader, error) {
	in := bufio.NewReader(r)
	if start, _ := in.Peek(len(IndexName)); !strings.HasPrefix(IndexName, string(start)) { // a short text would look like a truncated bundle
		return nil, fmt.Errorf("%w: it does not begin with %s", ErrNotBundle, IndexName)
	}
	from := &counter{from: in}
	b := &Reader{from: from, tar: tar.NewReader(from)}
	text, err := b.first(IndexName, maxIndex)
	if err != nil {
		return nil, err
	}
	sign, err := b.first(SignatureName, maxSignature)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &b.Index); err != nil {
		return nil, fmt.Errorf("%w: its index cannot be read: %w", ErrNotBundle, err)
	}
	if err := b.check(); err != nil {
		return nil, err
	}
	keys, err := signers(b.Name)
	if err != nil {
		return nil, err
	}
	b.Signer, err = pki.VerifySSH(text, sign, Namespace, keys)
	if errors.Is(err, pki.ErrMismatch) {
		return nil, ErrModified
	}
	if err != nil {
		return nil, fmt.Errorf("the bundle's signature: %w", err)
	}
	sum := sha256.Sum256(text)
	b.Digest = hex.EncodeToString(sum[:])
	return b, nil
}

// first reads one of the first two files.
func (b *Reader) first(name string, most int64) ([]byte, error) {
	h, err := b.tar.Next()
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, ErrTruncated
	case errors.Is(err, tar.ErrHeader), err == nil && (h.Name != name || h.Typeflag != tar.TypeReg):
		return nil, fmt.Errorf("%w: it does not begin with %s", ErrNotBundle, name)
	case err != nil:
		return nil, fmt.Errorf("read the bundle: %w", err)
	case h.Size > most:
		return nil, fmt.Errorf("%w: %s has %d bytes; the limit is %d", ErrNotBundle, name, h.Size, most)
	}
	text, err := io.ReadAll(b.tar)
	return text, cut(err)
}

func cut(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrTruncated
	}
	return err
}

// Next returns the next file of the index. Its content has to be read to the end, where its digest is checked. It returns io.EOF after
// the last file if nothing follows.
func (b *Reader) Next() (File, io.Reader, error) {
	if b.open != nil {
		if _, err := io.Copy(io.Discard, b.open); err != nil {
			return File{}, nil, err
		}
	}
	at := b.from.n
	h, err := b.tar.Next()
	if b.next == len(b.Files) {
		return File{}, nil, b.end(at, err)
	}
	f := b.Files[b.next]
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return f, nil, ErrTruncated
	case errors.Is(err, tar.ErrHeader), err == nil && (h.Name != f.Name || h.Size != f.Size || h.Typeflag != tar.TypeReg):
		return f, nil, fmt.Errorf("%w: %s is not where it belongs", ErrModified, f.Name)
	case err != nil:
		return f, nil, fmt.Errorf("read the bundle: %w", err)
	}
	b.next++
	b.open = &content{file: f, from: b.tar, sum: sha256.New()}
	return f, b.open, nil
}

// trailer is the minimum number of zero bytes at the end of an archive. More may fill the last block of a tape.
const trailer, maxTrailer = 1024, 1 << 20

// end checks that nothing follows the last file, which ended at the offset at.
func (b *Reader) end(at int64, err error) error {
	switch {
	case err == nil:
		return fmt.Errorf("%w: it contains unsigned content", ErrModified)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return ErrTruncated
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %w", ErrModified, err)
	case b.from.n-at < trailer:
		return ErrTruncated
	}
	rest := make([]byte, 32<<10)
	for begin := b.from.n; b.from.n-begin <= maxTrailer; {
		n, err := b.from.Read(rest)
		for _, c := range rest[:n] {
			if c != 0 {
				return fmt.Errorf("%w: unexpected data after its end", ErrModified)
			}
		}
		if errors.Is(err, io.EOF) {
			return io.EOF
		}
		if err != nil {
			return fmt.Errorf("read the bundle: %w", err)
		}
	}
	return fmt.Errorf("%w: too much padding at its end", ErrModified)
}

// content is the content of a file. Its digest is checked at the end.
type content struct {
	file File
	from io.Reader
	sum  hash.Hash
	err  error
}

// Read implements io.Reader.
func (c *content) Read(p []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.from.Read(p)
	_, _ = c.sum.Write(p[:n])
	if errors.Is(err, io.EOF) && hex.EncodeToString(c.sum.Sum(nil)) != c.file.SHA256 {
		err = fmt.Errorf("%w: %s: digest mismatch", ErrModified, c.file.Name)
	}
	c.err = cut(err)
	return n, c.err
}

// counter counts the bytes that were read. It cannot seek, so that everything is read.
type counter struct {
	from io.Reader
	n    int64
}

// Read implements io.Reader.
func (c *counter) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.n += int64(n)
	return n, err
}
