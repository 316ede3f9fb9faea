package deltas

import (
	"bytes"
	"context"
	"io"
)

// UploadWindow is the window of the zstd stream in which a layer is uploaded. A node needs that much memory for it.
const UploadWindow = 4 << 20

// IsCompressed reports whether a blob begins like gzip or zstd.
func (b Blob) IsCompressed() bool {
	magic := make([]byte, len(zstdMagic))
	_, _ = io.ReadFull(b.reader(), magic) // the next read returns the same error
	return bytes.HasPrefix(magic, gzipMagic) || bytes.HasPrefix(magic, zstdMagic)
}

// Decompressed returns the tar archive in a layer.
func (b Blob) Decompressed(ctx context.Context) io.ReadCloser { return Tar.expanded(ctx, b.reader()) }
