package authority

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// TestWrongClock: a token ends after its lifetime, although the leader's time of day is long before it.
func TestWrongClock(t *testing.T) {
	created := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	for _, start := range []time.Time{created.AddDate(0, 0, -100), time.Unix(0, 0)} {
		token := meta.New[v1.Token]("a")
		token.Metadata.Created, token.Spec.Expires = created, created.Add(time.Hour)
		c, now := Tokens{Seen: map[string]time.Time{}}, start
		contract, snapshot := c.Contract(), control.NewSnapshot(v1.Kinds, []meta.Object{token}, 1)
		for _, want := range []struct {
			after time.Duration
			ops   int
		}{{time.Hour, 0}, {TokenRetention, 1}, {0, 1}} { // valid, marked, deleted
			tx := control.NewTx(snapshot, &contract, now)
			result, err := c.Reconcile(t.Context(), tx, "a")
			if err != nil {
				t.Fatal(err)
			}
			if ops, err := tx.Ops(); err != nil || result.After != want.after || len(ops) != want.ops {
				t.Fatalf("at %s: again after %s with %d operations, %v; want %+v", now, result.After, len(ops), err, want)
			}
			now = now.Add(result.After)
		}
	}
}
