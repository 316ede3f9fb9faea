package main

import (
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/addons/sites"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/node"
)

const relayVerb = "relay"

func relayCommand() *cli.Command {
	return &cli.Command{
		Name: relayVerb, Usage: "let users reach clusters that dial out to this machine, in the foreground",
		Description: "A relay is not a node, and does not need root. See warrenctl help relay.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "advertise", Usage: "`HOST:PORT` at which sites and users reach the relay; required"},
			&cli.StringFlag{Name: "listen",
				Usage: "listen on this `HOST:PORT`, or on a port of all addresses (default: the port of --advertise)"},
			&cli.StringFlag{Name: "data-dir", Value: "/var/lib/warren-relay",
				Usage: "directory for the relay's key, sites and users"},
			&cli.StringFlag{Name: "metrics-listen",
				Usage: "serve /healthz and /metrics without a login on this `HOST:PORT`, or on a port of 127.0.0.1"},
			&cli.DurationFlag{Name: "reboot-timeout", Value: 15 * time.Minute,
				Usage: "stop the reboots of all sites if one is not back after this time; see warrenctl help reboots"},
			&cli.StringFlag{Name: "log-format", Value: "text", Usage: "text or json"},
			&cli.StringFlag{Name: "log-level", Value: "info", Usage: "debug, info, warn or error"},
		}, siteAlertFlags()...),
		Action: func(c *cli.Context) error {
			cfg, err := readRelayConfig(c)
			if err != nil {
				return err
			}
			return sites.RunRelay(c.Context, cfg, node.Version)
		},
	}
}

func readRelayConfig(c *cli.Context) (cfg sites.RelayConfig, err error) {
	cfg = sites.RelayConfig{DataDir: c.String("data-dir"), Advertise: c.String("advertise")}
	if c.Args().Present() {
		return cfg, usagef("relay %w; got %q", errNoArguments, c.Args().First())
	}
	if cfg.Advertise == "" {
		return cfg, usagef("usage: warren relay --advertise HOST:PORT")
	}
	if cfg.Listen, err = listenAddress(c, "listen", ""); err != nil {
		return cfg, err
	}
	if cfg.MetricsListen, err = listenAddress(c, "metrics-listen", "127.0.0.1"); err != nil {
		return cfg, err
	}
	if cfg.Alerts, err = readSiteAlerts(c); err != nil {
		return cfg, err
	}
	cfg.RebootTimeout = c.Duration("reboot-timeout")
	if cfg.RebootTimeout < time.Second {
		return cfg, usagef("--reboot-timeout must be 1s or more")
	}
	cfg.Log, err = newLog(c, logFile{os.Stderr})
	return cfg, err
}

func relayTokenFlag() cli.Flag {
	return &cli.StringFlag{Name: "relay-token", EnvVars: []string{"WARREN_RELAY_TOKEN"},
		Usage: "connect the cluster to a relay with this `TOKEN` of warrenctl site add, once; " +
			"with one of warrenctl site token, a blank machine waits for its approval"}
}

func readRelayToken(c *cli.Context, cfg *node.Config) (err error) {
	switch text := c.String("relay-token"); {
	case text == "":
	case !relay.IsEnrollmentToken(text):
		cfg.RelayToken = text
		_, err = fleet.ParseSiteToken(text)
	case cfg.NodeName != "" && c.Command.Name == "run":
		return usagef("--node-name: a box with an enrollment token gets its name from warrenctl site approve")
	default:
		cfg.EnrollmentToken = text
		_, err = fleet.ParseEnrollmentToken(text)
	}
	if err != nil {
		return usagef("--relay-token: %w", err)
	}
	return nil
}
