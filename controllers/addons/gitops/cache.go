package gitops

import (
	"context"
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Cache removes from the leader's disk what it has fetched for sources that are gone.
type Cache struct{ Repositories Repositories }

// Contract implements control.Controller.
func (Cache) Contract() control.Contract {
	return control.Contract{Name: "gitops-cache", Runs: control.OnLeader, Reads: []control.Input{{Kind: "GitSource"}}}
}

// Reconcile implements control.Controller.
func (c Cache) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var ids []string
	for _, s := range control.List[v1.GitSource](tx) {
		ids = append(ids, v1.DataID(s.Metadata.Name, s.Metadata.UID))
	}
	if c.Repositories != nil {
		control.Work[struct{}]{Key: fmt.Sprint(ids), Run: func(ctx context.Context) (struct{}, error) {
			return struct{}{}, c.Repositories.Prune(ctx, ids)
		}}.Want(tx)
	}
	return control.Result{}, nil
}
