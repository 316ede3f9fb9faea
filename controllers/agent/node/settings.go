package node

import (
	"cmp"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/nodesettings"
)

// secretDelivered triggers a run for the Secrets of this node, one of which may be for its proxy or a registry.
func (c Controller) secretDelivered(old, new *v1.Delivery) []string {
	d := cmp.Or(new, old).Spec
	if d.Node != c.Node || d.Source.Kind != v1.SecretKind.Name {
		return nil
	}
	return control.One(old, new)
}

// applySettings hands the machine what the cluster wants of it, and returns what is in force afterwards.
func (c Controller) applySettings(tx *control.Tx, cluster *v1.Cluster, n *v1.Node) (_ v1.NodeSettingsStatus, hostPaths []string) {
	if c.Downloads != nil {
		c.Downloads.SetClosedRanges(fence.Of(&cluster.Spec, &v1.Task{}).Closed)
	}
	if c.ApplySettings == nil {
		return v1.NodeSettingsStatus{}, c.HostPaths
	}
	declared := nodesettings.Declared(cluster.Spec.NodeSettings, n)
	settings := nodesettings.From(declared)
	if c.SetRegistryLogins != nil {
		var logins []host.Source
		for _, text := range settings.RegistryLogins {
			_, secret, _ := strings.Cut(text, "=")
			if login := c.delivered(tx, secret); login.Sealed != "" {
				logins = append(logins, login)
			}
		}
		c.SetRegistryLogins(logins)
	}
	return c.ApplySettings(declared, c.delivered(tx, settings.ProxyCredentials))
}

// delivered returns the latest version of a Secret that this node has, or the zero value.
func (c Controller) delivered(tx *control.Tx, secret string) host.Source {
	d := v1.DeliveryFor(v1.Source{Kind: v1.SecretKind.Name, Name: secret}, control.Where[v1.Delivery](tx, v1.ByNode, c.Node))
	if d == nil {
		return host.Source{}
	}
	return host.Source{Source: d.Spec.Source, Sealed: d.Spec.Sealed}
}

// describeSettings follows describeFitness. As a problem, a change that is not in force reaches why and notifications.
func describeSettings(s *v1.NodeStatus, settings v1.NodeSettingsStatus) {
	s.Settings = settings
	if settings.Message != "" {
		s.Problems = append([]string{settings.Message}, s.Problems...)
	}
}
