package resource

import (
	"context"
	"testing"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/store"
)

func TestDefaultLifetimeEndsWithTheSession(t *testing.T) {
	const session = 8 * time.Hour
	create := func(_ context.Context, p rpc.TokenParams) (rpc.IssuedToken, error) {
		if p.TTL > session {
			return rpc.IssuedToken{}, store.ErrForbidden
		}
		return rpc.IssuedToken{ID: p.TTL.String()}, nil
	}
	for ttl, want := range map[time.Duration]string{time.Hour: "1h0m0s", 7 * 24 * time.Hour: "0s"} {
		if got, err := CreateTokenWithinSession(t.Context(), create, rpc.TokenParams{TTL: ttl}); err != nil || got.ID != want {
			t.Errorf("for %s the lifetime is %q with the error %v, want %s", ttl, got.ID, err, want)
		}
	}
}
