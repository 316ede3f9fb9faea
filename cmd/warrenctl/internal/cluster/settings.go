package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/nodesettings"
)

const settingsScope = "A setting is for the nodes that are named before it, or else for all nodes. See warrenctl help settings."

func setCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "grant permissions, and change the settings of nodes", ArgsUsage: "[node/NAME...] SETTING=VALUE...",
		Description: settingsScope, Flags: settingsFlags(), Action: p.Action(setSettings),
	}
}

func unsetCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "unset", Usage: "undo cluster set", ArgsUsage: "[node/NAME...] SETTING[=VALUE]...",
		Description: "Select the nodes as you did for cluster set. Without a value, all values of the setting are removed.",
		Flags:       settingsFlags(), Action: p.Action(unsetSettings),
	}
}

func settingsFlags() []cli.Flag {
	return append(write.Flags(), ctl.LockOutFlag(),
		&cli.StringFlag{Name: "selector", Aliases: []string{"l"}, Usage: "for the nodes that have these `LABELS`, now or later"})
}

func setSettings(p *ctl.Program, c *cli.Context) error {
	all, err := parseAssignments(c, true)
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	for _, a := range all {
		if err := a.checkReferences(c.Context, s); err != nil {
			return err
		}
	}
	unknown := unknownKinds(resource.CatalogOf(p, c), all)
	if err := changeSettings(p, c, s, all, assignment.set, assignment.explainSet); err != nil {
		return err
	}
	for _, kind := range unknown {
		p.Note("warning: the kind %s is neither built in nor declared yet; see warrenctl get crds", kind)
	}
	return nil
}

func unsetSettings(p *ctl.Program, c *cli.Context) error {
	all, err := parseAssignments(c, false)
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	return changeSettings(p, c, s, all, assignment.unset, assignment.explainUnset)
}

