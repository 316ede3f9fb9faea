package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/check"
	"warren.io/warren/runtime/node/machine/nodeops"
)

func rebootFlag() cli.Flag {
	return &cli.StringFlag{Name: "reboot-command", EnvVars: []string{"WARREN_REBOOT_COMMAND"},
		Usage: "`COMMAND` for warrenctl node reboot, like /sbin/reboot; none: refuse (default: ask systemd if it runs warren)"}
}

// readOperations needs the rest of the configuration.
func readOperations(c *cli.Context, cfg node.Config) (*node.Operations, error) {
	command := c.String("reboot-command")
	if command != "" && command != nodeops.NoReboot && !filepath.IsAbs(command) {
		return nil, usagef("--reboot-command %q: write an absolute path, like /sbin/reboot, or none", command)
	}
	return &node.Operations{
		RebootCommand: command,
		ReadConfig:    func() (node.Config, error) { return configOf(os.Args) },
		Check: func(ctx context.Context) (*rpc.NodeCheckResponse, error) {
			report := withConfigCheck(examine(ctx, cfg, ""), os.Args)
			text, err := reportJSON(report)
			return &rpc.NodeCheckResponse{Ok: report.OK, Text: strings.ToValidUTF8(report.String(), "?"), Json: text}, err
		},
	}, nil
}

// withConfigCheck adds a failure if the configuration file has been spoiled since the node read it.
func withConfigCheck(report check.Report, args []string) check.Report {
	if _, err := configOf(args); err != nil {
		report.OK = false
		report.Findings = append(report.Findings, check.Finding{
			Check: "config", Result: check.Failed, Message: "warren would not start again: " + err.Error(),
			Remedy: "correct the configuration on the machine before it restarts",
		})
	}
	return report
}

// watchConfig reports after each change of the configuration file whether a start would accept it. Otherwise a typo
// shows only at the next power cut.
func watchConfig(ctx context.Context, args []string, report func(error)) {
	path, _ := configPath()
	if _, err := os.Stat(filepath.Dir(path)); path == "" || err != nil {
		return
	}
	w := &manifest.DirWatcher{Dir: path, Files: func(string) ([]string, error) { return nil, nil }}
	w.OnChange = func(context.Context) time.Duration {
		if _, err := configOf(args); err != nil { // which may quote a password, and every viewer sees the report
			report(fmt.Errorf("a flag or a setting in %s is invalid (try: warrenctl node check NODE)", path))
			return w.Backoff() // the cause may be in another file
		}
		report(nil)
		return 0
	}
	_ = w.Run(ctx) // until the node stops
}

// parsing guards the flags that the library shares between all its apps.
var parsing sync.Mutex

// configOf reads a command line and the configuration file as a start would, and starts nothing.
func configOf(args []string) (cfg node.Config, err error) {
	parsing.Lock()
	defer parsing.Unlock()
	a := app()
	a.Writer, a.ErrWriter = io.Discard, io.Discard
	for _, command := range a.Commands {
		command.Action = func(c *cli.Context) (err error) {
			cfg, err = readConfig(c)
			return err
		}
	}
	err = a.Run(reorder(args))
	return cfg, err
}
