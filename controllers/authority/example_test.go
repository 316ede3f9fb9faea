package authority_test

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/authority"
	"warren.io/warren/runtime/control"
)

// A controller gets a snapshot of the store and the name of one item. It writes nothing itself: its operations are collected in a Tx, which
// the engine commits.
func ExampleController() {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	fresh, old := meta.New[v1.Token]("fresh"), meta.New[v1.Token]("old")
	fresh.Spec.Expires, old.Spec.Expires = now.Add(time.Hour), now.Add(-2*authority.TokenRetention)
	snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{fresh, old}, 1)

	c := authority.Tokens{}
	contract := c.Contract()
	for _, name := range []string{"fresh", "old"} {
		tx := control.NewTx(snapshot, &contract, now)
		result, err := c.Reconcile(context.Background(), tx, name)
		if err != nil {
			panic(err)
		}
		ops, err := tx.Ops()
		fmt.Println(name, "again after", result.After, "operations", len(ops), err)
	}
	// Output:
	// fresh again after 1h0m0s operations 0 <nil>
	// old again after 0s operations 1 <nil>
}
