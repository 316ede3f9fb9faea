package pki

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/listwatch"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// invite stores a new Token, which begins the confinement of the projects to which it limits somebody.
func (d *Issuer) invite(ctx context.Context, t *v1.Token) error {
	if limited := projects.LimitedBy(t); len(limited) > 0 {
		stored, _, err := listwatch.List[meta.Object](ctx, d.store, projects.CutKinds...)
		if err != nil {
			return err
		}
		if err := projects.CheckCuts(limited, stored, nil); err != nil {
			return fmt.Errorf("%w: %w", store.ErrForbidden, err)
		}
		t.Metadata.Annotate(projects.AnnotationConfines, projects.Joined(limited))
	}
	_, err := d.store.Commit(ctx, store.CreateOp(t))
	return err
}
