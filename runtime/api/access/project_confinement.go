package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Machines is what a Confinement has to know beside the store. It asks with the context of the call.
type Machines interface {
	TargetNode(context.Context) string
	ListLogs(context.Context, *rpc.LogQuery) (*rpc.ListLogsResponse, error)
	ResolveImage(ctx context.Context, image string) (digest string, err error)
	ImageRegistry() (host.ImageRegistry, error)
}

// Confinement holds one call within the projects of its caller. It is only for Warren's own server.
// A nil Confinement lets everything pass.
type Confinement struct {
	limit
	access   *Authorizer
	machines Machines
	ctx      context.Context //nolint:containedctx // that of the call
	cancel   context.CancelCauseFunc

	mu    sync.Mutex
	scope projects.Scope
	first proto.Message // the request, once it has passed
	// A check that is repeated goes by what the first one has found: the task may be gone by then.
	task *v1.Task
	log  *rpc.TaskLog
}

// Confine runs a call that was authorized. do has to show its messages to the Confinement. Its context ends when the
// caller loses the right to the call.
func (a *Authorizer) Confine(ctx context.Context, method string, m Machines, do func(context.Context, *Confinement) error) error {
	l := calls[method].limit
	if hasChecks := l.request != nil || l.answer != nil; !hasChecks || !CallerOf(ctx).Role.IsLimited() {
		return do(ctx, nil)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	_, after, err := store.ListRaw(ctx, a.Store, v1.ClusterKind.Name)
	if err != nil {
		return err
	}
	c := &Confinement{limit: l, access: a, machines: m, ctx: ctx, cancel: cancel}
	if c.scope, err = a.scopeOf(ctx); err != nil {
		return err
	}
	// The watch lives beside the call, so it must not set its trailers.
	go c.follow(store.WithStaleHandler(ctx, func(store.Stale) {}), after)
	err = do(host.WithImageGuard(ctx, c.admitImported), c)
	if cause := context.Cause(ctx); errors.Is(cause, store.ErrForbidden) { // a stream may have ended as if it were complete
		err = cause
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return scrubError(c.scope, err)
}

func (a *Authorizer) scopeOf(ctx context.Context) (projects.Scope, error) {
	return a.projects().Scope(ctx, v1.SplitProjects(CallerOf(ctx).Project))
}

// Request checks the first message from the caller.
func (c *Confinement) Request(m proto.Message) error {
	if c == nil || c.request == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := context.Cause(c.ctx); err != nil || c.first != nil {
		return err
	}
	if err := c.request(c, m); err != nil {
		err = c.access.refusal(c.ctx, err)
		c.cancel(err) // so that a handler cannot go on with the next message
		return err
	}
	c.first = m
	return nil
}

// Answer takes out of a message for the caller what belongs to others.
func (c *Confinement) Answer(m proto.Message) {
	if c != nil && c.answer != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.answer(c, m)
	}
}

// follow ends the call when its object has gone to another project, or a grant was revoked. A change of the user closes
// the connection.
func (c *Confinement) follow(ctx context.Context, after store.Revision) {
	matters := func(change store.Change) bool { return slices.Contains(projects.IndexedKinds, change.Key.Kind) }
	for b := range c.access.Store.Watch(ctx, after) {
		err := b.Err
		if err == nil && slices.ContainsFunc(b.Changes, matters) {
			err = c.recheck(ctx)
		}
		if err != nil {
			c.cancel(err)
			return
		}
	}
}

func (c *Confinement) recheck(ctx context.Context) error {
	s, err := c.access.scopeOf(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scope = s; c.first == nil {
		return nil
	}
	return c.access.refusal(ctx, c.request(c, c.first))
}

// refusal marks a refusal of the policy as one, and logs it. Other errors stay as they are.
func (a *Authorizer) refusal(ctx context.Context, err error) error {
	if _, ok := errors.AsType[*projects.Refusal](err); ok {
		err = fmt.Errorf("%w: %w", store.ErrForbidden, err)
		a.OnDenied(CallerOf(ctx), err)
	}
	return err
}

// notOwn is the same for what belongs to others and for what does not exist.
func (c *Confinement) notOwn(kind, name string) error {
	return &projects.Refusal{Problem: fmt.Sprintf("%.200q is no %s of %s", name, kind, c.scope.Describe())}
}

type scrubbedError struct {
	error
	text string
}

func (e scrubbedError) Error() string { return e.text }
func (e scrubbedError) Unwrap() error { return e.error }

// scrubError keeps the names of others' objects out of what a node has answered.
func scrubError(s projects.Scope, err error) error {
	if _, isOwnText := errors.AsType[*projects.Refusal](err); err == nil || isOwnText {
		return err
	}
	text, _, _ := strings.Cut(err.Error(), "; available: ") // the backups of all volumes in a directory
	if text = s.Scrub(text); text == err.Error() {
		return err
	}
	return scrubbedError{err, text}
}
