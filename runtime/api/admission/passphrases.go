package admission

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/unfilled"
	"warren.io/warren/runtime/store"
)

// checkPassphrases refuses a commit after which the cluster would lack the passphrase of backups that it still makes.
// Nobody can read a Secret back, so that may be the last copy. A writer who repeats the value shows that it is not.
func (g Guard) checkPassphrases(ctx context.Context, ops []store.Op) error {
	written := map[meta.Key]meta.Object{} // nil for what is deleted
	hasSecret := false
	for _, op := range ops {
		switch op.Verb {
		case store.Put:
			written[op.Key] = op.Object
		case store.Delete:
			written[op.Key] = nil
		default:
			continue
		}
		hasSecret = hasSecret || op.Key.Kind == v1.SecretKind.Name
	}
	if !hasSecret {
		return nil
	}
	users, err := manifest.ListKinds(ctx, g.Store, v1.BackupTargetKind.Name, v1.VolumeKind.Name)
	if err != nil {
		return err
	}
	for _, user := range users {
		at := passphraseOf(user)
		if next, changes := written[user.Key()]; changes && passphraseOf(next) != at {
			continue
		}
		key := meta.Key{Kind: v1.SecretKind.Name, Name: at.Secret}
		if next, changes := written[key]; changes {
			if err := g.checkPassphrase(ctx, user, key, next); err != nil {
				return err
			}
		}
	}
	return nil
}

// passphraseOf returns where the passphrase for the backups of an object is, if it makes any. The object may be nil.
func passphraseOf(o meta.Object) v1.BackupPassphrase {
	switch o := o.(type) {
	case *v1.BackupTarget:
		return o.Spec.Passphrase
	case *v1.Volume:
		if o.Metadata.Deleted.IsZero() {
			return o.Spec.Backup.Passphrase
		}
	}
	return v1.BackupPassphrase{}
}

// checkPassphrase checks the next version of a Secret with a user's passphrase, which is nil for its deletion.
func (g Guard) checkPassphrase(ctx context.Context, user meta.Object, key meta.Key, next meta.Object) error {
	old, err := g.Store.Get(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	name, of := passphraseOf(user).Key, strings.ToLower(user.Key().Kind)+"/"+user.Key().Name
	had, _ := v1.ValuesOf(old)
	passphrase, wasReadable := had[name]
	if !wasReadable { // then nothing is lost, and this write may be the repair
		return nil
	}
	secret, stays := next.(*v1.Secret)
	if !stays {
		return fmt.Errorf("delete %s: %w: it is used by %s, as the passphrase of its backups; remove that reference first, "+
			"or delete all of them at once", key, store.ErrInUse, of)
	}
	secret = meta.CloneOf(secret)
	invalid := &store.InvalidError{Key: key}
	if secret.Spec.Prepare(old.SpecOf(), &invalid.Problems); invalid.Err() != nil {
		return invalid
	}
	has, err := v1.ValuesOf(secret)
	if err != nil {
		return err
	}
	isOld := func(value []byte) bool { return bytes.Equal(value, passphrase) }
	if _, hasKey := has[name]; !hasKey {
		invalid.Add("spec", "would lose the key %s, which is the passphrase for the backups of %s; write it again, "+
			"or change only the other keys with warrenctl patch", name, of)
	} else if !slices.ContainsFunc(slices.Collect(maps.Values(has)), isOld) {
		invalid.Add("spec", "would lose the passphrase in %s, without which no backup of %s opens; to change it, write the old one "+
			"into another key, such as previous; if you do not have it, see warrenctl help backup", name, of)
	}
	if invalid.Err() == nil {
		return nil
	}
	return cmp.Or[error](unfilled.Check(ctx, g.Store, next), invalid) // a forgotten variable is the better explanation
}
