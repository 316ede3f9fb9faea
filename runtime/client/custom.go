package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// The server has all custom objects as one kind, v1.CustomResource. This file translates those for which the program
// has a Go type, so that it reads and writes them like built-in kinds.

func (c *Conn) isCustom(kind string) bool {
	k, ok := c.kinds.ByName(kind)
	return ok && k.Custom
}

// storedKey returns the server's key for one of the program.
func (c *Conn) storedKey(key meta.Key) meta.Key {
	if c.isCustom(key.Kind) {
		return meta.CustomKey(key.Kind, key.Name)
	}
	return key
}

// typedKey undoes storedKey.
func (c *Conn) typedKey(key meta.Key) meta.Key {
	if named := key.Unwrap(); named != key && c.isCustom(named.Kind) {
		return named
	}
	return key
}

func ownerKey(o meta.Object) meta.Key {
	return meta.Key{Kind: o.Meta().Owner.Kind, Name: o.Meta().Owner.Name}
}

// unwrapReferences translates the keys by which a freshly decoded object refers to others.
func (c *Conn) unwrapReferences(o meta.Object) {
	owner := c.typedKey(ownerKey(o))
	o.Meta().Owner.Kind, o.Meta().Owner.Name = owner.Kind, owner.Name
	if event, ok := o.(*v1.Event); ok {
		event.Spec.About = c.typedKey(event.Spec.About)
	}
}

// hasTypes reports whether the program has a Go type for any custom kind.
func (c *Conn) hasTypes() bool {
	return slices.ContainsFunc(c.kinds, func(k *meta.Kind) bool { return k.Custom })
}

// wireFilter returns the filter for the server, which passes more than was asked for if there are custom kinds.
func (s *Store) wireFilter() *rpc.Filter {
	f := &rpc.Filter{Kinds: s.filter.Kinds, Name: s.filter.Name, Labels: s.filter.Labels}
	if slices.ContainsFunc(f.Kinds, s.isCustom) {
		f.Kinds = append(slices.DeleteFunc(slices.Clone(f.Kinds), s.isCustom), v1.CustomResourceKind.Name)
		f.Name = ""
	} else if len(f.Kinds) == 0 && s.hasTypes() {
		f.Name = ""
	}
	return f
}

// isSurplus reports whether an object has passed wireFilter, but not the program's own filter.
func (s *Store) isSurplus(x *rpc.Object) bool {
	key, f := s.typedKey(x.GetKey().Meta()), s.filter
	hasKind := len(f.Kinds) == 0 || slices.Contains(f.Kinds, key.Kind)
	hasName := f.Name == "" || f.Name == key.Name
	return !(hasKind && hasName) && s.hasTypes()
}

// misfitError means that the spec of a custom object does not fit the program's type.
type misfitError struct {
	key   meta.Key
	cause error
}

func (e misfitError) Error() string { return fmt.Sprintf("decode %s: %v", e.key, e.cause) }

// skipMisfit handles an error of decode in a list or a watch, which one custom object must not end.
func skipMisfit(ctx context.Context, err error) (meta.Object, error) {
	misfit, ok := errors.AsType[misfitError](err)
	switch {
	case !ok:
		return nil, err
	case store.WantsUndecodable(ctx):
		return store.Undecodable{Object: meta.SearchKey(misfit.key), Err: misfit.cause}, nil
	}
	slog.WarnContext(ctx, "skipped an object that does not fit its Go type", "error", err)
	return nil, nil
}

// decodeCustom decodes a stored custom object into the Go type for a key, and applies that type's defaults.
func (c *Conn) decodeCustom(key meta.Key, data []byte) (meta.Object, error) {
	stored := meta.Resource[json.RawMessage, json.RawMessage]{Spec: []byte("{}")}
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, fmt.Errorf("decode %s: %w", key, err)
	}
	kind, _ := c.kinds.ByName(key.Kind)
	o := kind.New()
	*o.Meta() = stored.Metadata
	o.Meta().Name = key.Name
	if err := json.Unmarshal(stored.Spec, o.SpecOf()); err != nil {
		return nil, misfitError{key, err}
	}
	// Only a controller can repair the status that another version of it has left, so it gets the fields that fit.
	_ = json.Unmarshal(stored.Status, o.StatusOf())
	o.SetDefaults()
	c.unwrapReferences(o)
	return o, nil
}

