package main

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/policy/nodesettings"
)

func lockSettingsFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "lock-settings",
		Usage: "ignore what the cluster declares for the setting `NAME`, like device or allow-host-path, or for all"}
}

// readSettings tells the machine's own settings from defaults, which the cluster may replace. It needs the rest of cfg.
func readSettings(c *cli.Context, cfg *node.Config) (err error) {
	names := strings.Fields(strings.ReplaceAll(strings.Join(c.StringSlice("lock-settings"), " "), ",", " "))
	if cfg.LockedSettings, err = nodesettings.ParseLocked(names); err != nil {
		return usagef("--lock-settings %w", err)
	}
	cfg.OwnSettings = v1.NodeSettings{
		HostPaths:       cfg.HostPaths,
		Devices:         c.StringSlice("device"),
		RegistryMirrors: c.StringSlice("registry-mirror"),
		PullWindow:      c.String("pull-window"),
		PullRate:        ifSet(c, "pull-rate", meta.Bytes(cfg.Registry.Rate)),
		KeptLogsAge:     ifSet(c, "kept-logs-age", meta.Duration(cfg.KeptLogs.Age)),
		KeptLogsSize:    ifSet(c, "kept-logs-size", meta.Bytes(cfg.KeptLogs.Size)),
		IPv6Publish:     ifSet(c, "ipv6-publish", cfg.IPv6Publish),
		IPv6Outbound:    ifSet(c, "ipv6-outbound", cfg.IPv6Outbound),
	}
	if c.IsSet("pull-parallel") {
		cfg.OwnSettings.PullParallel = cfg.Registry.Parallel
	}
	if c.IsSet("eviction") {
		cfg.OwnSettings.Eviction = v1.EvictionMode(c.String("eviction"))
	}
	if cfg.Registry.CA != "" { // the status shows the name of the file
		cfg.OwnSettings.RegistryCAs = []string{cfg.Registry.CA}
	}
	return nil
}

func ifSet[T comparable](c *cli.Context, flag string, value T) *T {
	if !c.IsSet(flag) {
		return nil
	}
	return &value
}
