package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// noObjects is a filter that nothing passes.
var noObjects = Filter{Kinds: []string{v1.ClusterKind.Name}, Name: "-"}

// Relist implements delta.Relister.
func (s *deltaStore) Relist(ctx context.Context, held []meta.Object) ([]meta.Object, store.Revision, error) {
	// During an outage a worker tries every second. It must not compute and send its digests each time.
	if _, _, err := s.Filter(noObjects).List(ctx); err != nil {
		return nil, 0, err
	}
	all, rev, err := s.listWithDigests(ctx, held[:min(len(held), delta.MaxDigests)])
	if err != nil {
		return nil, 0, err
	}
	s.setBases(all, rev)
	return all, rev, nil
}

func (s *Store) listWithDigests(ctx context.Context, held []meta.Object) (all []meta.Object, rev store.Revision, err error) {
	digests := make([]byte, 0, len(held)*delta.DigestSize)
	for _, o := range held {
		digest, err := delta.DigestOf(o)
		if err != nil {
			return nil, 0, err
		}
		digests = append(digests, digest[:]...)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := s.api.List(ctx, &rpc.ListRequest{Filter: s.wireFilter(), Digests: digests})
	if err != nil {
		return nil, 0, s.explain(ctx, err)
	}
	for {
		part, err := in.Recv()
		if errors.Is(err, io.EOF) {
			s.reportStale(ctx, in.Trailer().Get(rpc.StaleTrailer))
			return all, rev, nil
		}
		if err != nil {
			return nil, 0, s.explain(ctx, err)
		}
		rev = part.GetRevision()
		if all, err = s.appendPart(all, part, held); err != nil {
			return nil, 0, err
		}
	}
}

// appendPart appends the objects that a part of a list has or refers to.
func (s *Store) appendPart(all []meta.Object, part *rpc.ListResponse, held []meta.Object) ([]meta.Object, error) {
	for _, x := range part.GetObjects() {
		o, err := s.decode(x)
		if err != nil {
			return nil, err
		}
		if o != nil {
			all = append(all, o)
		}
	}
	for _, x := range part.GetUnchanged() {
		if x.GetIndex() >= uint32(len(held)) {
			return nil, fmt.Errorf("warren at %s refers to digest %d, but was sent only %d", s.target, x.GetIndex(), len(held))
		}
		all = append(all, delta.WithVersion(held[x.GetIndex()], x.GetRevision(), x.GetGeneration()))
	}
	return all, nil
}
