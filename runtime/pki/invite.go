package pki

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// invite stores a new Token, which begins the confinement of the projects to which it limits somebody.
func (d *Issuer) invite(ctx context.Context, t *v1.Token) error {
	if limited := projects.LimitedBy(t); len(limited) > 0 {
		stored, _, err := store.ListOf[meta.Object](ctx, d.store, projects.CutKinds...)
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

// withLimit puts the projects of a limited user into a token for that user. So it gives no more even if the user
// is removed before it is used.
func (d *Issuer) withLimit(ctx context.Context, spec v1.TokenSpec) (v1.TokenSpec, error) {
	spec.Default()
	if spec.User == "" || spec.Project != "" {
		return spec, nil
	}
	old, err := d.findUser(ctx, spec.User)
	if errors.Is(err, store.ErrNotFound) {
		return spec, nil
	}
	if err != nil {
		return spec, err
	}
	u := meta.New[v1.User](spec.User)
	u.Spec.Role = spec.Role
	policy.KeepProject(old, u)
	if u.Spec.Role.IsLimited() {
		spec.Role, spec.Project = u.Spec.Role, u.Spec.Project
	}
	return spec, nil
}
