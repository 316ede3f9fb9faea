package store

import (
	"context"

	"warren.io/warren/apis/meta"
)

// This file has what the engine, the client and the server agree on for controllers that run outside of Warren.

// ControllerHeader is the metadata of a commit with the name of the controller that makes it.
const ControllerHeader = "warren-controller"

// Undecodable stands for a custom object whose spec does not fit the program's Go type. Object has only a key.
type Undecodable struct {
	meta.Object
	Err error
}

type undecodableKey struct{}

// WithUndecodable returns a context for lists and watches that deliver an Undecodable, where others leave the object
// out. A controller must not take such an object for a deleted one.
func WithUndecodable(ctx context.Context) context.Context {
	return context.WithValue(ctx, undecodableKey{}, true)
}

// WantsUndecodable reports whether a context comes from WithUndecodable.
func WantsUndecodable(ctx context.Context) bool { return ctx.Value(undecodableKey{}) != nil }
