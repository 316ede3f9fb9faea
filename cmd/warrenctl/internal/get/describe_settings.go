package get

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/policy/nodesettings"
)

// printSettings prints the values that a node has with their sources, and those of the cluster that it does not have.
func printSettings(p *ctl.Program, n *v1.Node, related []meta.Object) {
	var declared []v1.NodeSetting
	if cluster := resource.Find[*v1.Cluster](related, v1.ClusterName); cluster != nil {
		declared = nodesettings.Shown(nodesettings.Declared(cluster.Spec.NodeSettings, n))
	}
	hasReported := n.Status.Version != ""
	status, t := n.Status.Settings, printer.Table{{"SETTING", "VALUE", "FROM"}}
	for _, byDefault := range nodesettings.Defaults() {
		name := byDefault.Name
		inForce := settingsNamed(name, status.Values)
		if len(inForce) == 0 && hasReported {
			inForce = append(inForce, byDefault)
		}
		for _, v := range inForce {
			t = append(t, []string{string(name), v.Value, v.Source + ctl.When(nodesettings.IsLocked(status.Locked, name), " (locked)")})
		}
		for _, v := range settingsNamed(name, declared) {
			if !hasSetting(inForce, v) {
				t = append(t, []string{string(name), v.Value, v.Source + " (" + whyNotInForce(n, v) + ")"})
			}
		}
	}
	printer.Section(p, t)
}

func whyNotInForce(n *v1.Node, v v1.NodeSetting) string {
	if obstacle := nodesettings.Obstacle(n, v); obstacle != "" {
		return "ignored: " + obstacle
	}
	if hasSetting(n.Status.Settings.Undone, v) {
		return "undone"
	}
	return "not in force yet"
}

func settingsNamed(name v1.SettingName, all []v1.NodeSetting) []v1.NodeSetting {
	return slices.DeleteFunc(slices.Clone(all), func(v v1.NodeSetting) bool { return v.Name != name })
}

func hasSetting(all []v1.NodeSetting, v v1.NodeSetting) bool {
	return slices.ContainsFunc(all, func(other v1.NodeSetting) bool { return other.Name == v.Name && other.Value == v.Value })
}

// printSettingsRules prints the rules of a cluster in their order.
func printSettingsRules(p *ctl.Program, c *v1.Cluster) {
	t := printer.Table{{"NODES", "SETTING", "VALUE"}}
	for _, rule := range c.Spec.NodeSettings {
		nodes := cmp.Or(strings.Join(rule.Nodes.Constraints, ", "), "all")
		for _, v := range nodesettings.Shown(nodesettings.Values(rule.Set, "")) {
			t = append(t, []string{nodes, string(v.Name), v.Value})
		}
	}
	printer.Section(p, t)
}
