package access

import (
	"context"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store/delta"
)

// Relist emits the worker's view in parts. Of an object that has one of the digests, it emits only the version.
func (w workerStore) Relist(ctx context.Context, digests []byte, emit func(*rpc.ListResponse) error) error {
	held, err := indexDigests(digests)
	if err != nil {
		return err
	}
	all, rev, err := w.List(ctx)
	if err != nil {
		return err
	}
	part, size := &rpc.ListResponse{Revision: rev}, 0
	for _, o := range all {
		added, err := w.addToList(part, o, held)
		if err != nil {
			return err
		}
		if size += proto.Size(added) + fieldOverhead; size >= rpc.ChunkSize {
			if err := emit(part); err != nil {
				return err
			}
			part, size = &rpc.ListResponse{Revision: rev}, 0
		}
	}
	return emit(part)
}

// fieldOverhead is the size of the tag and the length before a short message.
const fieldOverhead = 2

// addToList adds an object to a part of a list, and returns the form that it has there.
func (w workerStore) addToList(part *rpc.ListResponse, o meta.Object, held digestIndex) (proto.Message, error) {
	digest, err := w.feed.digest(o)
	if err != nil {
		return nil, err
	}
	if index, ok := held[digest]; ok {
		x := &rpc.UnchangedObject{Index: index, Revision: o.Meta().Revision, Generation: o.Meta().Generation}
		part.Unchanged = append(part.Unchanged, x)
		return x, nil
	}
	text, err := w.feed.encode(o)
	if err != nil {
		return nil, err
	}
	x := &rpc.Object{Key: rpc.ToKey(o.Key()), Json: text}
	part.Objects = append(part.Objects, x)
	return x, nil
}

// digestIndex has the position of each digest in a request.
type digestIndex map[delta.Digest]uint32

func indexDigests(digests []byte) (digestIndex, error) {
	count := len(digests) / delta.DigestSize
	if len(digests)%delta.DigestSize != 0 || count > delta.MaxDigests {
		return nil, rpc.Invalid("digests: got %d bytes, want at most %d digests of %d bytes each",
			len(digests), delta.MaxDigests, delta.DigestSize)
	}
	index := make(digestIndex, count)
	for i := range count {
		index[delta.Digest(digests[i*delta.DigestSize:])] = uint32(i)
	}
	return index, nil
}

// digest returns the digest of an object. That of one which all workers see is computed once.
func (f *feed) digest(o meta.Object) (delta.Digest, error) {
	if r := f.sharing(o); r != nil {
		return r.digest()
	}
	return delta.DigestOf(o)
}
