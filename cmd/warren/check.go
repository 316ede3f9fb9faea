package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/check"
)

func checkCommand() *cli.Command {
	output := &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "text or json"}
	return &cli.Command{Name: "check", Usage: "check whether this machine can be a node, and suggest fixes", ArgsUsage: "[HOST:PORT] [FLAGS]",
		Flags: slices.Concat([]cli.Flag{output}, runFlags(), networkFlags()),
		Description: "It examines kernel, control groups, disk, clock, ports and firewall, and the paths to managers and other nodes, and changes\n" +
			"nothing. Before joining, give it the HOST:PORT of a manager. It takes the flags and the configuration file of warren run.\n" +
			"The exit code is 1 if a check has failed, and 0 if there are at most warnings.",
		Action: runCheck}
}

func runCheck(c *cli.Context) error {
	cfg, err := readConfig(c)
	format := c.String("output")
	switch {
	case err != nil:
		return err
	case c.Args().Len() > 1 || c.Args().Present() && netif.HostOfNodeAddress(c.Args().First()) == "":
		return usagef("usage: warren check, or with the address of a manager: warren check HOST:PORT")
	case format != "text" && format != "json":
		return usagef("--output %q: use text or json", format)
	case os.Geteuid() != 0:
		return errors.New("check: only root can read the firewall and test the kernel; try: sudo warren check")
	}
	report := examine(c.Context, cfg, c.Args().First())
	text := []byte(report.String())
	if format == "json" {
		if text, err = reportJSON(report); err != nil {
			return err
		}
	}
	_, err = c.App.Writer.Write(text)
	if err == nil && !report.OK {
		err = errors.New("check: at least one check failed")
	}
	return err
}

// examine checks this machine, and the path to a manager unless that is "".
func examine(ctx context.Context, cfg node.Config, manager string) check.Report {
	return check.Run(ctx, checkConfig(cfg, manager))
}

func checkConfig(cfg node.Config, manager string) check.Config {
	seconds, _ := strconv.ParseInt(built, 10, 64)
	return check.Config{DataDir: cfg.DataDir, RunDir: cfg.RunDir, Listen: cfg.Listen, MetricsListen: cfg.MetricsListen,
		MeshPort: cfg.Mesh.Port, Containerd: cfg.Containerd, TaskNetwork: cfg.Networks.Tasks, ServiceNetwork: cfg.Networks.Services,
		Manager: manager, Managers: cfg.Managers, Built: time.Unix(seconds, 0), VolumePool: cfg.VolumePool,
		ReleaseKeys: cfg.ReleaseKeys, BypassFirewall: cfg.BypassFirewall}
}

func reportJSON(report check.Report) ([]byte, error) {
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	err := out.Encode(report)
	return text.Bytes(), err
}
