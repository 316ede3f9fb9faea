package client

import (
	"context"
	"errors"
	"time"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// How often and how long CallWithToken tries.
const (
	tokenAttempts = 3
	tokenTimeout  = 20 * time.Second
	tokenRetry    = 500 * time.Millisecond
)

// CallWithToken makes a call with a token, Join or Login. If the answer is lost it calls again, which costs nothing as long as the request is for
// the same key. TokenHint says what to do about an error.
func CallWithToken[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	for n := 1; ; n++ {
		result, err := call(ctx)
		if err == nil || !errors.Is(err, store.ErrUnavailable) || errors.Is(err, ErrCertificate) || n == tokenAttempts {
			return result, err
		}
		if !delay.Sleep(ctx, tokenRetry) {
			return result, err
		}
	}
}

// TokenHint returns what to try after an error of CallWithToken, or "".
func TokenHint(err error) string {
	switch {
	case errors.Is(err, ErrCertificate):
		return "the address and a token of the same cluster"
	case errors.Is(err, store.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return "the address set by --listen on a manager"
	}
	return ""
}
