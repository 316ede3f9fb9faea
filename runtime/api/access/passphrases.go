package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// checkPassphrases keeps operators from the passphrases of BackupTargets. Whoever could replace one, or read it through
// a task, would get the keys of the cluster from the next backup. It guards the cluster's logins for registries, too.
func (p person) checkPassphrases(ctx context.Context, ops ...store.Op) error {
	var secrets []meta.Key
	for _, op := range ops {
		if op.Verb == store.Put {
			secrets = append(secrets, secretsTouchedBy(op.Object)...)
		}
	}
	if len(secrets) == 0 {
		return nil
	}
	if err := p.checkRegistryLogins(ctx, secrets); err != nil {
		return err
	}
	targets, _, err := store.ListRaw(ctx, p.Store, v1.BackupTargetKind.Name)
	for _, raw := range targets {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return err
		}
		name := o.(*v1.BackupTarget).Spec.Passphrase.Secret
		if slices.Contains(secrets, meta.Key{Kind: v1.SecretKind.Name, Name: name}) {
			what := fmt.Sprintf("to change or use secret/%s with the passphrase of backuptarget/%s", name, raw.Key.Name)
			return p.denied(what, v1.RoleAdmin)
		}
	}
	return err
}

// checkRegistryLogins denies the Secrets that the settings of nodes name as logins for registries.
func (p person) checkRegistryLogins(ctx context.Context, secrets []meta.Key) error {
	o, err := p.Store.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, rule := range o.(*v1.Cluster).Spec.NodeSettings {
		for _, login := range rule.Set.RegistryLogins {
			registry, name, _ := strings.Cut(login, "=")
			if slices.Contains(secrets, meta.Key{Kind: v1.SecretKind.Name, Name: name}) {
				return p.denied(fmt.Sprintf("to change or use secret/%s with the cluster's login for %s", name, registry), v1.RoleAdmin)
			}
		}
	}
	return nil
}

// secretsTouchedBy returns the Secrets that an object is or uses. The object may be nil.
func secretsTouchedBy(o meta.Object) []meta.Key {
	if o == nil {
		return nil
	}
	keys := []meta.Key{o.Key()}
	switch spec := o.SpecOf().(type) {
	case *v1.TrialSpec: // the leader writes these when it rolls back
		changes, _ := spec.Changes() // what cannot be read is not written either
		for _, c := range changes {
			if _, nested := c.Was.(*v1.Trial); !nested {
				keys = append(keys, secretsTouchedBy(c.Was)...)
			}
		}
	case *v1.VolumeSpec:
		for _, name := range []string{spec.Credentials, spec.Backup.Passphrase.Secret} {
			keys = append(keys, meta.Key{Kind: v1.SecretKind.Name, Name: name})
		}
	case meta.Referrer:
		keys = append(keys, spec.References()...)
	}
	return slices.DeleteFunc(keys, func(k meta.Key) bool { return k.Kind != v1.SecretKind.Name || k.Name == "" })
}
