package membership

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// Encrypt is store.Encrypt with the cluster's keys, except that Get waits for them while the manager starts.
// A slow machine derives them for seconds after its API has begun to answer.
func (s *Secrets) Encrypt(inner store.Store) store.Store {
	return secretStore{store.Encrypt(inner, &s.Keyring), s}
}

type secretStore struct {
	store.Store
	secrets *Secrets
}

// Get implements store.Store.
func (s secretStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := s.Store.Get(ctx, key)
	if err != nil || key == authorityKey || !hasUnreadableSecret(o) { // the keys come from the authority
		return o, err
	}
	ctx, cancel := context.WithTimeout(ctx, writeSecretTimeout)
	defer cancel()
	if !chans.Wait(ctx, s.secrets.tried) {
		return nil, fmt.Errorf("read %s: %w", key, errOpening)
	}
	return store.Decrypt(o, &s.secrets.Keyring), nil
}

// ListRaw implements store.RawLister.
func (s secretStore) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

func hasUnreadableSecret(o meta.Object) bool {
	for _, secret := range meta.SecretsOf(o) {
		if secret.DecryptError != "" { // Locked is not set if the keys have arrived just after the attempt
			return true
		}
	}
	return false
}
