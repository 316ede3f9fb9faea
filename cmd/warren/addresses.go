package main

import (
	"net"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/part"
)

// readAddresses reads where a node listens, where others reach it, and where it looks for managers.
func readAddresses(c *cli.Context, cfg *node.Config) error {
	listen, err := listenAddress(c, "listen", "")
	if err != nil {
		return err
	}
	if cfg.MetricsListen, err = listenAddress(c, "metrics-listen", "127.0.0.1"); err != nil {
		return err
	}
	cfg.AdvertiseFlag, cfg.Managers = c.String("advertise"), c.StringSlice("managers")
	if a := cfg.AdvertiseFlag; a != "" && !hasPort(a) {
		return usagef("--advertise %q: write HOST:PORT, like 192.0.2.1:7070", a)
	}
	for _, m := range cfg.Managers {
		if netif.HostOfNodeAddress(m) == "" || !hasPort(m) {
			return usagef("--managers %q: write HOST:PORT, like 192.0.2.1:7070", m)
		}
	}
	if cfg.Listen, cfg.Advertise, err = netif.ParseNodeAddress(listen, cfg.AdvertiseFlag); err != nil {
		return part.UsageError{Err: err}
	}
	return nil
}

// listenAddress returns a flag as HOST:PORT. A port alone is one of host.
func listenAddress(c *cli.Context, flag, host string) (string, error) {
	address := c.String(flag)
	if address == "" {
		return "", nil
	}
	if strings.Trim(address, "0123456789") == "" {
		address = net.JoinHostPort(host, address)
	}
	if !hasPort(address) {
		return "", usagef("--%s %q: write PORT or HOST:PORT, with a port up to 65535", flag, c.String(flag))
	}
	return address, nil
}

func hasPort(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	return err == nil && port != ""
}
