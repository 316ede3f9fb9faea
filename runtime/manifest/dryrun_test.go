package manifest

import (
	"context"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// overtakenOnce commits nothing, and reports a conflict the first time.
type overtakenOnce struct {
	store.Store
	commits int
}

func (s *overtakenOnce) Commit(_ context.Context, ops ...store.Op) (store.Revision, error) {
	if s.commits++; s.commits == 1 {
		return 0, &store.ConflictError{Key: ops[0].Key}
	}
	return 0, nil
}

func TestDryRunOutlastsAWriteOfTheStatus(t *testing.T) {
	web := meta.New[v1.Service]("web")
	web.Spec.Image = "web:1"
	s := &overtakenOnce{Store: memstore.New()}
	if plan, err := DryRun(t.Context(), s, []meta.Object{web}, Options{}); err != nil || plan.Changes() != 1 || s.commits != 2 {
		t.Errorf("%d changes after %d commits, error = %v; want the second one to pass", plan.Changes(), s.commits, err)
	}
}
