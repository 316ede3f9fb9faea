package imagepeers

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/klauspost/compress/zstd"
)

// Layers from docker save and apply --build are plain tar archives, so they are compressed on the way to another site.
// That is done below the protocol of registries: with Content-Encoding, ranges would count compressed bytes.

const (
	// compressHeader asks for zstd.
	compressHeader = "Warren-Compress"
	// plainLengthHeader marks an answer in zstd, and has its size without compression.
	plainLengthHeader = "Warren-Plain-Length"
	// compressionWindow keeps the memory of a transfer small, since a manager may serve many sites at once.
	compressionWindow = 512 << 10
)

// isTar reports whether content begins like a tar archive. Archives in Docker's old format have no media types to go by.
func isTar(content io.ReaderAt) bool {
	const magic, offset = "ustar", 257
	found := make([]byte, len(magic))
	_, err := content.ReadAt(found, offset)
	return err == nil && string(found) == magic
}

// compressor compresses a successful answer.
type compressor struct {
	http.ResponseWriter
	encoder *zstd.Encoder
}

// WriteHeader implements http.ResponseWriter.
func (c *compressor) WriteHeader(code int) {
	if code == http.StatusOK || code == http.StatusPartialContent {
		c.Header().Set(plainLengthHeader, c.Header().Get("Content-Length"))
		c.Header().Del("Content-Length")
		c.encoder, _ = zstd.NewWriter(c.ResponseWriter, // these options are valid
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(compressionWindow), zstd.WithLowerEncoderMem(true))
	}
	c.ResponseWriter.WriteHeader(code)
}

// Write implements io.Writer. It holds nothing back, since the rest of a layer may still be on its way to this node.
func (c *compressor) Write(p []byte) (int, error) {
	if c.encoder == nil {
		return c.ResponseWriter.Write(p)
	}
	n, err := c.encoder.Write(p)
	if err != nil {
		return n, err
	}
	return n, c.encoder.Flush()
}

func (c *compressor) finish() {
	if c.encoder != nil {
		_ = c.encoder.Close() // the other node notices what is missing
	}
}

// decompress makes an answer look as if it had not been compressed.
func decompress(answer *http.Response) error {
	length := answer.Header.Get(plainLengthHeader)
	if length == "" {
		return nil
	}
	size, err := strconv.ParseInt(length, 10, 64)
	if err != nil {
		return fmt.Errorf("header %s: %w", plainLengthHeader, err)
	}
	decoder, err := zstd.NewReader(answer.Body, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(compressionWindow))
	if err != nil {
		return err
	}
	answer.Header.Set("Content-Length", length)
	answer.ContentLength, answer.Body = size, &plainBody{io.LimitedReader{R: decoder, N: size}, answer.Body}
	return nil
}

// plainBody is a decompressed body. Its decoder has no goroutines, and needs no closing.
type plainBody struct {
	rest io.LimitedReader
	io.Closer
}

// Read implements io.Reader. Like a body with a Content-Length, it fails if the answer ends early.
func (b *plainBody) Read(p []byte) (int, error) {
	n, err := b.rest.Read(p)
	if errors.Is(err, io.EOF) && b.rest.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
