package backups

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store/durable"
)

// successor is what a recovery with Succeed takes over besides the data.
type successor struct {
	settings membership.Inherited
	listen   string
	// after is the latest epoch on the target. The successor's is higher whatever its clock says.
	after int64
	// restored is that of the notice.
	restored int64
}

// planSuccession finds what the successor takes over besides the data, and warns of what cannot be carried over.
func (r SiteRecovery) planSuccession(objects []meta.Object, self string) error {
	var others []string
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Authority:
			if err := r.unlock(o); err != nil {
				return err
			}
		case *v1.Node:
			if o.Metadata.Name == self {
				r.successor.settings, r.successor.listen = r.settingsOf(o), listenLike(o.Status.Address)
			} else {
				others = append(others, o.Metadata.Name)
			}
		case *v1.Set:
			if o.Metadata.Name == kioskSet {
				r.Warn("the kiosk directory is in no backup; its services keep running, but if this machine has " +
					"such a directory, it is applied in its place")
			}
		}
	}
	if len(others) > 0 {
		r.Warn("the site has more nodes: " + strings.Join(others, ", ") + "; remove those that are lost with warrenctl " +
			"node rm")
	}
	return nil
}

// kioskSet is the Set of --manifests.
const kioskSet = "manifests"

// unlock fails before anything is fetched if the authority could not sign. The machine would never reach the relay.
func (r SiteRecovery) unlock(a *v1.Authority) error {
	if !a.Spec.Autolock {
		return nil
	}
	if r.UnlockKey == "" {
		return errors.New("the managers of this site start locked, so its successor needs the unlock key")
	}
	key, err := encryption.ParseUnlockKey(r.UnlockKey)
	if err == nil {
		_, _, err = pki.Unseal(a, key)
	}
	if err != nil {
		return fmt.Errorf("%w; use the unlock key that was valid when the backup was made", err)
	}
	return pki.SetUnlockKey(r.KeysDir(), key)
}

// settingsOf returns the settings that a machine had of its own. Those of the cluster are in the store.
func (r SiteRecovery) settingsOf(n *v1.Node) membership.Inherited {
	own := membership.Inherited{Locked: n.Status.Settings.Locked}
	for _, v := range n.Status.Settings.Values {
		isProxy := v.Name == nodesettings.HTTPProxy || v.Name == nodesettings.HTTPSProxy
		switch {
		case v.Source != nodesettings.Machine:
		case v.Name == nodesettings.RegistryCA, isProxy && strings.Contains(v.Value, "***@"):
			r.Warn(fmt.Sprintf("the setting %s=%s is not carried over, since the backup lacks its certificate or login; "+
				"unless this machine has it, too: %s", v.Name, v.Value, nodesettings.Command))
		default:
			own.Values = append(own.Values, v)
		}
	}
	return own
}

// listenLike returns a value of --listen with which other nodes reach this machine as they did one at an address.
func listenLike(address string) string {
	at, err := netip.ParseAddrPort(address)
	if err == nil && at.Addr().IsLoopback() {
		return address
	}
	return address[max(strings.LastIndexByte(address, ':'), 0):]
}

// expectHostData keeps the tasks of a node from starting on empty host paths. That includes those of global and Swarm
// services: they would start empty on a further node, but this one counts as the node that they have written.
func expectHostData(all []meta.Object, node string) []meta.Object {
	all = slices.Clone(all)
	for i, o := range all {
		t, ok := o.(*v1.Task)
		if ok && t.Spec.Node == node && t.Spec.Job == "" {
			t = meta.CloneOf(t)
			t.Spec.HostData, all[i] = t.Spec.DataPaths(), t
		}
	}
	return all
}

// succeed completes the data directory of a successor, which has its keys but no store yet.
func (r SiteRecovery) succeed(id membership.Identity) (err error) {
	s := r.successor
	if s == nil {
		return nil
	}
	n := pki.SuccessionNotice{Cluster: id.Cluster, Node: id.Name, Epoch: id.Epoch, Restored: s.restored}
	if n.Signature, err = pki.SignDigest(r.KeysDir(), n.Digest()); err != nil {
		return fmt.Errorf("sign the notice for the machine that is replaced: %w", err)
	}
	if pki.Autolock(r.KeysDir()) { // a manager that starts locked reaches the relay with its last certificate
		if _, err := pki.OpenServerTLS(r.KeysDir(), id.Name); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(s.settings, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.Write(filepath.Join(r.DataDir, membership.InheritedFile), append(text, '\n')); err != nil {
		return err
	}
	id.Succession, id.Listen = &n, s.listen
	id.Origin = membership.Origin{Standing: pki.StoreTakesOver, Epoch: id.Epoch}
	return id.Save(r.DataDir)
}
