package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"

	"encoding/json/jsontext"
	"encoding/json/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// Store implements store.Store over a connection. Its methods are safe for concurrent use.
type Store struct {
	*Conn
	filter Filter
}

// Filter selects what List and Watch return. Empty fields select all.
type Filter struct {
	Kinds []string
	Name  string
	// Labels is a selector: app=web,tier!=db,env in (a,b),zone notin (c),present,!absent.
	Labels string
}

// Only returns a view of some kinds; the server sends nothing else. Writes are not restricted.
func (s *Store) Only(kinds ...string) *Store { return s.Filter(Filter{Kinds: kinds}) }

// Filter returns a view of what passes f. In a watch, an object whose labels do not match is reported as deleted, even if it never matched, and a
// batch without changes tells how far the watch is.
func (s *Store) Filter(f Filter) *Store { return &Store{Conn: s.Conn, filter: f} }

// Get implements store.Store.
func (s *Store) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if len(s.filter.Kinds) > 0 && !slices.Contains(s.filter.Kinds, key.Kind) {
		return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
	}
	var r *rpc.GetResponse
	err := s.read(ctx, func(ctx context.Context) (trailer metadata.MD, err error) {
		r, err = s.api.Get(ctx, &rpc.GetRequest{Key: rpc.ToKey(s.storedKey(key))}, grpc.Trailer(&trailer))
		return trailer, s.explain(ctx, err)
	})
	if err != nil {
		return nil, err
	}
	o, err := s.decode(r.GetObject())
	if err == nil && o == nil {
		err = fmt.Errorf("%s: the kind is unknown to this program", key)
	}
	return o, err
}

// List implements store.Store.
func (s *Store) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	return ListAs(ctx, s, func(o meta.Object) (meta.Object, bool) { return o, true })
}

// ListAs is like List, but keeps only what convert makes of each object, and nothing if that returns false. A long
// list then needs little memory. convert is called concurrently, and again for each object if the list is repeated
// at another manager.
func ListAs[T any](ctx context.Context, s *Store, convert func(meta.Object) (T, bool)) ([]T, store.Revision, error) {
	if err := s.checkGrants(ctx); err != nil {
		return nil, 0, err
	}
	var d *listDecoder[T]
	err := s.read(ctx, func(ctx context.Context) (metadata.MD, error) {
		d = &listDecoder[T]{conn: s.Conn, convert: convert, slots: make(chan struct{}, runtime.GOMAXPROCS(0))}
		return d.receive(ctx, s)
	})
	if err != nil {
		return nil, 0, err
	}
	all, err := d.result()
	return all, d.revision, err
}

// listDecoder decodes the parts of a list in parallel, while more come in.
type listDecoder[T any] struct {
	conn    *Conn
	convert func(meta.Object) (T, bool)
	slots   chan struct{}
	running sync.WaitGroup
	parts   []*decodedPart[T]
	// revision is that of the list.
	revision store.Revision
}

type decodedPart[T any] struct {
	objects []T
	err     error
}

// receive requests a list and decodes all its parts.
func (d *listDecoder[T]) receive(ctx context.Context, s *Store) (trailer metadata.MD, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := s.api.List(ctx, &rpc.ListRequest{Filter: s.wireFilter()})
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	defer d.running.Wait()
	for {
		part, err := in.Recv()
		if errors.Is(err, io.EOF) {
			return in.Trailer(), nil
		}
		if err != nil {
			return nil, s.explain(ctx, err)
		}
		d.revision = part.GetRevision()
		d.add(ctx, slices.DeleteFunc(part.GetObjects(), s.isSurplus))
	}
}

// add starts to decode a part when there is a slot.
func (d *listDecoder[T]) add(ctx context.Context, in []*rpc.Object) {
	p := &decodedPart[T]{objects: make([]T, 0, len(in))}
	d.parts = append(d.parts, p)
	d.slots <- struct{}{}
	d.running.Go(func() {
		defer func() { <-d.slots }()
		for _, x := range in {
			o, err := d.conn.decode(x)
			if err != nil {
				o, err = skipMisfit(ctx, err)
			}
			if err != nil {
				p.err = err
				return
			}
			if o == nil {
				continue
			}
			if kept, ok := d.convert(o); ok {
				p.objects = append(p.objects, kept)
			}
		}
	})
}

// result returns all objects in order, or the first error.
func (d *listDecoder[T]) result() ([]T, error) {
	var out []T
	for _, p := range d.parts {
		if p.err != nil {
			return nil, p.err
		}
		out = append(out, p.objects...)
	}
	return out, nil
}

// lenient accepts all that a store may have.
var lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// decode returns nil for kinds that this program does not know: a newer server may have more.
func (c *Conn) decode(x *rpc.Object) (meta.Object, error) {
	if key := c.typedKey(x.GetKey().Meta()); key != x.GetKey().Meta() {
		return c.decodeCustom(key, x.GetJson())
	}
	k, ok := c.kinds.ByName(x.GetKey().GetKind())
	if !ok {
		return nil, nil
	}
	o := k.New()
	if err := json.Unmarshal(x.GetJson(), o, lenient); err != nil {
		return nil, fmt.Errorf("decode %s: %w", x.GetKey().Meta(), err)
	}
	if key := x.GetKey().Meta(); o.Key() != key {
		return nil, fmt.Errorf("decode %s: the object is %s", key, o.Key())
	}
	c.unwrapReferences(o)
	return o, nil
}

