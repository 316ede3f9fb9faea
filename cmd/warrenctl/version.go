package warrenctl

import (
	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func versionCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the versions of warrenctl and of the node",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "client", Usage: "print only the version of warrenctl, without asking a node"}},
		Action: func(c *cli.Context) error {
			p.Printf("warrenctl  %s\n", Version)
			if c.Bool("client") {
				return nil
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			info, err := s.Info(c.Context)
			if err != nil {
				return err
			}
			p.Printf("warren     %s on node %s\n", info.Version, info.Node)
			return nil
		},
	}
}