// wrapOps returns operations as the server takes them.
func (s *Store) wrapOps(ctx context.Context, ops []store.Op) ([]store.Op, error) {
	if !s.hasTypes() {
		return ops, nil
	}
	out := make([]store.Op, len(ops))
	for i, op := range ops {
		var err error
		if out[i], err = s.wrapOp(ctx, op); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (s *Store) wrapOp(ctx context.Context, op store.Op) (out store.Op, err error) {
	out = op
	out.Key = s.storedKey(op.Key)
	if op.Verb != store.Put || op.Object == nil {
		return out, nil
	}
	if !s.isCustom(op.Key.Kind) {
		out.Object, err = v1.Wrap(op.Object) // for its owner
		return out, err
	}
	envelope, err := envelopeOf(op.Object)
	if err != nil {
		return out, err
	}
	stored, seen, err := s.replacedBy(ctx, op)
	if err != nil {
		return out, err
	}
	out.Object, out.Guard = envelope, stored.Metadata.Revision
	if op.Guard != store.Any && op.Guard != out.Guard {
		return out, &store.ConflictError{Key: op.Key, Want: op.Guard, Have: out.Guard}
	}
	if err := keepUnknown(envelope, stored, seen, op.Object); err != nil {
		return out, fmt.Errorf("write %s: %w", op.Key, err)
	}
	return out, nil
}

// envelopeOf returns the stored form of a typed object.
func envelopeOf(typed meta.Object) (*v1.CustomResource, error) {
	wrapped, err := v1.Wrap(typed)
	if err != nil {
		return nil, err
	}
	envelope, ok := wrapped.(*v1.CustomResource)
	if !ok {
		return nil, rpc.Invalid("%s: a built-in kind cannot be a custom one", typed.Key())
	}
	// The JSON of a resource omits a spec or status that is all zeros, which would turn "enabled: false" into no field.
	parts, err := json.Marshal(map[string]any{"spec": typed.SpecOf(), "status": typed.StatusOf()})
	if err != nil {
		return nil, err
	}
	return envelope, json.Unmarshal(parts, envelope)
}

// replacedBy returns the custom object that a put replaces, as it is stored and as the program sees it. Both are empty
// for a new one.
func (s *Store) replacedBy(ctx context.Context, op store.Op) (stored, seen *v1.CustomResource, err error) {
	stored = &v1.CustomResource{}
	if op.Guard == store.Absent {
		return stored, stored, nil
	}
	r, err := s.api.Get(ctx, &rpc.GetRequest{Key: rpc.ToKey(s.storedKey(op.Key))})
	switch err = s.explain(ctx, err); {
	case errors.Is(err, store.ErrNotFound):
		return stored, stored, nil
	case err != nil:
		return nil, nil, err
	}
	typed, err := s.decodeCustom(op.Key, r.GetObject().GetJson())
	if err != nil {
		return nil, nil, err
	}
	if seen, err = envelopeOf(typed); err != nil {
		return nil, nil, err
	}
	return stored, seen, json.Unmarshal(r.GetObject().GetJson(), stored)
}

// EventOp returns the operation that records an event about a custom object. Commit it with store.WithController.
// A control.Engine does both for Tx.Event and Tx.Warn.
func (s *Store) EventOp(about meta.Key, warning bool, reason, message string) store.Op {
	event := meta.New[v1.Event](v1.EventName(about, reason))
	event.Spec = v1.EventSpec{About: s.storedKey(about), Type: v1.EventNormal, Reason: reason}
	if warning {
		event.Spec.Type = v1.EventWarning
	}
	event.Status.Message = message
	return store.Op{Verb: store.Put, Key: event.Key(), Object: event, Guard: store.Any}
}
