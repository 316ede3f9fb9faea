// Package nodesettings works out the settings of a node from the rules of the cluster and the machine's own.
package nodesettings

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Machine is the source of what a node has from its flags, its file or its environment.
const Machine = "machine"

// Selects reports whether a rule is for a node.
func Selects(rule v1.NodeSettingsRule, n *v1.Node) bool {
	full := *n
	full.Spec.ManagerMode = "" // constraints exclude a witness, which runs no tasks but may need a proxy
	return rule.Nodes.Parse().FirstUnmet(&full) == ""
}

// Declared returns what the cluster wants of a node. Later rules win.
func Declared(rules []v1.NodeSettingsRule, n *v1.Node) (all []v1.NodeSetting) {
	for _, rule := range rules {
		if !Selects(rule, n) {
			continue
		}
		source := "cluster"
		if len(rule.Nodes.Constraints) > 0 {
			source += ": " + strings.Join(rule.Nodes.Constraints, ", ")
		}
		all = overlay(all, Values(rule.Set, source))
	}
	return all
}

// Resolve returns the settings of a machine, without defaults, and the same values for its status.
func Resolve(local v1.NodeSettings, locked []v1.SettingName, declared []v1.NodeSetting) (v1.NodeSettings, []v1.NodeSetting) {
	taken := slices.DeleteFunc(slices.Clone(declared), func(v v1.NodeSetting) bool { return IsLocked(locked, v.Name) })
	all := overlay(taken, Values(local, Machine))
	return From(all), Shown(all)
}

// IsLocked reports whether a machine refuses the cluster's values for a setting.
func IsLocked(locked []v1.SettingName, name v1.SettingName) bool {
	return slices.Contains(locked, All) || slices.Contains(locked, name)
}

func overlay(below, above []v1.NodeSetting) []v1.NodeSetting {
	isReplaced := func(v v1.NodeSetting) bool {
		return slices.ContainsFunc(above, func(other v1.NodeSetting) bool { return Compete(v, other) })
	}
	return append(slices.DeleteFunc(below, isReplaced), above...)
}

// Compete reports whether one of two values replaces the other if they come from different sources.
func Compete(a, b v1.NodeSetting) bool { return a.Name == b.Name && subjectOf(a) == subjectOf(b) }

// subjectOf returns what an entry of a list is about, such as a class of devices, or "" for a single value.
func subjectOf(v v1.NodeSetting) string {
	switch v.Name {
	case HostPath, RegistryCA:
		return v.Value
	case Device, RegistryMirror, RegistryLogin:
		subject, _, _ := strings.Cut(v.Value, "=")
		return subject
	}
	return ""
}

// Shown returns values as every user may see them: without logins, and with certificates abbreviated.
func Shown(values []v1.NodeSetting) []v1.NodeSetting {
	values = slices.Clone(values)
	for i, v := range values {
		switch v.Name {
		case HTTPProxy, HTTPSProxy:
			values[i].Value = withoutLogin(v.Value)
		case RegistryCA:
			values[i].Value = abbreviate(v.Value)
		}
	}
	return values
}

// withoutLogin parses no URL, since that in a machine's environment may be invalid or lack its scheme.
func withoutLogin(proxy string) string {
	at := strings.LastIndex(proxy, "@")
	if at < 0 {
		return proxy
	}
	if scheme, rest, _ := strings.Cut(proxy[:at], ":"); strings.HasPrefix(rest, "//") {
		return scheme + "://***" + proxy[at:]
	}
	return "***" + proxy[at:]
}

func abbreviate(certificates string) string {
	block, _ := pem.Decode([]byte(certificates))
	if block == nil {
		return strings.TrimSpace(certificates)
	}
	sum := sha256.Sum256([]byte(certificates))
	name := "certificates"
	if first, err := x509.ParseCertificate(block.Bytes); err == nil {
		name = first.Subject.String()
	}
	return fmt.Sprintf("%s #%x", name, sum[:4])
}
