package membership

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// DataKeys does the work of the leader's controller for data keys. It implements secrets.DataKeys.
type DataKeys struct {
	Secrets *Secrets
	Store   store.Store // below all encryption
	Kinds   meta.Kinds

	reported atomic.Bool // the present failure is in the log
}

// IsCurrent implements secrets.DataKeys.
func (d *DataKeys) IsCurrent(sealed string) bool { return d.Secrets.Keyring.IsCurrent(sealed) }

// Reencrypt implements secrets.DataKeys.
func (d *DataKeys) Reencrypt(ctx context.Context, number int) error {
	err := d.prepareKey(ctx, number)
	if err == nil {
		err = d.reencryptAll(ctx)
	}
	switch {
	case err == nil:
		d.reported.Store(false)
	case ctx.Err() != nil, errors.Is(err, store.ErrConflict):
	case errors.Is(err, pki.ErrLocked), errors.Is(err, encryption.ErrWrongUnlockKey), errors.Is(err, encryption.ErrDamaged):
		// Secrets.Run reports these.
	case !d.reported.Swap(true):
		d.Secrets.Log.Error(err, "cannot encrypt secrets with a new key yet, trying again")
	}
	return err
}

// prepareKey opens the keyring, with a data key of at least this number.
func (d *DataKeys) prepareKey(ctx context.Context, number int) error {
	s := d.Secrets
	if s.Keyring.Locked() {
		if err := s.open(ctx, false); err != nil {
			return err
		}
	}
	if number == 0 {
		return nil
	}
	s.syncing.Lock()
	defer s.syncing.Unlock()
	err := pki.RotateDataKey(ctx, s.KeysDir(), d.Store, number)
	if err == nil {
		err = s.sync(ctx, d.Store)
	}
	if err != nil {
		return fmt.Errorf("create a new data key: %w", err)
	}
	return nil
}

// IsCurrent reports whether all secrets of an object are encrypted with the present data key.
func (s *Secrets) IsCurrent(o meta.Object) bool {
	for _, x := range meta.SecretsOf(o) {
		if x.Sealed != "" && !s.Keyring.IsCurrent(x.Sealed) {
			return false
		}
	}
	return true
}

// reencryptAll writes each object again that is encrypted with a former data key. One that has changed meanwhile does not hold up the
// others.
func (d *DataKeys) reencryptAll(ctx context.Context) (conflict error) {
	all, _, err := store.ListRaw(ctx, d.Store, d.Kinds.WithSecrets()...)
	if err != nil {
		return err
	}
	for _, raw := range all {
		o, err := d.Kinds.Decode(raw.JSON)
		if err != nil || d.Secrets.IsCurrent(o) {
			continue // what cannot be decoded is reported elsewhere
		}
		if err := d.reencrypt(ctx, o); errors.Is(err, store.ErrConflict) {
			conflict = err
		} else if err != nil {
			return err
		}
	}
	return conflict
}

// reencrypt writes an object again, in its generation.
func (d *DataKeys) reencrypt(ctx context.Context, o meta.Object) error {
	s := d.Secrets
	o = store.Decrypt(o, &s.Keyring).Clone()
	for field, x := range meta.SecretsOf(o) {
		if x.Sealed != "" && x.Plain == nil {
			s.Log.Info("cannot decrypt a secret; leaving it as it is", "object", o.Key().String(), "field", field)
			continue
		}
		x.Sealed = ""
	}
	if !s.IsCurrent(o) {
		return nil
	}
	if _, err := store.Encrypt(d.Store, &s.Keyring).Commit(ctx, store.UpdateOp(o)); err != nil {
		return fmt.Errorf("re-encrypt %s: %w", o.Key(), err)
	}
	return nil
}
