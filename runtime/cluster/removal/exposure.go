package removal

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// This file decides which secrets a machine has known, and which of them are still open after it has left.

// The values of v1.KnownSecret.Key for objects other than Secrets.
const (
	privateKey = "private-key"
	unlockKey  = "unlock-key"
	dataKey    = "data-key"
	siteToken  = "token"
)

// viaBackup begins the v1.KnownSecret.Version of a value that is newer than the machine's departure.
const viaBackup = "backup:"

// secretHolders are the kinds with secrets of their own, in the order in which to change them: whoever has one can
// learn those after it.
var secretHolders = []string{"Authority", "Relay", "Secret", "Issuer", "Certificate"}

// knownSecretKinds returns the kinds that SecretsKnownTo reads.
func knownSecretKinds() []string {
	return slices.Concat(secretHolders, []string{"Delivery", "BackupTarget", "LogTarget"})
}

// SecretsKnownTo returns the secrets that a node has or can get. The objects may be encrypted or redacted.
func SecretsKnownTo(n *v1.Node, objects []meta.Object) (known []v1.KnownSecret) {
	// A locked manager counts, too: it can ask the others for the unlock key.
	isManager := n.Status.Role == v1.RoleManager || n.Spec.Role == v1.RoleManager
	sent := sentTo(n.Metadata.Name, objects)
	for _, o := range objects {
		if isManager || slices.Contains(sent, o.Key()) {
			known = append(known, secretsIn(o)...)
		}
	}
	return known
}

// sentTo returns the objects whose secrets a worker is given. All targets count, since the work for them moves away
// from a node that is down without leaving a trace.
func sentTo(node string, objects []meta.Object) (sent []meta.Key) {
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Delivery:
			if o.Spec.Node == node {
				sent = append(sent, o.Spec.Source.Key())
			}
		case *v1.BackupTarget:
			sent = append(sent, o.Spec.References()...)
		case *v1.LogTarget:
			sent = append(sent, o.Spec.References()...)
		}
	}
	return sent
}

func secretsIn(o meta.Object) (all []v1.KnownSecret) {
	add := func(key, version string) {
		if version != "" {
			all = append(all, v1.KnownSecret{Object: meta.OwnerOf(o), Key: key, Version: version})
		}
	}
	switch o := o.(type) {
	case *v1.Authority:
		for _, fingerprint := range v1.Fingerprints(o.Spec.TrustBundle()) { // two during a rotation
			add(privateKey, fingerprint)
		}
		add(unlockKey, strconv.Itoa(o.Status.UnlockKeyNumber))
		add(dataKey, strconv.Itoa(o.Spec.DataKeyNumber))
	case *v1.Relay:
		add(siteToken, o.Spec.TokenID)
	case *v1.Secret:
		for _, k := range o.Spec.Keys {
			add(k.Name, k.Digest)
		}
	case *v1.Issuer:
		add(privateKey, cmp.Or(o.Spec.Thumbprint, o.Spec.Fingerprint()))
	case *v1.Certificate:
		add(privateKey, o.Status.Issued.Serial) // each renewal has a new key
	}
	return all
}

// SecretState says what has become of a secret that a machine knew.
type SecretState string

// The values of SecretState.
const (
	SecretUnchanged SecretState = "Unchanged"
	secretChanged   SecretState = "Changed"
	SecretDeleted   SecretState = "Deleted"   // from the cluster; it may still be valid elsewhere
	SecretRecreated SecretState = "Recreated" // the digests of two Secrets cannot be compared
	SecretExposed   SecretState = "Exposed"   // new, but backed up with a passphrase that the machine knew
)

// Exposure is a secret that a machine knew, as it is now.
type Exposure struct {
	v1.KnownSecret
	State SecretState `json:"state"`
	// Remedy says how to change a secret that the machine can still know.
	Remedy string `json:"remedy,omitempty"`
}

