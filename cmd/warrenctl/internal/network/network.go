// Package network has the verb network, which shows who reaches what, and what other verbs show of a FloatingAddress.
package network

import (
	"strings"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/fence/reach"
)

// Command returns the verb network.
func Command(p *ctl.Program) *cli.Command {
	flags := []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json or yaml"}}
	return &cli.Command{
		Name: "network", Usage: "list the networks, and ask who reaches what",
		Description: "A network exists as soon as a service or job names it. See warrenctl help networking, and warrenctl help egress.",
		Subcommands: []*cli.Command{
			{Name: "list", Aliases: []string{"ls"}, Usage: "list the networks with their members", Flags: flags, Action: p.Action(list)},
			{Name: "reach", Usage: "say whether a task can connect to something, and by which rule", ArgsUsage: "FROM TO[:PORT[/udp]]",
				Description: "FROM is a service, job, CronJob or task. TO is one of these, a node, an address or a DNS name. Without a port it asks\n" +
					"for any port; TO:icmp asks for ping. The answer comes from the rules, and no packet is sent.\n" +
					"It begins with yes or no, and the exit code is 0 for yes and 3 for no.",
				Flags: flags, Action: p.Action(ask)},
		},
	}
}

// load checks the flags, and reads what the answers depend on.
func load(p *ctl.Program, c *cli.Context) (*control.Snapshot, error) {
	if form := c.String("output"); form != "" && form != "json" && form != "yaml" {
		return nil, ctl.Usagef("--output %s: use json or yaml", form)
	}
	s, err := p.Client(c)
	if err != nil {
		return nil, err
	}
	objects, revision, err := s.Only(v1.ClusterKind.Name, v1.NodeKind.Name, v1.ServiceKind.Name, v1.JobKind.Name, v1.CronJobKind.Name,
		v1.TaskKind.Name, v1.VIPKind.Name).List(c.Context)
	return control.NewSnapshot(v1.Kinds, objects, revision), err
}

func list(p *ctl.Program, c *cli.Context) error {
	if c.Args().Present() {
		return ctl.Usagef("unexpected %q; network list takes no names", c.Args().First())
	}
	snap, err := load(p, c)
	if err != nil {
		return err
	}
	networks := reach.NewView(snap).Networks()
	if form := c.String("output"); form != "" {
		return printer.Document(p, form, networks)
	}
	if len(networks) == 0 {
		p.Note("no networks: no service or job is on one")
		return nil
	}
	t := printer.Table{{"NAME", "MEMBERS"}}
	for _, n := range networks {
		t = append(t, []string{n.Name, strings.Join(n.Members, ", ")})
	}
	t.Print(p.Out)
	return nil
}
