package sitebackups

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
)

// grant is the access to one series.
type grant struct {
	Target      string             `json:"target"`
	URL         string             `json:"url"`
	Credentials target.Credentials `json:"credentials,omitempty"`
	Key         repository.Key     `json:"key"`
}

// grantValue is the name of the grant among the sealed values of a series.
const grantValue = "grant"

func parseGrant(text []byte) (g grant, err error) {
	if json.Unmarshal(text, &g) != nil { // the error may quote a secret
		return grant{}, errors.New("the keys for the backup target are malformed")
	}
	return g, nil
}

// proof shows that somebody has the key, without revealing it.
func (g grant) proof() []byte {
	secret, _ := g.Key.MarshalText() // cannot fail
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(g.URL))
	return mac.Sum(nil)
}

// credentialKeys are all that nodes get of a Secret, which may hold the passphrase, too.
var credentialKeys = []string{
	target.KeyAccessKeyID, target.KeySecretAccessKey, target.KeySessionToken, target.KeyCA,
	target.KeyPassword, target.KeyIdentity, target.KeyKnownHosts,
}

// Unlock is that of backups.Targets.
func Unlock(s backups.Settings) (backups.Grants, error) {
	if _, err := target.Parse(s.URL); err != nil {
		return nil, fmt.Errorf("spec.url: %w", err)
	}
	passphrase := encryption.ParsePassphrase(s.Passphrase)
	if passphrase == "" {
		return nil, errors.New("the passphrase is empty")
	}
	credentials := target.Credentials{}
	for _, name := range credentialKeys {
		if encryption.ParsePassphrase(s.Credentials[name]) == passphrase {
			return nil, fmt.Errorf("the passphrase is also the %s of the credentials, which the server knows; choose another", name)
		}
		if value, ok := s.Credentials[name]; ok {
			credentials[name] = value
		}
	}
	key, err := repository.DeriveKey(passphrase, s.Cluster)
	if err != nil {
		return nil, err
	}
	return func(content v1.BackupContent, volume string) (v1.Values, error) {
		g := grant{Target: s.Target, URL: s.URL, Credentials: credentials}
		switch content {
		case v1.BackupOfState:
			g.Key = key.For(repository.State, restore.StateName)
		case v1.BackupOfImages:
			g.Key = key.For(repository.Images, restore.ImagesName)
		case v1.BackupOfVolume:
			g.Key = key.For(repository.Volume, volume)
		}
		text, err := json.Marshal(g)
		return v1.Values{grantValue: text}, err
	}, nil
}

// unlocked remembers a result of Unlock.
type unlocked struct {
	settings backups.Settings
	grants   backups.Grants
}

// GrantFor returns what any node needs to read the backups of a volume on a BackupTarget. Only a manager can tell.
func (n *Node) GrantFor(ctx context.Context, name, volume string) ([]byte, error) {
	settings, err := n.settingsOf(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("backup target %s: %w", name, err)
	}
	cached, _ := n.unlocked.Load(name)
	u, _ := cached.(unlocked)
	if !reflect.DeepEqual(u.settings, settings) {
		u.settings = settings
		if u.grants, err = Unlock(settings); err != nil {
			return nil, fmt.Errorf("backup target %s: %w", name, err)
		}
		n.unlocked.Store(name, u)
	}
	values, err := u.grants(v1.BackupOfVolume, volume)
	return values[grantValue], err
}

func (n *Node) settingsOf(ctx context.Context, name string) (s backups.Settings, err error) {
	cluster, err := n.Store()
	if err != nil {
		return s, err
	}
	o, err := cluster.Get(ctx, meta.Key{Kind: v1.BackupTargetKind.Name, Name: name})
	if err != nil {
		return s, err
	}
	t := o.(*v1.BackupTarget)
	if t.Status.ObservedGeneration != t.Metadata.Generation {
		return s, errors.New("the leader has not processed it yet; try again")
	}
	secrets := map[string]*v1.Secret{}
	for _, key := range t.Spec.References() {
		if o, err = cluster.Get(ctx, key); err != nil {
			return s, err
		}
		secrets[key.Name] = o.(*v1.Secret)
	}
	return backups.SettingsOf(t, n.Cluster(), t.Status.URL, func(name string) (*v1.Secret, bool) {
		return secrets[name], true
	})
}

// OpenGrant opens the target of a result of GrantFor. The node prunes none of the series until it is closed.
func (n *Node) OpenGrant(text []byte) (target.Target, repository.Key, error) {
	g, err := parseGrant(text)
	if err != nil {
		return nil, repository.Key{}, err
	}
	l, err := n.newLink(g, 0)
	if err != nil {
		return nil, repository.Key{}, err
	}
	return n.readersOf(g).add(l.targetFor(g)), g.Key, nil
}
