package server

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// blobsServer implements the Blobs service.
type blobsServer struct {
	rpc.UnimplementedBlobsServer
	*Server
}

func (s *Server) blobStore(ctx context.Context, sum string) (host.ImageRegistry, error) {
	if s.config.Hosts == nil || TargetNode(ctx) != "" { // an archive for another node must not fill this disk
		return nil, notServed("blobs")
	}
	return s.ownBlobs(ctx, sum)
}

// ownBlobs returns the blobs of this node, for a request about the one with a digest.
func (s *Server) ownBlobs(ctx context.Context, sum string) (host.ImageRegistry, error) {
	if d, err := digest.Parse(sum); err != nil || d.Algorithm() != digest.SHA256 {
		return nil, rpc.Invalid("%.100q is not a digest; write sha256: and 64 hex digits", sum)
	}
	blobs, err := s.imageRegistry(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", notServed("blobs"), err.Error())
	}
	return blobs, nil
}

// Upload implements the API.
func (s blobsServer) Upload(call grpc.BidiStreamingServer[rpc.UploadBlobRequest, rpc.UploadBlobResponse]) error {
	ctx := call.Context()
	first, err := call.Recv()
	if err != nil {
		return err
	}
	sum, size := first.GetDigest(), first.GetSize()
	blobs, err := s.blobStore(ctx, sum)
	if err != nil {
		return err
	}
	if blobs.HoldBlob(ctx, host.ArchiveRepository, sum) == nil {
		if !isIntact(ctx, blobs, sum) {
			return errDamagedBlob
		}
		return call.Send(&rpc.UploadBlobResponse{Offset: size})
	}
	u, err := blobs.OpenUpload(ctx, host.ArchiveRepository, sum)
	if err != nil {
		return err
	}
	defer u.Close()
	offset := min(u.Size(), size)
	if err := call.Send(&rpc.UploadBlobResponse{Offset: offset, Zstd: first.GetZstd()}); err != nil {
		return err
	}
	data := io.Reader(newStreamReader(nil, call.Recv))
	if first.GetZstd() {
		plain, err := zstd.NewReader(data, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(deltas.UploadWindow))
		if err != nil {
			return err
		}
		defer plain.Close()
		data = plain
	}
	if _, err := io.CopyN(u, data, size-offset); err != nil {
		return fmt.Errorf("upload %s: %w", sum, err)
	}
	err = u.Commit(ctx, sum)
	if offset > 0 && errors.Is(err, host.ErrDigest) { // a power cut may have spoiled the first part
		return errDamagedBlob
	}
	return err
}

// decompressBlob stores the content of a compressed blob like an upload of the caller, if it has the digest sum.
func decompressBlob(ctx context.Context, blobs host.ImageRegistry, compressed, sum string) error {
	blob, err := blobs.OpenBlob(ctx, compressed)
	if err != nil {
		return err
	}
	defer blob.Close()
	u, err := blobs.OpenUpload(ctx, host.ArchiveRepository, sum)
	if err != nil {
		return err
	}
	defer u.Close()
	plain := deltas.Blob{Size: blob.Size(), Data: blob}.Decompressed(ctx)
	defer plain.Close()
	if _, err := io.CopyN(io.Discard, plain, u.Size()); err != nil { // of an attempt that was interrupted
		return err
	}
	if _, err := io.Copy(u, plain); err != nil {
		return err
	}
	return u.Commit(ctx, sum)
}

// errDamagedBlob makes the client send a blob as a part of its archive.
var errDamagedBlob = notServed("a damaged blob")

// isIntact reports whether a stored blob matches its digest. Otherwise every bundle with that layer would be refused.
func isIntact(ctx context.Context, blobs host.ImageRegistry, sum string) bool {
	stored, err := blobs.OpenBlob(ctx, sum)
	if err != nil {
		return false
	}
	defer stored.Close()
	found, err := digest.FromReader(io.NewSectionReader(stored, 0, stored.Size()))
	return err == nil && found.String() == sum
}

// archivePart is a request with the next bytes of an archive, or with the digest of a blob that has them.
type archivePart interface {
	GetData() []byte
	GetBlob() string
}

// archiveReader puts an archive together again, byte for byte, so that it is checked like one that came whole.
type archiveReader struct {
	streamReader
	blob     host.SizedReaderAt // nil between blobs
	offset   int64
	keepOpen func() bool // keeps the end of the call from closing blob
	buffer   []byte
}

func newArchiveReader[M archivePart](ctx context.Context, s *Server, first []byte, recv func() (M, error)) *archiveReader {
	a := &archiveReader{buffer: make([]byte, rpc.StreamChunk)}
	a.rest = first
	a.recv = func() ([]byte, error) {
		if a.blob != nil {
			return a.readBlob()
		}
		m, err := recv()
		if err != nil || m.GetBlob() == "" {
			return m.GetData(), err
		}
		blobs, err := s.blobStore(ctx, m.GetBlob())
		if err != nil {
			return nil, err
		}
		blob, err := blobs.OpenBlob(ctx, m.GetBlob())
		if err != nil {
			return nil, err
		}
		a.blob, a.offset = blob, 0
		a.keepOpen = context.AfterFunc(ctx, func() { _ = blob.Close() })
		return nil, nil
	}
	return a
}

func (a *archiveReader) readBlob() ([]byte, error) {
	data := a.buffer[:min(int64(len(a.buffer)), a.blob.Size()-a.offset)]
	if n, err := a.blob.ReadAt(data, a.offset); n < len(data) {
		return nil, fmt.Errorf("read an uploaded blob: %w", err)
	}
	if a.offset += int64(len(data)); a.offset == a.blob.Size() {
		if a.keepOpen() {
			_ = a.blob.Close()
		}
		a.blob = nil
	}
	return data, nil
}
