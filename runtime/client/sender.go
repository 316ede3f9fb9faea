package client

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host/images/deltas"
)

// isNear reports whether the calls of ctx stay on this machine, where compressing would only cost time. A socket of
// another name than a node's is taken to be forwarded.
func (c *Conn) isNear(ctx context.Context) bool {
	return strings.HasPrefix(c.target, "unix://") && strings.HasSuffix(c.target, "/warren.sock") && !isPassedOn(ctx)
}

func isPassedOn(ctx context.Context) bool {
	md, _ := metadata.FromOutgoingContext(ctx)
	return len(md.Get(rpc.NodeHeader)) > 0
}

// sender turns bytes into messages. Close sends the rest.
type sender interface {
	io.WriteCloser
	Flush() error
}

// newSender returns a sender that counts what it passes to send. It calls send only during its own methods.
func newSender(compress bool, sent *int64, send func([]byte) error) sender {
	if !compress {
		return plainSender{bufio.NewWriterSize(chunkWriter{sent, send}, rpc.ChunkSize)}
	}
	w, _ := zstd.NewWriter(chunkWriter{sent, send}, // these options are valid
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(deltas.UploadWindow))
	return w
}

type plainSender struct{ *bufio.Writer }

// Close implements io.Closer.
func (s plainSender) Close() error { return s.Flush() }

type chunkWriter struct {
	sent *int64
	send func([]byte) error
}

// Write implements io.Writer.
func (w chunkWriter) Write(data []byte) (n int, _ error) {
	for chunk := range slices.Chunk(data, rpc.ChunkSize) {
		if err := w.send(chunk); err != nil {
			return n, err
		}
		n += len(chunk)
		*w.sent += int64(len(chunk))
	}
	return n, nil
}
