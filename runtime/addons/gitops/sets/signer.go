package sets

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// checkSigner refuses a bundle whose key was revoked while it waited for its images.
func (s Store) checkSigner(ctx context.Context, j sets.Job) error {
	owner, st, v := j.Set.Metadata.Owner, &j.Set.Status, j.Version
	hasWaited := st.Observed == v.Number && st.Applied.Number != v.Number && sets.IsUndecided(st, v)
	if owner.Kind != v1.BundleKind.Name || v.Signer == "" || !hasWaited {
		return nil
	}
	source, err := s.Store.Get(ctx, meta.Key{Kind: owner.Kind, Name: owner.Name})
	if err != nil {
		return err
	}
	hasSigned := func(key pki.SigningKey) bool {
		key.Comment = "" // which leaves the fingerprint
		return strings.HasSuffix(strings.TrimSuffix(v.Signer, ")"), key.String())
	}
	for _, text := range source.(*v1.Bundle).Spec.Verify {
		if keys, _ := pki.ParseSigningKeys(text); slices.ContainsFunc(keys, hasSigned) { // other keys may be unreadable
			return nil
		}
	}
	return fmt.Errorf("%w: its signer %s is no longer trusted", store.ErrForbidden, v.Signer)
}
