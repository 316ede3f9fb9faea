package nodesettings

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Command changes permissions and settings.
const Command = "warrenctl cluster set"

// The names under which Command takes what holds for the whole cluster.
const (
	Allow         v1.SettingName = "allow"
	ACMEDirectory v1.SettingName = "acme-directory"
)

var shellWord = meta.Pattern(`^[-\w/.=:,+@]+$`)

// Argument returns a setting as an argument of Command, quoted for a shell.
func Argument(name v1.SettingName, value string) string {
	text := string(name) + "=" + value
	if shellWord().MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// CommandFor returns the command that gives a setting to all nodes.
func CommandFor(name v1.SettingName, value string) string {
	return Command + " " + Argument(name, value)
}

// HostPathHint says how to allow a host path on a node. It names both ways, since the machine may have locked the setting.
func HostPathHint(node, path string) string {
	return "add --allow-host-path " + path + " to warren run there, or run " + Command + " node/" + node + " " + Argument(HostPath, path)
}

// Obstacle says why a node does not take a value from the cluster, or returns "".
func Obstacle(n *v1.Node, v v1.NodeSetting) string {
	replaces := func(own v1.NodeSetting) bool { return own.Source == Machine && Compete(own, v) }
	switch status := n.Status.Settings; {
	case IsLocked(status.Locked, v.Name):
		return "the machine has locked it"
	case slices.ContainsFunc(status.Values, replaces):
		return "the machine sets it itself"
	}
	return ""
}
