package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// findKind returns the stored kind for a word in a path. If the word names a declared kind, it returns that too.
func (s jsonReads) findKind(ctx context.Context, word string) (stored, declared string, err error) {
	k, unknown := s.kinds.Find(word)
	if unknown == nil {
		return k.Name, "", nil
	}
	all, _, err := s.objects.list(ctx, filter{kinds: []string{v1.CustomResourceDefinitionKind.Name}})
	if err != nil {
		return "", "", err
	}
	word = strings.ToLower(word)
	for _, raw := range all {
		o, _ := s.kinds.Decode(raw.JSON)
		d, ok := o.(*v1.CustomResourceDefinition)
		if ok && slices.Contains(append(d.Spec.ShortNames, d.Metadata.Name, d.Spec.Plural), word) {
			return v1.CustomResourceKind.Name, d.Spec.KindName, nil
		}
	}
	if c := access.CallerOf(ctx); c.IsService() { // it sees only the definitions of the kinds in its grant
		return "", "", fmt.Errorf("%w: %s may not read a kind %.80q, or there is none; see spec.apiAccess of the cluster",
			store.ErrForbidden, c.Name, word)
	}
	return "", "", fmt.Errorf("%w: %w", store.ErrNotFound, unknown)
}

// listDocuments lists objects. Those of a declared kind are as in manifests.
func (s jsonReads) listDocuments(ctx context.Context, f filter) ([]store.RawObject, store.Revision, error) {
	all, rev, err := s.objects.list(ctx, f)
	if err != nil || f.declared == "" {
		return all, rev, err
	}
	for i, raw := range all {
		o, err := s.kinds.Decode(raw.JSON)
		if err != nil {
			return nil, 0, err
		}
		data, err := meta.Encode(v1.Unwrap(o))
		if err != nil {
			return nil, 0, err
		}
		all[i] = store.RawObject{Key: raw.Key.Unwrap(), JSON: data}
	}
	return all, rev, nil
}

// unwrapBatch returns the changes of a declared kind as in manifests.
func unwrapBatch(b store.Batch) store.Batch {
	b.Changes = slices.Clone(b.Changes)
	for i, c := range b.Changes {
		b.Changes[i].Key = c.Key.Unwrap()
		if c.Object != nil {
			b.Changes[i].Object = v1.Unwrap(c.Object)
		}
	}
	return b
}
