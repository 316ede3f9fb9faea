package nodeops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
)

// answerTimeout is how long a node may take to answer. The connection of one that has lost power stays open for longer.
const answerTimeout = 10 * time.Second

// Router implements server.NodeOperations for all nodes. It reads the store only to explain a failure.
type Router struct {
	Local *Local
	Store store.Store
	// CheckManager returns an error on a worker.
	CheckManager func() error
	Dial         func(node string) (server.NodeOperations, error)
	// Audit records a request of a user.
	Audit func(ctx context.Context, verb, node string)
}

// IsLocal reports whether a request is for this node. The server adds to the answers about it.
func (x *Router) IsLocal(node string) bool { return node == "" || node == x.Local.Name() }

// find returns a node that answers.
func (x *Router) find(ctx context.Context, node string) (server.NodeOperations, error) {
	if x.IsLocal(node) {
		return x.Local, nil
	}
	other, _, err := x.reach(ctx, node)
	return other, err
}

func (x *Router) reach(ctx context.Context, node string) (server.NodeOperations, *rpc.NodeProcess, error) {
	if c := access.CallerOf(ctx); c.IsNode() {
		return nil, nil, fmt.Errorf("%w: node %s may not ask this of node %s", store.ErrForbidden, c.Name, node)
	}
	if err := x.CheckManager(); err != nil {
		return nil, nil, err
	}
	other, err := x.Dial(node)
	if err != nil {
		return nil, nil, x.explain(ctx, node, err)
	}
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	p, err := other.Process(asking, &rpc.NodeProcessRequest{Node: node})
	if err != nil {
		return nil, nil, x.explain(ctx, node, err)
	}
	return other, p, nil
}

// explain says why a node has not answered.
func (x *Router) explain(ctx context.Context, name string, cause error) error {
	o, err := Within(ctx, answerTimeout, func(ctx context.Context) (meta.Object, error) {
		return x.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	})
	n, known := o.(*v1.Node)
	state := "does not answer manager " + x.Local.Name()
	switch {
	case errors.Is(err, store.ErrNotFound):
		return fmt.Errorf("node %q: %w\ntry: warrenctl get nodes", name, store.ErrNotFound)
	case errors.Is(cause, store.ErrForbidden):
		return fmt.Errorf("node %s: %w", name, cause)
	case known && n.Status.State == v1.NodeDown:
		state = "is Down, and " + state
	}
	return classified{fmt.Sprintf("node %s %s\ntry: warrenctl why node/%[1]s", name, state), store.ErrUnavailable}
}

// audit records a request at the manager that the user has called.
func (x *Router) audit(ctx context.Context, verb, node string) {
	if !access.CallerOf(ctx).IsNode() {
		x.Audit(ctx, verb, cmp.Or(node, x.Local.Name()))
	}
}

// Process implements server.NodeOperations.
func (x *Router) Process(ctx context.Context, r *rpc.NodeProcessRequest) (*rpc.NodeProcess, error) {
	if x.IsLocal(r.GetNode()) {
		return x.Local.Process(ctx, r)
	}
	_, p, err := x.reach(ctx, r.GetNode())
	return p, err
}

// Log implements server.NodeOperations.
func (x *Router) Log(ctx context.Context, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	node, err := x.find(ctx, r.GetNode())
	if err != nil {
		return err
	}
	x.audit(ctx, "read the log of", r.GetNode())
	return node.Log(ctx, r, send)
}

// Check implements server.NodeOperations.
func (x *Router) Check(ctx context.Context, r *rpc.NodeCheckRequest) (*rpc.NodeCheckResponse, error) {
	node, err := x.find(ctx, r.GetNode())
	if err != nil {
		return nil, err
	}
	x.audit(ctx, "checked", r.GetNode())
	return node.Check(ctx, r)
}

// Restart implements server.NodeOperations.
func (x *Router) Restart(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	node, err := x.admit(ctx, "restart", r)
	if err != nil {
		return nil, err
	}
	return node.Restart(ctx, r)
}

// Reboot implements server.NodeOperations.
func (x *Router) Reboot(ctx context.Context, r *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error) {
	node, err := x.admit(ctx, "reboot", r)
	if err != nil {
		return nil, err
	}
	return node.Reboot(ctx, r)
}

// admit sets the author of a request and records it. Afterwards would be too late if this manager is the one to leave.
func (x *Router) admit(ctx context.Context, verb string, r *rpc.NodeRestartRequest) (server.NodeOperations, error) {
	node, err := x.find(ctx, r.GetNode())
	if err != nil {
		return nil, err
	}
	// A worker cannot tell its managers from the users of its own socket.
	passedOn := access.CallerOf(ctx).IsNode() || x.CheckManager() != nil
	if !passedOn || r.GetAuthor() == "" {
		r.Author = store.Author(ctx)
	}
	if r.GetForce() {
		verb = "force a " + verb + " of"
	}
	if !r.GetDryRun() {
		x.audit(ctx, "asked to "+verb, r.GetNode())
	}
	return node, nil
}
