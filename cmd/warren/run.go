package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/node"
)

func runCommand() *cli.Command {
	return &cli.Command{Name: "run", Usage: "run this machine as a node, in the foreground", Flags: append(runFlags(), networkFlags()...),
		Description: "Tasks keep running when warren stops, and it adopts them when it starts again.",
		Action: func(c *cli.Context) error {
			cfg, err := readConfig(c)
			if c.Args().Present() {
				err = usagef("run %w; got %q", errNoArguments, c.Args().First())
			}
			if err != nil {
				return err
			}
			return node.Run(c.Context, cfg)
		}}
}

func joinCommand() *cli.Command {
	token := &cli.StringFlag{Name: "token", Usage: "the token that warrenctl token create printed on a manager", EnvVars: []string{"WARREN_TOKEN"}}
	return &cli.Command{Name: "join", Usage: "make this machine a node of a cluster, and run it in the foreground", ArgsUsage: "HOST:PORT",
		Flags:       append(joinFlags(), token, &cli.BoolFlag{Name: "no-run", Usage: "join and exit; start the node later with warren run or systemctl start warren"}),
		Description: "HOST:PORT is the address of a manager. Later, start the node with warren run and the same directories.",
		Action: func(c *cli.Context) error {
			cfg, err := readConfig(c)
			if err != nil {
				return err
			}
			if c.Args().Len() != 1 || c.String("token") == "" {
				return usagef("usage: warren join HOST:PORT --token TOKEN")
			}
			join := func(ctx context.Context) error { return node.Join(ctx, cfg, c.Args().First(), c.String("token")) }
			err = join(c.Context)
			if errors.Is(err, datadisk.ErrMissing) && !c.Bool("no-run") {
				cfg.Join = join // only the disk can tell whether this machine has joined before
			} else if err != nil {
				return fmt.Errorf("join: %w", err)
			}
			if c.Bool("no-run") {
				if err := node.PrepareVolumePool(c.Context, cfg); err != nil {
					return fmt.Errorf("join: this machine has joined, but --volume-pool failed: %w", err)
				}
				fmt.Fprintln(c.App.Writer, "joined; try: systemctl start warren, or warren run")
				return nil
			}
			return node.Run(c.Context, cfg)
		}}
}

// joinFlags are those of run, without what only managers use.
func joinFlags() []cli.Flag {
	return slices.DeleteFunc(runFlags(), func(f cli.Flag) bool {
		return strings.HasPrefix(f.Names()[0], "manifests") || slices.Contains([]string{"unlock-key-file", "managers"}, f.Names()[0])
	})
}
