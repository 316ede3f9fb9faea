//go:build e2e

// Package network tests how tasks on different machines reach each other: the real binaries on hosts of the testbed, with real containers.
package network

import (
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// runIP runs the command ip on the machine.
func runIP(m *harness.Node, args ...string) string {
	m.T.Helper()
	return m.Run("", "ip", args...).Must().Text()
}

// restart kills processes of the machine and starts warren again.
func restart(m *harness.Node, kinds ...testbed.Kind) {
	m.T.Helper()
	if err := m.Kill(kinds...); err != nil {
		m.T.Fatal(err)
	}
	m.StartAgain()
	m.AwaitCtl("version")
}

// tunnelProcesses returns the processes that hold the tunnels where the kernel does not.
func tunnelProcesses(m *harness.Node) (pids []int) {
	m.T.Helper()
	all, err := m.Processes()
	if err != nil {
		m.T.Fatal(err)
	}
	for _, p := range all {
		if len(p.Args) > 1 && p.Args[1] == "wg" {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// peersOf returns the public keys of the machine's tunnels.
func peersOf(m *harness.Node) (keys []string) {
	m.T.Helper()
	err := m.Do(func() error {
		w, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer w.Close()
		d, err := w.Device("wgd-" + m.Instance)
		if err == nil {
			for _, p := range d.Peers {
				keys = append(keys, p.PublicKey.String())
			}
		}
		return err
	})
	if err != nil {
		m.T.Fatalf("%s: read its tunnels: %v", m.Name, err)
	}
	return keys
}

// checkReset reports links, routes, rules and processes of warren that a reset has left.
func checkReset(m *harness.Node) {
	m.T.Helper()
	left := runIP(m, "-o", "link") + runIP(m, "route", "show", "table", "all") + runIP(m, "rule")
	for _, word := range []string{"wg", "warren", "wv", "proto 87", "7073"} {
		if strings.Contains(left, word) {
			m.T.Errorf("%s after a reset: %q is left in\n%s", m.Name, word, left)
		}
	}
	if all, err := m.Processes(); err != nil || len(all) > 0 {
		m.T.Errorf("%s after a reset: processes %+v, %v", m.Name, all, err)
	}
	if out := m.Run("", "nft", "list", "tables").Text(); strings.Contains(out, "warren") {
		m.T.Errorf("%s after a reset: %s", m.Name, out)
	}
}
