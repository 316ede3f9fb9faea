package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// objects reads the store as each caller may.
type objects struct {
	access *access.Authorizer
	// patience is how long a watcher may read nothing while its queue is full.
	patience time.Duration
}

// Get implements the API.
func (s warrenServer) Get(ctx context.Context, r *rpc.GetRequest) (*rpc.GetResponse, error) {
	view, err := s.access.View(ctx)
	if err != nil {
		return nil, err
	}
	o, err := view.Get(ctx, r.GetKey().Meta())
	if err != nil {
		return nil, err
	}
	data, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	return &rpc.GetResponse{Object: &rpc.Object{Key: rpc.ToKey(o.Key()), Json: data}}, nil
}

// List implements the API.
func (s warrenServer) List(r *rpc.ListRequest, out grpc.ServerStreamingServer[rpc.ListResponse]) error {
	f, err := newFilter(r.GetFilter())
	if err != nil {
		return err
	}
	if len(r.GetDigests()) > 0 && f.selectsAll() {
		view, err := s.access.View(out.Context())
		if err != nil {
			return err
		}
		if worker, ok := view.(deltaView); ok {
			return worker.Relist(out.Context(), r.GetDigests(), out.Send)
		}
	}
	objects, rev, err := s.objects.list(out.Context(), f)
	if err != nil {
		return err
	}
	part, size := &rpc.ListResponse{Revision: rev}, 0
	for _, o := range objects {
		part.Objects = append(part.Objects, &rpc.Object{Key: rpc.ToKey(o.Key), Json: o.JSON})
		if size += len(o.JSON); size >= rpc.ChunkSize {
			if err := out.Send(part); err != nil {
				return err
			}
			part, size = &rpc.ListResponse{Revision: rev}, 0
		}
	}
	return out.Send(part)
}

// viewFor returns the view for a list or a watch. Warren's own client asks for more kinds than it needs, and checks
// the grants of its service itself. To others, a kind that is left out would look as if its objects were deleted.
func (s *objects) viewFor(ctx context.Context, f filter) (store.Store, error) {
	view, err := s.access.View(ctx, f.kinds...)
	if err != nil || isOwnClient(ctx) {
		return view, err
	}
	return access.RequireKinds(view, f.requiredKinds())
}

// list returns the objects that pass the filter, as JSON, since they are only passed on.
func (s *objects) list(ctx context.Context, f filter) ([]store.RawObject, store.Revision, error) {
	view, err := s.viewFor(ctx, f)
	if err != nil {
		return nil, 0, err
	}
	all, rev, err := store.ListRaw(ctx, view, f.kinds...)
	if err != nil {
		return nil, 0, err
	}
	return slices.DeleteFunc(all, func(p store.RawObject) bool { return !f.matchKey(p.Key) || !f.matchJSON(p.JSON) }), rev, nil
}

// Commit implements the API.
func (s warrenServer) Commit(ctx context.Context, r *rpc.CommitRequest) (*rpc.CommitResponse, error) {
	view, err := s.access.View(ctx)
	if err != nil {
		return nil, err
	}
	if err := expandDeltas(ctx, view, r.GetOps()); err != nil {
		return nil, err
	}
	ops, err := decodeOps(s.config.Kinds, r.GetOps())
	if err != nil {
		return nil, err
	}
	sent := map[meta.Key][]byte{}
	for i, op := range ops {
		sent[op.Key] = r.GetOps()[i].GetJson()
	}
	rev, err := commitCall(ctx, view, ops, sent)
	if err != nil {
		return nil, err
	}
	return &rpc.CommitResponse{Revision: rev}, nil
}

// commitCall commits the operations of a call to its caller's view. Every write by gRPC or HTTP passes here.
// sent has the JSON of the objects that the caller has sent whole.
func commitCall(ctx context.Context, view store.Store, ops []store.Op, sent map[meta.Key][]byte) (store.Revision, error) {
	ctx = withController(ctx)
	if err := checkLockOut(ctx, ops); err != nil {
		return 0, err
	}
	if err := checkStatusWrites(ctx, view, ops); err != nil {
		return 0, err
	}
	return writerOf(ctx, sent).commit(ctx, view, ops)
}

// withController passes the controller that a call names on to admission.
func withController(ctx context.Context) context.Context {
	if names := metadata.ValueFromIncomingContext(ctx, store.ControllerHeader); len(names) > 0 {
		return store.WithController(ctx, names[0])
	}
	return ctx
}

func namesController(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, store.ControllerHeader)) > 0
}

// Preview implements the API.
func (s warrenServer) Preview(ctx context.Context, r *rpc.PreviewRequest) (*rpc.PreviewResponse, error) {
	key := r.GetObject().GetKey()
	op, err := decodeOp(s.config.Kinds, &rpc.Op{Verb: rpc.Verb_PUT, Key: key, Json: r.GetObject().GetJson(), Guard: store.Any})
	if err != nil {
		return nil, rpc.Invalid("%s: %v", key.Meta(), err)
	}
	view, err := s.access.View(ctx)
	if err != nil {
		return nil, err
	}
	sent := map[meta.Key][]byte{op.Key: r.GetObject().GetJson()}
	if op, err = writerOf(ctx, sent).complete(ctx, view, op); err != nil {
		return nil, err
	}
	o, err := store.Preview(ctx, view, op.Object)
	if err != nil {
		return nil, err
	}
	data, err := meta.Encode(o)
	if err != nil {
		return nil, err
	}
	return &rpc.PreviewResponse{Object: &rpc.Object{Key: key, Json: data}}, nil
}

func decodeOps(kinds meta.Kinds, in []*rpc.Op) ([]store.Op, error) {
	if len(in) > store.MaxUserOps+store.MaxExtraOps {
		return nil, fmt.Errorf("commit of %d operations, at most %d are allowed: %w", len(in), store.MaxUserOps, store.ErrTooLarge)
	}
	ops := make([]store.Op, len(in))
	for i, x := range in {
		op, err := decodeOp(kinds, x)
		if err != nil {
			return nil, rpc.Invalid("operation %d, %s: %v", i, x.GetKey().Meta(), err)
		}
		ops[i] = op
	}
	return ops, nil
}

func decodeOp(kinds meta.Kinds, x *rpc.Op) (store.Op, error) {
	op := store.Op{Key: x.GetKey().Meta(), Guard: x.GetGuard()}
	if op.Key.Kind == "" || op.Key.Name == "" {
		return op, fmt.Errorf("kind and name are required")
	}
	if op.Guard < store.Any {
		return op, fmt.Errorf("guard %d is not a revision", op.Guard)
	}
	switch x.GetVerb() {
	case rpc.Verb_DELETE:
		op.Verb = store.Delete
		return op, nil
	case rpc.Verb_CHECK:
		op.Verb = store.Check
		return op, nil
	case rpc.Verb_PUT:
		op.Verb = store.Put
	default:
		return op, fmt.Errorf("unknown verb %d", x.GetVerb())
	}
	o, err := decodeObject(kinds, x)
	if err != nil {
		return op, err
	}
	if o.Key() != op.Key {
		return op, fmt.Errorf("the object is %s", o.Key())
	}
	op.Object = o
	return op, nil
}
