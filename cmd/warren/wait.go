package main

import (
	"context"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/node"
)

func waitCommand() *cli.Command {
	return &cli.Command{Name: "wait", Usage: "wait until the node on this machine has started and answers", Flags: append(dirFlags(),
		&cli.DurationFlag{Name: "timeout", Value: 30 * time.Second, Usage: "give up after this `TIME`, and say what is missing"}),
		Description: "It does not wait for other machines or for the unlock key. The systemd unit uses it, so that systemctl start returns\n" +
			"when warrenctl works.",
		Action: func(c *cli.Context) error {
			_, run, err := dirs(c)
			if err != nil {
				return err
			}
			if c.Duration("timeout") <= 0 {
				return usagef("--timeout %s: must be positive", c.Duration("timeout"))
			}
			ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
			defer cancel()
			pid, _ := strconv.Atoi(os.Getenv("MAINPID")) // set by systemd
			return node.Wait(ctx, run, pid)
		}}
}
