package resource

import (
	"context"
	"errors"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

// CreateTokenWithinSession creates a token whose lifetime the user has not chosen. If that would outlast a single
// sign-on, the token ends with the session.
func CreateTokenWithinSession(ctx context.Context, create func(context.Context, rpc.TokenParams) (rpc.IssuedToken, error),
	params rpc.TokenParams) (rpc.IssuedToken, error) {
	t, err := create(ctx, params)
	if errors.Is(err, store.ErrForbidden) {
		params.TTL = 0
		if shorter, err := create(ctx, params); err == nil {
			return shorter, nil
		}
	}
	return t, err
}
