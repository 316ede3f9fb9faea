package auth

import (
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
)

// ConfigCommand returns the verb config.
func ConfigCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "config", Usage: "list, select and change the clusters that you are logged in to", ArgsUsage: "get-contexts|use-context|current-context|set-context|delete-context ...",
		Subcommands: []*cli.Command{
			{Name: "get-contexts", Usage: "list the contexts", Action: p.Action(getContexts)},
			{Name: "current-context", Usage: "print the current context", Action: p.Action(currentContext)},
			{Name: "use-context", Usage: "select the current context", ArgsUsage: "NAME", Action: changeContext(p, "is the current context",
				func(cfg *contexts.Config, x *contexts.Context, _ *cli.Context) error {
					cfg.Current = x.Name
					return nil
				})},
			{Name: "set-context", Usage: "change the managers' addresses", ArgsUsage: "NAME", Action: changeContext(p, "changed", setServers),
				Flags: []cli.Flag{&cli.StringFlag{Name: "servers", Usage: "HOST:PORT,HOST:PORT, tried in this order"}}},
			{Name: "delete-context", Usage: "delete a context and your key for it; the cluster keeps the user", ArgsUsage: "NAME", Action: changeContext(p, "deleted",
				func(cfg *contexts.Config, x *contexts.Context, _ *cli.Context) error { return cfg.Delete(x.Name) })},
		},
	}
}

func setServers(_ *contexts.Config, x *contexts.Context, c *cli.Context) error {
	servers := strings.Split(c.String("servers"), ",")
	if err := contexts.CheckServers(servers); err != nil {
		return ctl.Usagef("--servers: %v", err)
	}
	x.Servers = servers
	return nil
}

func loadConfig(p *ctl.Program, c *cli.Context) (contexts.Config, error) {
	path, err := p.ConfigPath(p.ReadClientFlags(c))
	if err != nil {
		return contexts.Config{}, err
	}
	return contexts.Load(path)
}

func getContexts(p *ctl.Program, c *cli.Context) error {
	cfg, err := loadConfig(p, c)
	if err != nil {
		return err
	}
	if len(cfg.Contexts) == 0 {
		p.Note("no contexts")
		return nil
	}
	rows := printer.Table{{"CURRENT", "NAME", "SERVERS", "USER", "EXPIRES"}}
	for _, x := range cfg.Contexts {
		row := []string{"", x.Name, strings.Join(x.Servers, ","), "?", "?"}
		if x.Name == cfg.Current {
			row[0] = "*"
		}
		if u, err := x.Open(); err == nil {
			row[3], row[4] = u.Name(), u.Expires().UTC().Format(time.RFC3339)
		}
		rows = append(rows, row)
	}
	rows.Print(p.Out)
	return nil
}

func currentContext(p *ctl.Program, c *cli.Context) error {
	cfg, err := loadConfig(p, c)
	switch {
	case err != nil:
		return err
	case cfg.Current == "":
		return ctl.WithHint(errors.New("no current context"), "warrenctl config get-contexts")
	}
	p.Printf("%s\n", cfg.Current)
	return nil
}

// changeContext returns the action that changes an existing context.
func changeContext(p *ctl.Program, done string, change func(*contexts.Config, *contexts.Context, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.Args().Len() != 1 {
			return ctl.WithHint(ctl.Usagef("%s: missing context", c.Command.Name), "warrenctl config get-contexts")
		}
		path, err := p.ConfigPath(p.ReadClientFlags(c))
		if err != nil {
			return err
		}
		name := c.Args().First()
		err = contexts.Change(path, func(cfg *contexts.Config) error {
			x, err := cfg.Find(name)
			if err != nil {
				return ctl.WithHint(err, "warrenctl config get-contexts")
			}
			return change(cfg, x, c)
		})
		if err == nil {
			p.Printf("context %q %s\n", name, done)
		}
		return err
	}
}
