// Package cluster has the verbs that administer a cluster: cluster, node and backup.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/upgrades"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// Command returns the verb cluster.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "cluster", Usage: "show the managers, change settings, upgrade Warren, and manage keys",
		ArgsUsage: "status|ca|set|unset|upgrade|takeover|rotate-ca|rotate-key|update|unlock|unlock-key",
		Subcommands: append([]*cli.Command{
			{Name: "status", Usage: "list the managers, their roles and whether the connected manager can reach them", Action: p.Action(clusterStatus),
				Flags: []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json (default: a table)"}}},
			caCommand(p), setCommand(p), unsetCommand(p),
			upgrades.Command(p),
			takeoverCommand(p),
			{Name: "rotate-ca", Usage: "replace the cluster's certificate authority, or show the progress of a rotation", Action: p.Connected(rotateCA),
				Description: "The cluster continues if you interrupt this command, which only shows the progress. The rotation waits for offline nodes.",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "finish", Usage: "do not wait for nodes that are Down or for users who have not connected; they must join or log in again"}}},
			{Name: "rotate-key", Usage: "re-encrypt all secrets in the store with a new key", Action: p.Connected(rotateKey),
				Description: "The cluster continues if you interrupt this command, which only shows the progress."},
		}, lockCommands(p)...),
	}
}

func clusterStatus(p *ctl.Program, c *cli.Context) error {
	if o := c.String("output"); o != "" && o != "json" {
		return ctl.Usagef("-o %q: use json, or omit it", o)
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	all, err := s.Membership.Managers(c.Context, false)
	if err != nil {
		return err
	}
	if c.String("output") == "json" {
		return printer.Document(p, "json", all)
	}
	modes := managerModes(c.Context, s)
	t := printer.Table{{"MANAGER", "ROLE", "REACHABLE", "ADDRESS"}}
	for _, m := range all {
		t = append(t, []string{m.Name, managerRole(m, modes[m.Name]), ctl.YesNo(m.Reachable), m.Address})
	}
	t.Print(p.Out)
	for _, m := range all { // present and expected problems
		if m.Detail != "" {
			p.Note("%s: %s", m.Name, m.Detail)
		}
	}
	if o, err := s.Get(c.Context, resource.ClusterKey); err == nil {
		if line := rotationStatus(o.(*v1.Cluster)); line != "" {
			p.Note("authority: %s", ctl.Sanitize(line))
		}
	}
	return nil
}

// managerModes returns the modes by node, or none while the store is not open.
func managerModes(ctx context.Context, s *client.Store) map[string]v1.MemberMode {
	modes := map[string]v1.MemberMode{}
	nodes, _, _ := s.Only(v1.NodeKind.Name).List(ctx)
	for _, o := range nodes {
		modes[o.Meta().Name] = o.(*v1.Node).Spec.ManagerMode
	}
	return modes
}

func managerRole(m rpc.MemberStatus, mode v1.MemberMode) string {
	switch {
	case mode == v1.ManagerWitness && m.Voter:
		return "witness" + ctl.When(m.Leader, ",leader")
	case mode == v1.ManagerStandby && !m.Voter:
		return "standby"
	case m.Leader:
		return "leader"
	case m.Voter:
		return "follower"
	}
	return "joining"
}

// setNodeRoles promotes or demotes nodes, all or none.
func setNodeRoles(p *ctl.Program, c *cli.Context) error {
	role, mode := v1.ParseRole(c.String("role"))
	if c.Command.Name == "demote" {
		role = v1.RoleWorker
	} else if role != v1.RoleManager {
		return ctl.Usagef("--role %q: use manager, witness or standby", role)
	}
	name := v1.RoleName(role, mode)
	s, keys, err := nodesNamed(p, c)
	if err != nil {
		return err
	}
	changed := map[string]bool{}
	err = resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		n := o.(*v1.Node)
		switch {
		case v1.RoleName(n.Status.Role, n.Spec.ManagerMode) == name && (n.Spec.Role == role || n.Spec.Role == ""):
			return "is a " + name + " already", nil
		case role == v1.RoleManager && n.Status.Address == "":
			return "", ctl.WithHint(fmt.Errorf("node %q: %w: it has no address for the other managers", n.Metadata.Name, store.ErrForbidden),
				"warren run --listen HOST:PORT on that node, once")
		case role == v1.RoleManager && mode != n.Spec.ManagerMode:
			n.Spec.ManagerMode = cmp.Or(mode, v1.ManagerFull)
		}
		changed[n.Metadata.Name] = true
		n.Spec.Role = role
		return "becomes a " + name + "; see warrenctl cluster status", nil
	})
	if err != nil {
		return err
	}
	all, err := s.Membership.Managers(c.Context, false)
	modes := managerModes(c.Context, s)
	n := len(slices.DeleteFunc(all, func(m rpc.MemberStatus) bool {
		return changed[m.Name] || modes[m.Name] == v1.ManagerStandby
	}))
	if role == v1.RoleManager && mode != v1.ManagerStandby {
		n += len(changed)
	}
	if err == nil && len(changed) > 0 && n > 0 && n%2 == 0 { // it tolerates no more failures than one less
		p.Note("warning: %d managers tolerate no more failures than %d, and any of them can fail: use %d or %d", n, n-1, n-1, n+1)
	}
	return nil
}
