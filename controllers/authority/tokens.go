package authority

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// This file marks expired tokens, and deletes them after a while. Until then, users can see that they have expired.
// It deletes usable tokens at once when their author leaves, so that they do not return with that user.

// TokenRetention is how long a token is kept after it has expired.
const TokenRetention = 24 * time.Hour

// Tokens works on one Token at a time.
type Tokens struct {
	// Seen has when this leader first saw each token, by its name. A token expires when it has been known for its whole lifetime, whatever
	// the time of day says. If Seen is nil, only that counts.
	Seen map[string]time.Time
}

// Contract implements control.Controller.
func (Tokens) Contract() control.Contract {
	return control.Contract{
		Name: "tokens", Kind: "Token", Runs: control.OnLeader,
		Reads:  []control.Input{{Kind: "Token"}, {Kind: "User", Items: trigger.All}, {Kind: "Cluster", Items: trigger.All}},
		Writes: []string{"Token", "Token.status.expired"},
	}
}

// Reconcile implements control.Controller.
func (c Tokens) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	t, ok := control.Get[v1.Token](tx, name)
	if !ok {
		delete(c.Seen, name)
		return control.Result{}, nil
	}
	left := c.timeLeft(t, tx.Now())
	author, _ := control.Get[v1.User](tx, t.Metadata.Annotations[v1.AnnotationAuthor])
	switch {
	case !v1.TokenUsedUp(t) && v1.TokenOrphaned(t, withRights(tx, author)):
	case left > 0:
		return control.Result{After: left}, nil
	case left > -TokenRetention:
		control.Modify(tx, t, func(t *v1.Token) { t.Status.Expired = true })
		return control.Result{After: left + TokenRetention}, nil
	}
	tx.Delete(t)
	return control.Result{}, nil
}

// timeLeft returns the time until a token expires, which is negative afterwards.
func (c Tokens) timeLeft(t *v1.Token, now time.Time) time.Duration {
	left := t.Spec.Expires.Sub(now)
	if c.Seen == nil {
		return left
	}
	seen, ok := c.Seen[t.Metadata.Name]
	if !ok {
		seen, c.Seen[t.Metadata.Name] = now, now
	}
	return min(left, t.Spec.Expires.Sub(t.Metadata.Created)-now.Sub(seen))
}
