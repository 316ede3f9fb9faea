package sops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store"
)

// WithSecret returns a Decrypter with the keys in all values of a Secret, from a store that decrypts it. If the name is empty, errors say
// that it belongs into setting.
func WithSecret(ctx context.Context, in store.Store, name, setting string) *Decrypter {
	d := NewDecrypter(func() (Keys, error) {
		if name == "" {
			return Keys{}, fmt.Errorf("no key was given; name the Secret that holds it in %s: warrenctl help secrets", setting)
		}
		return secretKeys(ctx, in, name)
	})
	d.onNode = true
	return d
}

func secretKeys(ctx context.Context, in store.Store, name string) (Keys, error) {
	k := Keys{from: "secret " + name}
	o, err := in.Get(ctx, meta.Key{Kind: v1.SecretKind.Name, Name: name})
	var values v1.Values
	switch {
	case errors.Is(err, store.ErrNotFound):
		return k, fmt.Errorf("secret %s with the key does not exist; create it: warrenctl create secret %[1]s --from-file FILE", name)
	case err != nil:
	case o.(*v1.Secret).Spec.Content.Locked:
		err = encryption.ErrLocked
	default:
		values, err = v1.ValuesOf(o)
	}
	if err != nil {
		return k, fmt.Errorf("secret %s with the key cannot be read: %w", name, err)
	}
	for _, data := range values {
		k.add(data)
	}
	return k.check()
}

// WatchSecrets calls changed with the name of each Secret at the start, and again when its values have changed, until ctx ends.
func WatchSecrets(ctx context.Context, in store.Store, changed func(name string)) {
	const pause = 2 * time.Second
	known := map[string]int64{}
	store.Follow(ctx, in, v1.SecretKind.Name, pause, func(name string, o meta.Object) {
		if o == nil {
			delete(known, name)
		} else if known[name] != v1.ContentVersion(o) {
			known[name] = v1.ContentVersion(o)
			changed(name)
		}
	}, func() {})
}

// CheckOwnKey refuses encrypted files that take the key away from the GitSource or Bundle which has brought them: it could not read the
// next ones. has is the name of the Secret that it has now.
func CheckOwnKey(ctx context.Context, in store.Store, source meta.Key, has string, read *loader.Result) error {
	if !slices.ContainsFunc(read.Files, func(f loader.File) bool { return f.Encrypted }) {
		return nil
	}
	next, objects := has, read.Objects()
	for _, o := range objects {
		if s, ok := o.(*v1.GitSource); ok && o.Key() == source {
			next = s.Spec.Decryption.Secret
		} else if b, ok := o.(*v1.Bundle); ok && o.Key() == source {
			next = b.Spec.Decryption.Secret
		}
	}
	if next == "" {
		return fmt.Errorf("%s: it would lose its key, and could not read encrypted files any more; add decryption: {secret: %s}", source, has)
	}
	var err error
	key := meta.Key{Kind: v1.SecretKind.Name, Name: next}
	if i := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == key }); i >= 0 {
		err = checkManifestKeys(objects[i].(*v1.Secret))
	} else if next != has {
		_, err = secretKeys(ctx, in, next)
	}
	if err != nil {
		return fmt.Errorf("%s: it could not read encrypted files any more: %w", source, err)
	}
	return nil
}

func checkManifestKeys(s *v1.Secret) error {
	if len(s.Spec.Keys) > 0 { // it keeps values that it has
		return nil
	}
	k := Keys{from: "secret " + s.Metadata.Name}
	for _, text := range s.Spec.StringData.Values {
		k.add([]byte(text))
	}
	for _, data := range s.Spec.Data.Values {
		k.add(data)
	}
	_, err := k.check()
	return err
}
