package auth

import (
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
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
	cfg, err := contexts.Load(path)
	for _, x := range relaylogin.Visited(path) {
		_, missing := cfg.Find(x.Name)
		if missing == nil || cfg.Current == relaylogin.Prefix+x.Name {
			x.Name = relaylogin.Prefix + x.Name
		}
		cfg.Contexts = append(cfg.Contexts, x)
	}
	return cfg, err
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
				return changeSiteContext(p, c, cfg, ctl.WithHint(err, "warrenctl config get-contexts"))
			}
			return change(cfg, x, c)
		})
		if err == nil {
			p.Printf("context %q %s\n", name, done)
		}
		return err
	}
}

// changeSiteContext does for a site behind the relay what the command does for the contexts in the file.
func changeSiteContext(p *ctl.Program, c *cli.Context, cfg *contexts.Config, noContext error) error {
	flags := ctl.ClientFlags{Config: p.ReadClientFlags(c).Config, Context: c.Args().First()}
	login, err := p.RelayLogin(flags)
	if err != nil {
		return err
	}
	site, ok := login.Site(flags.Context)
	if !ok {
		return noContext
	}
	if c.Command.Name == "use-context" {
		cfg.Current = flags.Context
		_, err := p.ResolveEndpoint(flags)
		return err
	}
	if _, err := login.Credentials(site); errors.Is(err, fs.ErrNotExist) {
		return noContext
	}
	if c.Command.Name == "set-context" {
		return ctl.WithHint(ctl.Usagef("site %s is reached through the relay", site), "--server HOST:PORT with each command")
	}
	if cfg.Current == flags.Context {
		cfg.Current = ""
	}
	return login.Forget(site)
}
