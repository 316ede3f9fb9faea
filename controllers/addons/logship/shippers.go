package logship

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// writeShippers makes the shippers of a target what they should be. It returns why the credentials cannot be used.
// A shipper then keeps its URL and credentials, but follows the other settings: an exclusion must not wait.
func (c Targets) writeShippers(tx *control.Tx, target *v1.LogTarget) (unusable error) {
	in := health.InputOf(tx)
	existing := health.LogShippersOf(in, target)
	since := selectedSince(target, existing, tx.Now())
	wanted := map[string]bool{}
	for _, node := range health.NodesWithLogs(in) {
		name := shipperName(target, node)
		wanted[name] = true
		if hasReported := node.Status.Version != ""; !hasReported || tx.Room() == 0 {
			continue
		}
		s, exists := control.Get[v1.LogShipper](tx, name)
		if !exists {
			s = meta.New[v1.LogShipper](name)
		}
		spec := s.Spec
		spec.Target, spec.TargetUID = target.Metadata.Name, target.Metadata.UID
		spec.Node = node.Metadata.Name
		spec.Settings = target.Spec
		spec.Since = since
		err := c.seal(tx, &spec, node)
		if err != nil {
			unusable = fmt.Errorf("secret %s %w", target.Spec.Credentials, err)
			spec.Settings.URL, spec.Settings.Credentials = s.Spec.Settings.URL, s.Spec.Settings.Credentials
		}
		switch {
		case exists && !reflect.DeepEqual(s.Spec, spec):
			control.Modify(tx, s, func(s *v1.LogShipper) { s.Spec = spec })
		case !exists && err == nil:
			s.Spec, s.Metadata.Owner = spec, meta.OwnerOf(target)
			tx.Create(s)
		}
	}
	for _, s := range existing {
		if !wanted[s.Metadata.Name] && tx.Room() > 0 {
			tx.Delete(s)
		}
	}
	return unusable
}

// selectedSince returns when the target got its present selection.
func selectedSince(target *v1.LogTarget, shippers []*v1.LogShipper, now time.Time) time.Time {
	if len(shippers) == 0 {
		return target.Metadata.Created
	}
	for _, s := range shippers {
		has := &s.Spec.Settings
		sameWorkloads := slices.Equal(has.Include, target.Spec.Include) && slices.Equal(has.Exclude, target.Spec.Exclude)
		if sameWorkloads && has.Audit == target.Spec.Audit {
			return s.Spec.Since
		}
	}
	return now
}

func digest(values ...any) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendln(nil, values...)))
}

// shipperName is also the name under which the node saves its position, so no setting is part of it.
func shipperName(target *v1.LogTarget, node *v1.Node) string {
	t, n := &target.Metadata, &node.Metadata
	suffix := "-" + digest(t.Name, t.UID, n.Name, n.UID)[:8]
	name := t.Name + "-" + n.Name
	return strings.TrimRight(name[:min(len(name), meta.MaxName-len(suffix))], ".-") + suffix
}

// credentialKeys are all that a node gets of the Secret.
var credentialKeys = []string{"ca", "tls.crt", "tls.key", "token", "username", "password", "headers"}

// seal brings the credentials in a spec up to date. It reads them only if it has to, which a locked leader cannot.
func (c Targets) seal(tx *control.Tx, spec *v1.LogShipperSpec, node *v1.Node) error {
	name := spec.Settings.Credentials
	if name == "" {
		spec.Sealed, spec.SealedFrom = "", ""
		return nil
	}
	secret, exists := control.Get[v1.Secret](tx, name)
	if !exists {
		return errors.New("does not exist")
	}
	from := digest(name, v1.ContentVersion(secret), node.Status.SealKey, spec.Settings.URL)
	about := spec.Source().AssociatedData(spec.Node)
	if from == spec.SealedFrom && (c.Intact == nil || c.Intact(spec.Sealed, about)) {
		return nil
	}
	values, err := v1.ValuesOf(secret)
	if err != nil {
		return fmt.Errorf("cannot be used: %w", err)
	}
	needed := v1.Values{}
	for _, key := range credentialKeys {
		if value, ok := values[key]; ok {
			needed[key] = value
		}
	}
	if len(needed) == 0 {
		return fmt.Errorf("has none of the keys %s", strings.Join(credentialKeys, ", "))
	}
	sealed, err := c.Seal(node.Status.SealKey, needed.Encode(), about)
	if err != nil {
		return fmt.Errorf("cannot be encrypted for node %s: %w", spec.Node, err)
	}
	spec.Sealed, spec.SealedFrom = sealed, from
	return nil
}
