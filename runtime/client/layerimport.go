package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// layerImport sends an archive without the layers that the node has, or gets in calls of their own.
type layerImport struct {
	DeltaImport
	host   Host
	deltas *deltaSender

	archive *imageArchive
	bases   []deltas.Blob
	stored  map[digest.Digest]archiveLayer // the node's blob with the same content, by the digest in an archive
	held    map[digest.Digest]archiveLayer // those of stored that the images get
}

var (
	// errNoLayers means that nothing was sent, and that the node has to get the archive as it is.
	errNoLayers         = errors.New("the import cannot leave out layers")
	errOtherCompression = errors.New("the node has its content in another compression, but the image's digest depends on this one")
)

func (x *layerImport) run(ctx context.Context, o host.ImportOptions) ([]host.Image, error) {
	if err := x.plan(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, err := x.host.api.ImportImage(ctx)
	if err != nil {
		return nil, x.host.conn.explain(ctx, err)
	}
	var ended error // the answer says why
	send := func(data []byte) error {
		ended = call.Send(&rpc.ImportImageRequest{Data: data, Pin: o.Pin, Name: o.Name})
		return ended
	}
	// Empty messages tell early that the node has refused the import.
	wanted := func() bool { return send(nil) == nil }
	if err := x.send(ctx, newSender(!x.host.conn.isNear(ctx), &x.deltas.Sent, send), wanted); err != nil && ended == nil {
		return nil, err
	}
	r, err := call.CloseAndRecv()
	return rpc.FromImages(r.GetImages()), x.host.conn.explain(ctx, err)
}

// plan reads the archives, and asks the node what it has of them.
func (x *layerImport) plan(ctx context.Context) error {
	// If the node refuses, or gets an odd archive, the ordinary import works or has the best explanation.
	_, err := x.host.Layers().Find(ctx, &rpc.FindLayersRequest{})
	if err := x.host.conn.explain(ctx, err); IsUnreachable(err) {
		return err
	}
	if err == nil {
		x.archive, err = readImageArchive(x.Plain)
	}
	if err != nil {
		return errNoLayers
	}
	if err := x.findAll(ctx); err != nil {
		return err
	}
	if len(x.Earlier) > 0 && len(x.bases) == 0 {
		x.SendsWhole("the archive", errNoBase)
	}
	return nil
}

// findAll asks the node for the layers of the archive, and for the bases of deltas.
func (x *layerImport) findAll(ctx context.Context) error {
	x.bases, x.stored = deltas.Bases(x.Earlier), map[digest.Digest]archiveLayer{}
	all := slices.Clone(x.bases)
	for _, f := range x.archive.Blobs {
		if f.Size >= deltas.MinLayer || !x.archive.StatesDigests() { // containerd would replace small layers, too
			all = append(all, f.Blob)
		}
	}
	if err := x.find(ctx, all, func(b deltas.Blob) digest.Digest { return b.Digest }); err != nil {
		return err
	}
	if !x.host.conn.isNear(ctx) {
		all = slices.DeleteFunc(all, func(b deltas.Blob) bool { return x.has(b) || !b.IsCompressed() })
		if err := x.find(ctx, all, func(b deltas.Blob) digest.Digest { return diffID(ctx, b) }); err != nil {
			return err
		}
	}
	x.bases = slices.DeleteFunc(x.bases, func(b deltas.Blob) bool { return !x.has(b) })
	return nil
}

func (x *layerImport) has(b deltas.Blob) bool { return x.stored[b.Digest].Digest != "" }

// diffID returns the digest of a layer's content, or that of the blob if a node could not decompress it either.
func diffID(ctx context.Context, b deltas.Blob) digest.Digest {
	plain := b.Decompressed(ctx)
	defer plain.Close()
	sum, _ := digest.FromReader(plain)
	return cmp.Or(sum, b.Digest)
}

// find asks the node for blobs, each by one of its digests.
func (x *layerImport) find(ctx context.Context, blobs []deltas.Blob, by func(deltas.Blob) digest.Digest) error {
	if len(blobs) == 0 {
		return nil
	}
	asked, byDigest := map[digest.Digest]digest.Digest{}, map[string]bool{}
	for _, b := range blobs {
		if asked[b.Digest] == "" {
			asked[b.Digest] = by(b)
			byDigest[asked[b.Digest].String()] = true
		}
	}
	found := map[string]*rpc.StoredLayer{}
	for some := range slices.Chunk(meta.SortedKeys(byDigest), deltas.MaxDigests) {
		answer, err := x.host.Layers().Find(ctx, &rpc.FindLayersRequest{Digests: some})
		if err != nil {
			return x.host.conn.explain(ctx, err)
		}
		maps.Copy(found, answer.GetLayers())
	}
	for _, b := range blobs {
		if l := found[asked[b.Digest].String()]; l != nil {
			sum := digest.Digest(l.GetDigest())
			isCompressed := sum != asked[b.Digest] || sum == b.Digest && b.IsCompressed()
			x.stored[b.Digest] = archiveLayer{Digest: sum, Size: l.GetSize(), IsCompressed: isCompressed}
		}
	}
	return nil
}

// hold has the node keep or make the layers that need not be sent, and the bases of deltas.
func (x *layerImport) hold(ctx context.Context) (isAnyGone bool, _ error) {
	var ask []string
	x.held = map[digest.Digest]archiveLayer{}
	for _, f := range x.archive.Blobs {
		layer := x.stored[f.Digest]
		if x.archive.StatesDigests() && layer.Digest != f.Digest { // other nodes will ask for the very blob
			if f.IsCompressed() || x.host.conn.isNear(ctx) { // the node cannot make it, or copying is faster
				continue
			}
			layer = archiveLayer{Digest: f.Digest, Size: f.Size}
		}
		isCheaperToSend := f.Size < deltas.MinLayer && layer.Digest == f.Digest // holding takes commits on the node
		if x.has(f.Blob) && !isCheaperToSend {
			x.held[f.Digest], ask = layer, append(ask, layer.Digest.String())
		}
	}
	for _, b := range x.bases { // one may belong to no image
		if _, isHeld := x.held[b.Digest]; !isHeld {
			ask = append(ask, x.stored[b.Digest].Digest.String())
		}
	}
	for some := range slices.Chunk(ask, deltas.MaxDigests) {
		answer, err := x.host.Layers().Hold(ctx, &rpc.HoldLayersRequest{Digests: some})
		if err != nil {
			return false, x.host.conn.explain(ctx, err)
		}
		isAnyGone = isAnyGone || len(answer.GetMissing()) > 0
		maps.DeleteFunc(x.held, func(_ digest.Digest, l archiveLayer) bool {
			return slices.Contains(answer.GetMissing(), l.Digest.String())
		})
	}
	return isAnyGone, nil
}

// send writes the archive. Its beginning goes first, since the node collects nothing while an import is under way.
func (x *layerImport) send(ctx context.Context, out sender, wanted func() bool) error {
	w, err := newArchiveWriter(out)
	if err := cmp.Or(err, out.Flush()); err != nil {
		return err
	}
	isAnyGone, err := x.hold(ctx)
	if isAnyGone { // the node has collected it meanwhile, and may have its content in another blob
		if err = x.findAll(ctx); err == nil {
			_, err = x.hold(ctx)
		}
	}
	if err != nil {
		return err
	}
	for _, f := range x.archive.Blobs {
		if _, isHeld := x.held[f.Digest]; isHeld {
			continue
		}
		isUploaded, err := x.upload(ctx, f.File, wanted)
		if err == nil && !isUploaded {
			f.Data = progressAt{f.Data, func(end int64) { x.Reached(f.Start+end, x.Plain.Size()) }}
			err = w.Add(f)
		}
		if err != nil {
			return err
		}
	}
	return cmp.Or(w.Finish(x.archive, x.held), out.Close())
}

// upload sends a layer in calls of its own, which can be resumed, unless the archive is the better or the only way.
func (x *layerImport) upload(ctx context.Context, f deltas.File, wanted func() bool) (bool, error) {
	triesDelta := len(x.bases) > 0 && f.Size >= deltas.MinLayer
	if stored := x.stored[f.Digest].Digest; f.IsCompressed() && cmp.Or(stored, f.Digest) != f.Digest {
		x.SendsWhole(fmt.Sprintf("layer %.19s", f.Digest), errOtherCompression)
		triesDelta = false
	}
	if isPassedOn(ctx) || f.Size < minBlob && !triesDelta {
		return false, nil
	}
	if triesDelta {
		x.deltas.bases = x.basesFor(f.Blob)
		if err := x.deltas.send(ctx, f.Blob, wanted); err != nil {
			return false, err
		}
	}
	whole := archiveFile{SectionReader: x.Plain, sent: &x.deltas.Sent, reached: func(at int64) { x.Reached(at, x.Plain.Size()) }}
	err := x.host.conn.uploadBlob(ctx, whole, f, wanted)
	if status.Code(err) == codes.Unimplemented { // the node's copy is damaged
		return false, nil
	}
	return true, x.host.conn.explain(ctx, err)
}

// basesFor returns the earlier layers from which the node can make a layer, under the digests that they have there.
func (x *layerImport) basesFor(layer deltas.Blob) (bases []deltas.Blob) {
	for _, b := range x.bases {
		_, isUnchanged := x.held[b.Digest] // comparing with the base image would take most of the time
		stored := x.stored[b.Digest].Digest
		if !isUnchanged && (stored == b.Digest || !layer.IsCompressed()) { // a delta to gzip copies from the base's very tokens
			b.Digest = stored
			bases = append(bases, b)
		}
	}
	return bases
}

// progressAt reports the end of each read.
type progressAt struct {
	io.ReaderAt
	reached func(end int64)
}

// ReadAt implements io.ReaderAt.
func (r progressAt) ReadAt(p []byte, offset int64) (int, error) {
	r.reached(offset + int64(len(p)))
	return r.ReaderAt.ReadAt(p, offset)
}
