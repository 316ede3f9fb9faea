package ociarchive

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/ulikunitz/xz"
)

// Decompress reads an archive in any compression that tar detects. containerd knows only gzip and zstd.
func Decompress(r io.Reader) (io.ReadCloser, error) {
	from := bufio.NewReaderSize(r, 64<<10)
	begin, _ := from.Peek(6) // the next read returns the same error
	switch {
	case bytes.HasPrefix(begin, []byte("BZh")):
		return io.NopCloser(bzip2.NewReader(from)), nil
	case bytes.Equal(begin, []byte("\xfd7zXZ\x00")):
		plain, err := xz.NewReader(from)
		if err != nil {
			return nil, fmt.Errorf("read xz: %w", err)
		}
		return io.NopCloser(plain), nil
	}
	return compression.DecompressStream(from)
}
