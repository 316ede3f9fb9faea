package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// DeltaImport is an archive to import, with any earlier versions of its images that the node may have. Both of its
// functions have to be set.
type DeltaImport struct {
	// Archive may be compressed. Plain is the same archive without compression.
	Archive, Plain *io.SectionReader
	// Earlier are archives without compression.
	Earlier []*io.SectionReader
	// TempDir needs room for the unpacked layers of all versions. If it is empty, the system's is used.
	TempDir string
	// Reached is called with the position that the upload has reached, and its end.
	Reached func(position, size int64)
	// SendsWhole is called before the archive or a layer is sent without a delta.
	SendsWhole func(what string, cause error)
}

// Transfer says how many bytes an import has sent, and how many more it would have sent without deltas.
type Transfer struct{ Sent, Saved int64 }

// ImportWithDeltas is like ImportImage, but sends only the layers that the node lacks, and compresses them. It sends a
// layer as a delta if the node has a layer of an earlier version. If the node cannot use a delta, it gets the layer.
func (h Host) ImportWithDeltas(ctx context.Context, d DeltaImport, o host.ImportOptions) ([]host.Image, Transfer, error) {
	s := &deltaSender{conn: h.conn, sendsWhole: d.SendsWhole}
	if len(d.Earlier) > 0 {
		var err error
		if s.encoder, err = deltas.NewEncoder(d.TempDir); err != nil {
			return nil, Transfer{}, err
		}
		defer s.encoder.Close()
	}
	images, err := (&layerImport{DeltaImport: d, host: h, deltas: s}).run(ctx, o)
	if errors.Is(err, errNoLayers) {
		images, err = s.importExactly(ctx, d, o)
	}
	s.Saved = max(min(s.Saved, d.Archive.Size()-s.Sent), 0) // a compressed archive is smaller than its layers
	return images, s.Transfer, err
}

// importExactly has the node put the archive together again. It is for archives that a layerImport cannot read.
func (s *deltaSender) importExactly(ctx context.Context, d DeltaImport, o host.ImportOptions) ([]host.Image, error) {
	f := archiveFile{SectionReader: d.Archive, sent: &s.Sent}
	if len(d.Earlier) > 0 {
		layers := deltas.Files(d.Plain, deltas.MayBeLayer)
		switch err := s.findBases(ctx, deltas.Bases(d.Earlier), layers); {
		case errors.Is(err, errNoBase):
			d.SendsWhole("the archive", err)
		case err != nil:
			return nil, err
		default:
			f.SectionReader, f.deltas, f.blobs = d.Plain, s, layers
		}
	}
	if f.deltas == nil {
		f.blobs = largeBlobs(d.Archive)
	}
	f.reached = func(position int64) { d.Reached(position, f.Size()) }
	return s.conn.Host.ImportImage(ctx, f, o)
}

// errNoBase is why a whole archive is sent.
var errNoBase = errors.New("the node has no layer of an earlier archive")

// deltaSender sends the deltas of one import.
type deltaSender struct {
	Transfer
	conn       *Conn
	encoder    *deltas.Encoder
	bases      []deltas.Blob
	present    []string // digests of what the node has
	sendsWhole func(what string, cause error)
}

// findBases asks the node which of the earlier and of the new layers it has.
func (s *deltaSender) findBases(ctx context.Context, earlier []deltas.Blob, layers []deltas.File) error {
	ask := &rpc.FindBlobsRequest{}
	for _, b := range earlier {
		ask.Digests = append(ask.Digests, b.Digest.String())
	}
	for _, l := range layers {
		ask.Digests = append(ask.Digests, l.Digest.String())
	}
	found, err := rpc.NewDeltasClient(s.conn.transport).FindBlobs(ctx, ask)
	if err != nil {
		return s.conn.explain(ctx, err)
	}
	s.present = found.GetDigests()
	s.bases = slices.DeleteFunc(earlier, func(b deltas.Blob) bool { return !s.isPresent(b) })
	if len(s.bases) == 0 {
		return errNoBase
	}
	return nil
}

func (s *deltaSender) isPresent(b deltas.Blob) bool {
	return slices.Contains(s.present, b.Digest.String())
}

// send has the node make a layer from a delta, as long as that is wanted. Unless it returns an error, the ordinary
// upload follows, which finds the layer there or sends it.
func (s *deltaSender) send(ctx context.Context, layer deltas.Blob, wanted func() bool) error {
	if s.isPresent(layer) {
		return nil
	}
	s.present = append(s.present, layer.Digest.String()) // an archive may have it twice
	name := fmt.Sprintf("layer %.19s", layer.Digest)
	delta, err := s.encoder.Encode(ctx, layer, s.bases)
	if errors.Is(err, deltas.ErrCodec) || errors.Is(err, deltas.ErrNoSaving) {
		s.sendsWhole(name, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("make a delta for %s: %w", name, err)
	}
	switch err := s.conn.explain(ctx, s.deliver(ctx, delta, wanted)); {
	case err == nil:
		s.Saved += layer.Size - delta.Size
	case IsUnreachable(err), ctx.Err() != nil:
		return err
	case wanted():
		s.sendsWhole(name, fmt.Errorf("the node has refused its delta: %w", err))
	}
	return nil
}

// deliver uploads a delta, and has the node apply it. The same layers give the same delta, so its upload resumes.
func (s *deltaSender) deliver(ctx context.Context, delta deltas.Result, wanted func() bool) error {
	file, err := os.Open(delta.File)
	if err != nil {
		return err
	}
	defer file.Close()
	f := archiveFile{SectionReader: io.NewSectionReader(file, 0, delta.Size), sent: &s.Sent, reached: func(int64) {}}
	whole := deltas.File{Blob: deltas.Blob{Digest: delta.Digest, Size: delta.Size}}
	err = s.conn.uploadBlob(ctx, f, whole, wanted)
	if status.Code(err) == codes.Unimplemented { // the node has dropped a first part that a power cut had spoiled
		err = s.conn.uploadBlob(ctx, f, whole, wanted)
	}
	if err != nil {
		return err
	}
	_, err = rpc.NewDeltasClient(s.conn.transport).ApplyDelta(ctx, &rpc.ApplyDeltaRequest{
		Delta: delta.Digest.String(), Digest: delta.Header.Layer.String(), Size: delta.Header.Size,
	})
	return err
}
