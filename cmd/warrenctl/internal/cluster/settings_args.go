package cluster

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/policy/nodesettings"
)

// assignment is an argument of cluster set or unset, for one rule.
type assignment struct {
	v1.NodeSetting
	nodes v1.NodeSelector
	node  string // if nodes selects it by name
}

var clusterSettings = []v1.SettingName{
	nodesettings.Allow, nodesettings.ACMEDirectory, apiRead, apiWrite, closedRange, dockerSocket,
	signOnIssuer, signOnClient, signOnSession, signOnCodes, signOnGroup,
}

func (a assignment) isForCluster() bool { return slices.Contains(clusterSettings, a.Name) }

// checkName adds the settings of the cluster to the error that lists those of nodes.
func (a assignment) checkName() error {
	if _, err := nodesettings.Unset(&v1.NodeSettings{}, a.Name, ""); err != nil && !a.isForCluster() {
		return ctl.Usagef("%w, %s", err, ctl.CommaList(clusterSettings, func(name v1.SettingName) string { return string(name) }))
	}
	return nil
}

// parseAssignments reads the arguments. A setting is for the nodes that are named before it, or else for those of -l, or all.
func parseAssignments(c *cli.Context, needsValues bool) (all []assignment, err error) {
	selector, err := parseNodeSelector(c)
	if err != nil {
		return nil, err
	}
	targets, afterNode := []assignment{{nodes: selector}}, false
	for _, arg := range c.Args().Slice() {
		if name, isNode := strings.CutPrefix(arg, "node/"); isNode {
			if c.IsSet("selector") {
				return nil, ctl.Usagef("name nodes or use -l, but not both")
			}
			if !afterNode {
				targets, afterNode = nil, true
			}
			targets = append(targets, assignment{node: name, nodes: v1.NodeSelector{Constraints: []string{"node.name == " + name}}})
			continue
		}
		afterNode = false
		setting, err := parseSetting(arg, needsValues)
		if err != nil {
			return nil, err
		}
		for _, a := range targets {
			a.NodeSetting = setting
			if a.isForCluster() && len(a.nodes.Constraints) > 0 {
				return nil, ctl.Usagef("%s holds for the whole cluster; write it before any node, and without -l", a.Name)
			}
			all = append(all, a)
		}
	}
	if len(all) == 0 || afterNode {
		return nil, ctl.WithHint(ctl.Usagef("%s: missing setting; nodes come before their settings", c.Command.Name),
			"warrenctl cluster %s node/n1 allow-host-path=/srv", c.Command.Name)
	}
	return all, nil
}

func parseSetting(arg string, needsValue bool) (v1.NodeSetting, error) {
	name, value, hasValue := strings.Cut(arg, "=")
	setting := v1.NodeSetting{Name: v1.SettingName(name), Value: value}
	// An empty variable in a script must not remove all values.
	if value == "" && (needsValue || hasValue) {
		return setting, ctl.WithHint(ctl.Usagef("%q has no value; write SETTING=VALUE, or node/NAME for a node", name),
			"warrenctl help settings")
	}
	if err := (assignment{NodeSetting: setting}).checkName(); err != nil {
		return setting, err
	}
	if setting.Name == nodesettings.RegistryCA && hasValue {
		certificates, err := os.ReadFile(value)
		if err != nil {
			return setting, ctl.Usagef("%s: %w", name, err)
		}
		setting.Value = strings.TrimSpace(string(certificates)) + "\n"
	}
	return setting, nil
}

func parseNodeSelector(c *cli.Context) (nodes v1.NodeSelector, err error) {
	selector, err := meta.ParseSelector(c.String("selector"))
	if err != nil {
		return nodes, ctl.Usagef("%w", err)
	}
	if c.IsSet("selector") && len(selector) == 0 {
		return nodes, ctl.Usagef("-l is empty; leave it out to select all nodes")
	}
	for _, r := range selector {
		nodes.Constraints = append(nodes.Constraints, "node.labels."+r.Key+" "+comparisonOf(r))
	}
	return nodes, nil
}

func comparisonOf(r meta.Requirement) string {
	switch {
	case len(r.Values) == 0:
		return ctl.When(r.Not, "!") + "exists"
	case len(r.Values) > 1:
		return fmt.Sprintf("%sin (%s)", ctl.When(r.Not, "not"), strings.Join(r.Values, ", "))
	case r.Not:
		return "!= " + r.Values[0]
	}
	return "== " + r.Values[0]
}
