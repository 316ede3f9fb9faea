package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// watchQueue is how many messages wait for a watcher. With rpc.ChunkSize, it limits the memory for one that is stuck.
const watchQueue = 16

// Watch implements the API.
func (s warrenServer) Watch(r *rpc.WatchRequest, out grpc.ServerStreamingServer[rpc.WatchResponse]) error {
	f, err := newFilter(r.GetFilter())
	if err != nil {
		return err
	}
	view, err := s.objects.viewFor(out.Context(), f)
	if err != nil {
		return err
	}
	ctx, done := s.life.with(out.Context())
	defer done()
	box := newSendQueue(out.Context(), watchQueue, func(m *rpc.WatchResponse, _ <-chan *rpc.WatchResponse) error { return out.Send(m) })
	emit := func(m *rpc.WatchResponse) error { return box.put(ctx, m, s.objects.patience) }
	if worker, ok := view.(deltaView); ok && r.GetDeltas() && f.selectsAll() {
		err = followDeltas(ctx, worker, r.GetAfter(), emit)
	} else {
		err = follow(ctx, view, f.watch(), r.GetAfter(), func(b store.Batch) error { return encodeBatch(view, b, emit) })
	}
	return box.finish(out.Context(), err)
}

// follow emits what passes the filter of each commit. For commits of which nothing passes, it emits the bare revision, only the last of several in a
// row, so that the watcher knows how far it is.
func follow(ctx context.Context, view store.Store, c *watchFilter, after store.Revision, emit func(store.Batch) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the store's watch when emit fails, too
	commits := view.Watch(ctx, after)
	var bare store.Batch
	for {
		b, ok := next(commits, bare.Revision != 0)
		switch {
		case ok && b.Err != nil:
			return b.Err
		case ok:
			if b.Changes = c.apply(b.Changes); len(b.Changes) == 0 {
				bare = b
				continue
			}
		case b.Revision != 0: // the channel was closed
			return watchError(ctx)
		default: // nothing more for now
			b = bare
		}
		bare = store.Batch{}
		if err := emit(b); err != nil {
			return err
		}
	}
}

// closed is what next returns with false after the last commit.
var closed = store.Batch{Revision: -1}

// next returns the next commit. If it is not to wait and there is none, it returns a zero Batch and false.
func next(commits <-chan store.Batch, atOnce bool) (store.Batch, bool) {
	if atOnce {
		select {
		case b, ok := <-commits:
			return orClosed(b, ok)
		default:
			return store.Batch{}, false
		}
	}
	b, ok := <-commits
	return orClosed(b, ok)
}

func orClosed(b store.Batch, ok bool) (store.Batch, bool) {
	if !ok {
		return closed, false
	}
	return b, true
}

// watchError returns why a watch ended without an error from the store.
func watchError(ctx context.Context) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	return store.ErrUnavailable
}

// encodeBatch emits a commit with whole objects.
func encodeBatch(from store.Store, b store.Batch, emit func(*rpc.WatchResponse) error) error {
	return emitChanges(b.Revision, len(b.Changes), func(i int) (x *rpc.Object, err error) {
		c := b.Changes[i]
		x = &rpc.Object{Key: rpc.ToKey(c.Key)}
		if c.Object != nil {
			x.Json, err = store.Encode(from, c.Object)
		}
		return x, err
	}, emit)
}

// emitChanges makes one message of a commit, or several of a large one.
func emitChanges(
	rev store.Revision, count int, change func(int) (*rpc.Object, error), emit func(*rpc.WatchResponse) error,
) error {
	m, size := &rpc.WatchResponse{Revision: rev}, 0
	for i := range count {
		x, err := change(i)
		if err != nil {
			return err
		}
		m.Changes = append(m.Changes, x)
		if size += proto.Size(x); size >= rpc.ChunkSize && i < count-1 {
			m.More = true
			if err := emit(m); err != nil {
				return err
			}
			m, size = &rpc.WatchResponse{Revision: rev}, 0
		}
	}
	return emit(m)
}
