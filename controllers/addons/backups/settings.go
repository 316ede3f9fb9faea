package backups

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// SettingsOf reads the Secrets of a target whose backups go to an address.
func SettingsOf(
	t *v1.BackupTarget, cluster, address string, secret func(name string) (*v1.Secret, bool),
) (Settings, error) {
	values := map[string]v1.Values{}
	for _, key := range t.Spec.References() {
		s, ok := secret(key.Name)
		if !ok {
			return Settings{}, fmt.Errorf("secret %s does not exist", key.Name)
		}
		var err error
		if values[key.Name], err = v1.ValuesOf(s); err != nil {
			return Settings{}, fmt.Errorf("secret %s: %w", key.Name, err)
		}
	}
	at := t.Spec.Passphrase
	passphrase, ok := values[at.Secret][at.Key]
	if !ok {
		return Settings{}, fmt.Errorf("secret %s has no key %s, which should be the passphrase", at.Secret, at.Key)
	}
	return Settings{
		Cluster: cluster, Target: t.Metadata.Name, URL: address,
		Passphrase: passphrase, Credentials: values[t.Spec.Credentials],
	}, nil
}

func refused(reason, format string, args ...any) meta.Condition {
	return meta.Condition{Status: meta.False, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// accept finds the place and the keys of the target. The condition has no status while the keys are being derived.
func (p *plan) accept() meta.Condition {
	p.url = p.target.Spec.URL
	if managers := p.managers(); path.IsAbs(p.url) && len(managers) > 0 {
		p.url = (&url.URL{Scheme: "node", Host: managers[0].Metadata.Name, Path: path.Clean(p.url)}).String()
	}
	for _, other := range control.List[v1.BackupTarget](p.tx) {
		inUse := other.Status.URL == p.url && other.Status.Conditions.Find(v1.ConditionBackupAccepted).Status == meta.True
		if inUse && other.Metadata.Name != p.target.Metadata.Name {
			return refused("Duplicate", "backup target %s has the same URL, and each would prune the other's backups",
				other.Metadata.Name)
		}
	}
	if u, err := url.Parse(p.url); err == nil && u.Scheme == "node" {
		var exists bool
		if p.storedOn, exists = control.Get[v1.Node](p.tx, u.Host); !exists {
			return refused("NodeMissing", "node %s, which is to store the backups, is not in the cluster", u.Host)
		}
	}
	settings, err := SettingsOf(p.target, p.cluster.Spec.ID, p.url, func(name string) (*v1.Secret, bool) {
		s, ok := control.Get[v1.Secret](p.tx, name)
		if ok {
			p.secrets = digest(p.secrets, name, v1.ContentVersion(s))
		}
		return s, ok
	})
	if err != nil {
		return refused(v1.ReasonSourceMissing, "%v", err)
	}
	p.secrets = digest(p.secrets, p.target.Spec.Passphrase.Key)
	unlock := p.Unlock
	unlocked := control.Work[Grants]{Key: digest(p.url, p.secrets), Run: func(context.Context) (Grants, error) {
		grants, err := unlock(settings)
		return grants, control.Permanent(err)
	}}.Want(p.tx)
	switch {
	case unlocked.Runs == 0:
		return meta.Condition{}
	case unlocked.Err != nil:
		return refused("Invalid", "%v", unlocked.Err)
	}
	p.grants = unlocked.Value
	return meta.Condition{Status: meta.True, Reason: "Accepted", Message: "the settings are complete"}
}

// managers returns the managers, the oldest first.
func (p *plan) managers() []*v1.Node {
	all := slices.DeleteFunc(slices.Clone(p.nodes), func(n *v1.Node) bool { return n.Status.Role != v1.RoleManager })
	slices.SortStableFunc(all, func(a, b *v1.Node) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	return all
}