// Commit implements store.Store. A custom object keeps the fields that its Go type does not have. They are read first,
// so a put of one can conflict even with the guard store.Any.
func (s *Store) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	ops, err := s.wrapOps(ctx, ops)
	if err != nil {
		return 0, err
	}
	encoded, err := encodeOps(ops)
	if err != nil {
		return 0, err
	}
	if name := store.ControllerOf(ctx); name != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, store.ControllerHeader, name)
	}
	rev, err := s.commit(ctx, encoded)
	if conflict, ok := errors.AsType[*store.ConflictError](err); ok {
		conflict.Key = s.typedKey(conflict.Key)
	}
	return rev, err
}

func encodeOps(ops []store.Op) ([]*rpc.Op, error) {
	out := make([]*rpc.Op, len(ops))
	for i, op := range ops {
		if op.Final != nil {
			return nil, rpc.Invalid("%s: the API cannot change and delete an object in one commit", op.Key)
		}
		x := &rpc.Op{Verb: rpc.Verb(op.Verb), Key: rpc.ToKey(op.Key), Guard: op.Guard}
		if op.Verb == store.Put {
			data, err := meta.Encode(op.Object)
			if err != nil {
				return nil, err
			}
			x.Json = data
		}
		out[i] = x
	}
	return out, nil
}

func (s *Store) commit(ctx context.Context, ops []*rpc.Op) (store.Revision, error) {
	var to peer.Peer
	answer, err := s.api.Commit(ctx, &rpc.CommitRequest{Ops: ops}, grpc.Peer(&to))
	if err != nil {
		return 0, s.commitError(ctx, err, to.Addr != nil)
	}
	return answer.GetRevision(), nil
}

// Preview implements store.Previewer.
func (s *Store) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	ops, err := s.wrapOps(ctx, []store.Op{{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}})
	if err != nil {
		return nil, err
	}
	o = ops[0].Object
	data, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	r, err := s.api.Preview(ctx, &rpc.PreviewRequest{Object: &rpc.Object{Key: rpc.ToKey(o.Key()), Json: data}})
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	return s.decode(r.GetObject())
}

// commitError adds ErrUnknown to the error of a commit that was sent, but not answered by the handler.
func (s *Store) commitError(ctx context.Context, err error, sent bool) error {
	out := s.explain(ctx, err)
	if _, answered := rpc.FromStatus(err); answered || !sent || status.Code(err) == codes.ResourceExhausted {
		return out
	}
	return fmt.Errorf("%w: %w", store.ErrUnknown, out)
}

// Watch implements store.Store. A broken connection ends it with ErrUnavailable, and the caller decides when to start again. With several managers,
// it continues at another one.
func (s *Store) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	return s.batches(ctx, after, func(after store.Revision, emit func(store.Batch) error) error {
		return s.watch(ctx, &rpc.WatchRequest{After: after}, s.decodeChange, emit)
	})
}

// batches delivers what watch emits, and calls it again while another manager is left.
func (s *Store) batches(
	ctx context.Context, after store.Revision, watch func(store.Revision, func(store.Batch) error) error,
) <-chan store.Batch {
	out := make(chan store.Batch)
	go func() {
		defer close(out)
		var err error
		for left := s.alternatives; left >= 0; left-- { // alternatives left since the last commit
			err = watch(after, func(b store.Batch) error {
				after, left = b.Revision, s.alternatives
				return send(ctx, out, b)
			})
			if ctx.Err() != nil || !errors.Is(err, ErrUnavailable) {
				break
			}
		}
		if ctx.Err() == nil {
			_ = send(ctx, out, store.Batch{Err: err})
		}
	}()
	return out
}

func send(ctx context.Context, out chan<- store.Batch, b store.Batch) error {
	if !chans.Send(ctx, out, b) {
		return ctx.Err()
	}
	return nil
}

// decodeFunc returns the object of a change, whose JSON it may fill in.
type decodeFunc func(*rpc.Object) (meta.Object, error)

func (s *Store) decodeChange(x *rpc.Object) (meta.Object, error) {
	if len(x.GetJson()) == 0 {
		return nil, nil
	}
	return s.decode(x)
}

func (s *Store) watch(ctx context.Context, r *rpc.WatchRequest, decode decodeFunc, emit func(store.Batch) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.Filter = s.wireFilter()
	in, err := s.api.Watch(ctx, r)
	if err != nil {
		return s.explain(ctx, err)
	}
	var b store.Batch
	for {
		m, err := in.Recv()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("warren at %s ended the watch: %w", s.target, ErrUnavailable)
		}
		if err != nil {
			return s.explain(ctx, err)
		}
		if r.GetDeltas() {
			s.setUnhurried(m.GetUnhurried())
		}
		b.Revision = m.GetRevision()
		for _, x := range slices.DeleteFunc(m.GetChanges(), s.isSurplus) {
			c := store.Change{Key: s.typedKey(x.GetKey().Meta())}
			if c.Object, err = decode(x); err != nil {
				c.Object, err = skipMisfit(ctx, err)
			}
			if err != nil {
				return err
			}
			if unknownKind := c.Object == nil && len(x.GetJson()) > 0; unknownKind {
				continue
			}
			b.Changes = append(b.Changes, c)
		}
		if m.GetMore() {
			continue
		}
		if err := emit(b); err != nil {
			return err
		}
		b = store.Batch{}
	}
}