// changeSettings makes one commit, and then warns of the nodes on which it does not have its effect.
func changeSettings(p *ctl.Program, c *cli.Context, s *client.Store, all []assignment,
	change func(assignment, *v1.ClusterSpec) error, explain func(assignment, []v1.NodeSetting, *v1.Node) string) error {
	w, err := write.New(p, c)
	if err != nil {
		return err
	}
	nodes, _, err := s.Only(v1.NodeKind.Name).List(c.Context)
	if err != nil {
		return err
	}
	var spec *v1.ClusterSpec
	err = w.Change(s, []meta.Key{resource.ClusterKey}, "configured", func(o meta.Object) error {
		spec = &o.(*v1.Cluster).Spec
		for _, a := range all {
			if err := change(a, spec); err != nil {
				return ctl.Usagef("%w", err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	warnings := map[string]bool{}
	for _, a := range slices.DeleteFunc(all, assignment.isForCluster) {
		selected := slices.DeleteFunc(resource.All[*v1.Node](nodes), func(n *v1.Node) bool {
			return !nodesettings.Selects(v1.NodeSettingsRule{Nodes: a.nodes}, n)
		})
		if len(selected) == 0 && len(a.nodes.Constraints) > 0 {
			warnings["no node matches "+strings.Join(a.nodes.Constraints, ", ")] = true
		}
		for _, n := range selected {
			if text := explain(a, nodesettings.Declared(spec.NodeSettings, n), n); text != "" {
				warnings["node/"+n.Metadata.Name+" "+text] = true
			}
		}
	}
	for _, text := range meta.SortedKeys(warnings) {
		p.Note("warning: %s", text)
	}
	return nil
}

func (a assignment) checkReferences(ctx context.Context, s *client.Store) error {
	if a.node != "" {
		key := meta.Key{Kind: v1.NodeKind.Name, Name: a.node}
		if _, err := s.Get(ctx, key); err != nil {
			return ctl.ObjectError(key, err)
		}
	}
	name := ""
	switch a.Name {
	case nodesettings.ProxyCredentials:
		name = a.Value
	case nodesettings.RegistryLogin:
		_, name, _ = strings.Cut(a.Value, "=")
	}
	// Validation refuses other text without printing it, since it may be the password itself.
	if meta.CheckName(name) != "" {
		return nil
	}
	key := meta.Key{Kind: v1.SecretKind.Name, Name: name}
	secret, err := s.Get(ctx, key)
	if err != nil {
		return ctl.ObjectError(key, err)
	}
	takesFile := a.Name == nodesettings.RegistryLogin
	if v1.HasKey(secret, "username") && v1.HasKey(secret, "password") || takesFile && v1.HasKey(secret, ".dockerconfigjson") {
		return nil
	}
	return ctl.Usagef("%s: secret/%s needs the keys username and password%s", a.Name, name, ctl.When(takesFile, ", or .dockerconfigjson"))
}

// permissions returns those in the value, or all if there is none.
func (a assignment) permissions() (some []v1.Permission, err error) {
	known := []v1.Permission{v1.AllowPrivileged, v1.AllowHostNetwork}
	if a.Value == "" {
		return known, nil
	}
	for name := range strings.SplitSeq(a.Value, ",") {
		if !slices.Contains(known, v1.Permission(name)) {
			return nil, fmt.Errorf("%s: %q is not a permission; use %s or %s", a.Name, name, known[0], known[1])
		}
		some = append(some, v1.Permission(name))
	}
	return some, nil
}

func (a assignment) set(spec *v1.ClusterSpec) error {
	switch a.Name {
	case apiRead, apiWrite:
		return a.grantAPI(spec)
	case dockerSocket:
		return a.grantDocker(spec)
	case closedRange:
		return a.closeRange(spec)
	case signOnIssuer, signOnClient, signOnSession, signOnCodes, signOnGroup:
		return a.setSignOn(spec)
	case nodesettings.Allow:
		granted, err := a.permissions()
		spec.Allow = appendMissing(spec.Allow, granted...)
		return err
	case nodesettings.ACMEDirectory:
		spec.ACMEDirectories = appendMissing(spec.ACMEDirectories, a.Value)
		return nil
	}
	return nodesettings.Set(&nodesettings.RuleFor(spec, a.nodes).Set, a.Name, a.Value)
}

func appendMissing[T comparable](list []T, more ...T) []T {
	for _, item := range more {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

func (a assignment) unset(spec *v1.ClusterSpec) error {
	switch a.Name {
	case apiRead, apiWrite:
		return a.revokeAPI(spec)
	case dockerSocket:
		return a.revokeDocker(spec)
	case closedRange:
		return a.openRange(spec)
	case signOnIssuer, signOnClient, signOnSession, signOnCodes, signOnGroup:
		return a.unsetSignOn(spec)
	case nodesettings.Allow:
		revoked, err := a.permissions()
		spec.Allow = slices.DeleteFunc(spec.Allow, func(p v1.Permission) bool { return slices.Contains(revoked, p) })
		return err
	case nodesettings.ACMEDirectory:
		spec.ACMEDirectories = slices.DeleteFunc(spec.ACMEDirectories, func(url string) bool { return a.Value == "" || url == a.Value })
		return nil
	}
	if _, err := nodesettings.Unset(&v1.NodeSettings{}, a.Name, a.Value); err != nil {
		return err
	}
	var kept []v1.NodeSettingsRule
	for _, rule := range spec.NodeSettings {
		isChanged := nodesettings.SameNodes(rule.Nodes, a.nodes) && a.removeFrom(&rule.Set)
		if !isChanged || len(nodesettings.Values(rule.Set, "")) > 0 {
			kept = append(kept, rule)
		}
	}
	spec.NodeSettings = kept
	return nil
}

// removeFrom reports whether the settings had the value. unset has checked its form.
func (a assignment) removeFrom(s *v1.NodeSettings) bool {
	had, _ := nodesettings.Unset(s, a.Name, a.Value)
	return had
}

func (a assignment) matches(v v1.NodeSetting) bool {
	s := nodesettings.From([]v1.NodeSetting{v})
	return a.removeFrom(&s)
}

func (a assignment) explainSet(declared []v1.NodeSetting, n *v1.Node) string {
	obstacle := nodesettings.Obstacle(n, a.NodeSetting)
	if obstacle == "" && !slices.ContainsFunc(declared, a.matches) {
		obstacle = "a later rule wins"
	}
	return ctl.When(obstacle != "", fmt.Sprintf("does not take this %s: %s", a.Name, obstacle))
}

func (a assignment) explainUnset(declared []v1.NodeSetting, n *v1.Node) string {
	own := slices.DeleteFunc(slices.Clone(n.Status.Settings.Values), func(v v1.NodeSetting) bool { return v.Source != nodesettings.Machine })
	for _, v := range slices.Concat(own, declared) {
		if a.matches(v) {
			return fmt.Sprintf("still gets %s from the %s", a.Name, v.Source)
		}
	}
	return ""
}
