package volumes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// apart is a manager that is cut off from the majority: it answers with what it had, or not at all.
type apart struct {
	store.Store
	silent bool
}

func (a apart) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if a.silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	store.ReportStale(ctx, store.Stale{Node: "m1", Age: time.Second, Reason: errors.New("no leader is heard")})
	return a.Store.Get(ctx, key)
}

// TestConfirmedByAnother: a manager that cannot confirm leases is left for another one before they are over. One that says no is not.
func TestConfirmedByAnother(t *testing.T) { synctest.Test(t, confirmedByAnother) }

func confirmedByAnother(t *testing.T) {
	db := meta.New[v1.Task]("db-1-1")
	db.Metadata.Finalizers = []string{"agent/tasks", v1.WriterFinalizer}
	whole := memstore.New(db)
	o, err := whole.Get(t.Context(), db.Key())
	if err != nil {
		t.Fatal(err)
	}
	uid := o.Meta().UID
	for name, c := range map[string]struct {
		managers store.Store
		uid      int64
		doubted  bool
		fails    bool
	}{
		"a majority confirms":     {whole, uid, false, false},
		"a majority says no":      {whole, uid + 1, false, true},
		"what it says may be old": {apart{whole, false}, uid, true, true},
		"it says nothing":         {apart{whole, true}, uid, true, true},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		doubted := false
		err := confirmWriters(c.managers, func() { doubted = true })(ctx, "db-1-1", c.uid, false)
		if cancel(); doubted != c.doubted || (err != nil) != c.fails {
			t.Errorf("%s: %v, another one is asked: %t", name, err, doubted)
		}
	}
}