// Exposures compares known secrets with the present objects. The result is in the order in which to change them.
func Exposures(known []v1.KnownSecret, objects []meta.Object) []Exposure {
	byKey := map[meta.Key]meta.Object{}
	for _, o := range objects {
		byKey[o.Key()] = o
	}
	all := make([]Exposure, len(known))
	for i, k := range known {
		o := byKey[meta.Key{Kind: k.Object.Kind, Name: k.Object.Name}]
		var isNewer bool
		k.Version, isNewer = strings.CutPrefix(k.Version, viaBackup)
		all[i] = Exposure{KnownSecret: k, State: secretState(k, secretsIn(o))}
		if all[i].State == SecretUnchanged {
			all[i].Remedy = secretRemedy(o, k.Key)
			if isNewer {
				all[i].State = SecretExposed
			}
		}
	}
	rank := func(e Exposure) int { return slices.Index(secretHolders, e.Object.Kind) }
	slices.SortStableFunc(all, func(a, b Exposure) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Object.Name, b.Object.Name))
	})
	return all
}

// IsOpen reports whether the machine can know the present value.
func (e Exposure) IsOpen() bool { return e.State == SecretUnchanged || e.State == SecretExposed }

// OpensState reports whether a machine can open the backups of the state that a target gets now.
func OpensState(all []Exposure, target *v1.BackupTarget) bool {
	// A worker gets only the keys of its volumes' series.
	wasManager := slices.ContainsFunc(all, func(e Exposure) bool { return e.Object.Kind == v1.AuthorityKind.Name })
	at := target.Spec.Passphrase
	return wasManager && slices.ContainsFunc(all, func(e Exposure) bool {
		isPassphrase := e.Object.Kind == v1.SecretKind.Name && e.Object.Name == at.Secret && e.Key == at.Key
		return isPassphrase && (e.IsOpen() || e.State == SecretDeleted) // without it, backups go on with the last key
	})
}

// knownAfterBackup returns what a machine can know once the objects are backed up to a target.
func knownAfterBackup(known []v1.KnownSecret, objects []meta.Object, target *v1.BackupTarget) []v1.KnownSecret {
	if !OpensState(Exposures(known, objects), target) {
		return known
	}
	known = slices.Clone(known)
	for _, o := range objects {
		present := secretsIn(o)
		for _, p := range present {
			isSameKey := func(k v1.KnownSecret) bool {
				return k.Object.Kind == p.Object.Kind && k.Object.Name == p.Object.Name && k.Key == p.Key
			}
			isSameValue := func(k v1.KnownSecret) bool {
				return isSameKey(k) && strings.TrimPrefix(k.Version, viaBackup) == p.Version
			}
			if slices.ContainsFunc(known, isSameValue) {
				continue
			}
			known = slices.DeleteFunc(known, func(k v1.KnownSecret) bool { // or each renewal would add an entry
				k.Version = strings.TrimPrefix(k.Version, viaBackup)
				return isSameKey(k) && secretState(k, present) != SecretUnchanged
			})
			p.Version = viaBackup + p.Version
			known = append(known, p)
		}
	}
	return known
}

func secretState(known v1.KnownSecret, present []v1.KnownSecret) SecretState {
	state := SecretDeleted
	for _, p := range present {
		switch {
		case p.Key != known.Key:
		case p.Version == known.Version:
			return SecretUnchanged
		case p.Object.Kind == v1.SecretKind.Name && p.Object.UID != known.Object.UID:
			state = SecretRecreated
		default:
			state = secretChanged
		}
	}
	return state
}

func secretRemedy(o meta.Object, key string) string {
	name := o.Meta().Name
	switch o := o.(type) {
	case *v1.Authority:
		if key == privateKey {
			return "warrenctl cluster rotate-ca"
		}
		return "warrenctl cluster unlock-key --rotate" // the old unlock key would open a new data key
	case *v1.Relay:
		return "warrenctl site add " + o.Spec.Site + " --replace | warrenctl --context " + o.Spec.Site + " site connect -"
	case *v1.Issuer:
		return "warrenctl delete issuer/" + name
	case *v1.Certificate:
		return "warrenctl certificate renew " + name
	}
	overwrite := "warrenctl create secret " + name + " --overwrite --from-file DIR"
	switch set := o.Meta().Labels[v1.SetLabel]; {
	case set == v1.KioskSet, strings.HasPrefix(set, v1.GitSetPrefix), strings.HasPrefix(set, v1.BundleSetPrefix):
		return "the manifests of set/" + set + ", or warrenctl gitops suspend --object secret/" + name + " && " + overwrite
	case set != "":
		return "the manifests of set/" + set // which would undo any other change
	}
	return overwrite
}
