package client

import (
	"context"
	"errors"
	"io"
	"path"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/imagetar"
)

// Resumable is an archive that can be read more than once. ImportImage and ApplyBundle send of its layers only what the
// node lacks, so they continue an upload that was interrupted.
type Resumable interface {
	io.Reader
	// Whole returns the archive, or nil if it is a stream after all.
	Whole() *io.SectionReader
	// Reached is called with the position that the upload has reached.
	Reached(position int64)
}

type archiveFile struct {
	*io.SectionReader
	blobs   []deltas.File // what is uploaded in calls of its own
	reached func(position int64)
	sent    *int64       // counts bytes
	deltas  *deltaSender // may be nil
}

// minBlob is the size from which a file of an archive is worth a call of its own.
const minBlob = 256 << 10

// largeBlobs returns the large layers of a plain tar archive.
func largeBlobs(archive *io.SectionReader) []deltas.File {
	return deltas.Files(archive, func(f imagetar.File) bool {
		// Other files, like the manifests of a bundle, do not belong into the registry, which viewers can read.
		return path.Dir(f.Name) == "blobs/sha256" && f.Size >= minBlob
	})
}

// sendRange is sendChunks for a part of the file.
func (f archiveFile) sendRange(from, to int64, send func([]byte) error) error {
	return sendChunks(io.NewSectionReader(f, from, to-from), "archive", func(data []byte) error {
		from += int64(len(data))
		*f.sent += int64(len(data))
		f.reached(from)
		return send(data)
	})
}

// sendArchive is like sendChunks, but uploads each layer of a Resumable in a call of its own, and sends its digest.
func (c *Conn) sendArchive(ctx context.Context, from io.Reader, what string, send func(data []byte, blob string) error) error {
	var ended error // the answer says why
	sendData := func(data []byte) error {
		ended = send(data, "")
		return ended
	}
	f, _ := from.(archiveFile)
	if r, ok := from.(Resumable); ok && r.Whole() != nil {
		f = archiveFile{SectionReader: r.Whole(), blobs: largeBlobs(r.Whole()), reached: r.Reached, sent: new(int64)}
	}
	if f.SectionReader == nil {
		return sendChunks(from, what, sendData)
	}
	var sent int64
	for _, b := range f.blobs {
		// The last byte of its header waits: an importer that does not find the blob yet would write it a second time.
		if err := f.sendRange(sent, b.Start-1, sendData); err != nil || ended != nil {
			return err
		}
		sent = b.Start - 1
		// Empty messages tell early that the node has refused the archive, for its signature for example.
		wanted := func() bool { return sendData(nil) == nil }
		if f.deltas != nil {
			if err := f.deltas.send(ctx, b.Blob, wanted); err != nil || ended != nil {
				return err
			}
		}
		err := c.uploadBlob(ctx, f, b, wanted)
		switch {
		case ended != nil:
			return nil
		case status.Code(err) == codes.Unimplemented: // the node's copy is damaged, or it keeps no blobs
			continue
		case err != nil:
			return c.explain(ctx, err)
		}
		if err := f.sendRange(sent, b.Start, sendData); err != nil {
			return err
		}
		ended, sent = send(nil, b.Digest.String()), b.Start+b.Size
	}
	return f.sendRange(sent, f.Size(), sendData)
}

// uploadBlob sends what the node lacks of a blob, as long as that is wanted.
func (c *Conn) uploadBlob(ctx context.Context, f archiveFile, b deltas.File, wanted func() bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := rpc.NewBlobsClient(c.transport).Upload(ctx)
	if err != nil {
		return err
	}
	// A delta has no Data, and is compressed already.
	compress := !c.isNear(ctx) && b.Data != nil && !b.IsCompressed()
	_ = call.Send(&rpc.UploadBlobRequest{Digest: b.Digest.String(), Size: b.Size, Zstd: compress}) // Recv has the error
	has, err := call.Recv()
	if err != nil {
		return err
	}
	out := newSender(has.GetZstd(), f.sent, func(data []byte) error {
		if !wanted() {
			return io.EOF
		}
		return call.Send(&rpc.UploadBlobRequest{Data: data})
	})
	f.sent = new(int64) // out counts what is left after compression
	err = f.sendRange(b.Start+min(max(has.GetOffset(), 0), b.Size), b.Start+b.Size, func(data []byte) error {
		_, err := out.Write(data)
		return err
	})
	if err != nil {
		return err
	}
	_ = out.Close()
	_ = call.CloseSend()
	if _, err := call.Recv(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
