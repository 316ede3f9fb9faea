package gitops

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestDeletionEndsTheWaitAfterARefusal(t *testing.T) {
	s, b := memstore.New(), meta.New[v1.Bundle]("site")
	before, err := s.Commit(t.Context(), store.CreateOp(b))
	if err == nil {
		_, err = s.Commit(t.Context(), store.Op{Verb: store.Delete, Key: b.Key(), Guard: store.Any})
	}
	if err != nil {
		t.Fatal(err)
	}
	changed := make(chan struct{}, 1)
	if (Kiosk{Sets: sets.Store{Store: s}}).awaitRemedy(t.Context(), before, changed); len(changed) == 0 {
		t.Error("the directory is not tried again")
	}
}
