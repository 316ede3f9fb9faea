//go:build e2e

package guides

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// oldDisk is what can be read from a copy of a manager's data directory.
type oldDisk struct {
	t         *testing.T
	node      string
	keys      string // a directory
	unlockKey string
	dataKeys  *encryption.Keyring
	nodeKey   *encryption.NodeKey
	secrets   map[string]string // as plainSecrets returns them
}

func copyDisk(n *harness.Node) oldDisk {
	t := n.T
	d := oldDisk{t: t, node: n.Name, keys: t.TempDir()}
	harness.Must(t, os.CopyFS(d.keys, os.DirFS(filepath.Join(n.DataDir, "keys"))))
	text, err := os.ReadFile(filepath.Join(d.keys, "unlock.key"))
	harness.Must(t, err)
	d.unlockKey = strings.TrimSpace(string(text))
	text, err = os.ReadFile(filepath.Join(d.keys, "secrets.key"))
	harness.Must(t, err)
	d.nodeKey, err = encryption.ParseNodeKey(text)
	harness.Must(t, err)

	config := etcd.Config{DataDir: filepath.Join(n.DataDir, "etcd"), Name: n.Name, Kinds: v1.Kinds, Log: logr.Discard()}
	objects, _, err := etcd.ReadOffline(t.Context(), config, filepath.Join(t.TempDir(), "etcd"))
	harness.Must(t, err)
	d.dataKeys, err = dataKeys(objects, d.unlockKey)
	harness.Must(t, err)
	d.secrets = plainSecrets(objects, d.dataKeys)
	return d
}

func (d oldDisk) passphrase() string { return d.secrets["Secret/offsite passphrase"] }

func (d oldDisk) bucketLogin() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + d.secrets["Secret/offsite accessKeyID"],
		"AWS_SECRET_ACCESS_KEY=" + d.secrets["Secret/offsite secretAccessKey"],
	}
}

// opens returns the secrets of a cluster that the disk has or can decrypt. It does not rely on node secrets.
func (d oldDisk) opens(objects []meta.Object, unlockKey string) []string {
	opened := meta.SortedKeys(plainSecrets(objects, d.dataKeys))
	if _, err := dataKeys(objects, d.unlockKey); err == nil {
		opened = append(opened, "the data key")
	}
	present, err := dataKeys(objects, unlockKey)
	harness.Must(d.t, err)
	for name, value := range plainSecrets(objects, present) {
		if d.secrets[name] == value {
			opened = append(opened, "the unchanged "+name)
		}
	}
	for _, o := range objects {
		if n, ok := o.(*v1.Node); ok && n.Status.SealKey == d.nodeKey.Public() {
			opened = append(opened, "what is sent to "+n.Metadata.Name)
		}
	}
	return opened
}

func dataKeys(objects []meta.Object, unlockKey string) (*encryption.Keyring, error) {
	at := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key().Kind == v1.AuthorityKind.Name })
	_, keys, err := pki.Unseal(objects[at].(*v1.Authority), unlockKey)
	return keys, err
}

// plainSecrets returns all that the keys decrypt, by object and field. For a Secret, each key counts as a field.
func plainSecrets(objects []meta.Object, keys *encryption.Keyring) map[string]string {
	plain := map[string]string{}
	for _, o := range objects {
		o = store.Decrypt(o, keys)
		for field, s := range meta.SecretsOf(o) {
			if len(s.Plain) > 0 {
				plain[o.Key().String()+" "+field] = string(s.Plain)
			}
		}
		if o.Key().Kind != v1.SecretKind.Name {
			continue
		}
		values, _ := v1.ValuesOf(o) // none if the keys do not fit
		for key, value := range values {
			plain[o.Key().String()+" "+key] = string(value)
		}
	}
	return plain
}
