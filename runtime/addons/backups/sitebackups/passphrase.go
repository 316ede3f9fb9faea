package sitebackups

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

var errFormerPassphrase = errors.New("the passphrase has changed, and the leader has not passed on the new key yet")

// checkedKey is the key of a writer.
type checkedKey struct {
	key repository.Key
	// passphrase is the last one that was compared with the key, which is slow.
	passphrase string
	fits       bool
}

// checkPassphrase fails if a target has got another passphrase than that of a key. The state contains the new one,
// so a single backup with the old key would open all later ones. Call it after reading the state.
func (n *Node) checkPassphrase(ctx context.Context, target string, k *checkedKey) error {
	passphrase, err := n.passphraseOf(ctx, target)
	if err != nil {
		return fmt.Errorf("read the passphrase: %w", err)
	}
	if passphrase == "" { // a typo stops no backup
		return nil
	}
	if passphrase != k.passphrase {
		current, err := repository.DeriveKey(passphrase, n.Cluster())
		if err != nil {
			return err
		}
		k.passphrase, k.fits = passphrase, current.For(repository.State, restore.StateName) == k.key
	}
	if !k.fits {
		return errFormerPassphrase
	}
	return nil
}

// passphraseOf returns "" if a target refers to a Secret or a key that does not exist.
func (n *Node) passphraseOf(ctx context.Context, target string) (string, error) {
	cluster, err := n.Store()
	if err != nil {
		return "", err
	}
	o, err := cluster.Get(ctx, meta.Key{Kind: v1.BackupTargetKind.Name, Name: target})
	if err != nil {
		return "", err
	}
	at := o.(*v1.BackupTarget).Spec.Passphrase
	o, err = cluster.Get(ctx, meta.Key{Kind: v1.SecretKind.Name, Name: at.Secret})
	if errors.Is(err, store.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	values, err := v1.ValuesOf(o.(*v1.Secret))
	return encryption.ParsePassphrase(values[at.Key]), err
}
