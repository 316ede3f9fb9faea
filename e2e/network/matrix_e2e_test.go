//go:build e2e

package network

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestWhoReachesWhat compares a gateway with what it was before Warren. What worked still works, and nothing else
// becomes reachable but published ports.
func TestWhoReachesWhat(t *testing.T) {
	t.Run("host", func(t *testing.T) { testWhoReachesWhat(newSite(harness.New(t), ownRules)) })
	t.Run("router", func(t *testing.T) {
		testWhoReachesWhat(newSite(harness.New(t), routerRules, "vpn > plc", "office > camera"))
	})
}

func testWhoReachesWhat(s *site) {
	settings := s.settings()
	s.startWarren()
	s.startSensor()
	s.want("with Warren", s.before, withWarren, withSensor)
	if slices.Contains(s.before, "office > camera") {
		awaitWhy(s.gateway, "service/web", "the iptables chain PREROUTING forwards TCP port 8003")
	}

	const ban = " FORWARD -i warren0 -o field -p tcp --dport 22 -j DROP"
	shell(s.gateway, "iptables -A"+ban)
	s.Await("a rule that is appended later holds", func() bool { return !slices.Contains(s.probe(), "task > plc") })
	shell(s.gateway, "iptables -D"+ban)

	shell(s.gateway, "ip link del vpn; ip rule del priority 5270")
	s.connectVPN()
	shell(s.gateway, exitNode)
	s.want("with a VPN that has started later, and takes everything", s.before, withWarren, withSensor)

	s.reloadFirewall()
	s.want("after a firewall's reload", s.before, withWarren, withSensor)

	s.warren("stop")
	s.want("while warren is stopped", s.before, withWarren, withSensor)

	// NAT is gone now, and nothing tells a connection to a task from one to a published port.
	s.reloadFirewall()
	s.withoutTasks().want("after a reload while warren is stopped", s.before)

	s.gateway.StartManager("--direct-access")
	s.want("with direct access", s.before, withWarren, withSensor, withDirectAccess)

	s.warren("stop")
	s.gateway.StartManager()
	s.Await("direct access ends", func() bool { return !slices.Contains(s.probe(), "office > virtual IP") })
	s.want("without direct access again", s.before, withWarren, withSensor)

	s.warren("stop")
	s.warren("reset", "--yes")
	delete(s.clients, "task")
	delete(s.clients, "sensor")
	s.want("after a reset", s.before)
	shell(s.gateway, "ip rule del priority 5000")
	if left := s.settings(); left != settings {
		s.T.Errorf("the machine had\n%s\nand is left with\n%s", settings, left)
	}
}

var (
	neighbours = []string{"office", "plc", "vpn"}

	withWarren = slices.Concat(
		pairs(append(neighbours, "gateway", "task"), "published port", "remote port"),
		pairs(append(neighbours, "gateway", "task", "internet"), "published port on lte", "remote port on lte"),
		pairs([]string{"plc", "vpn", "gateway", "task"}, "restricted port"),
		pairs([]string{"plc", "gateway", "task"}, "port of the field"),
		pairs([]string{"gateway", "task"}, "task", "remote task", "virtual IP", "names of tasks"),
		pairs([]string{"task"}, "office", "plc", "vpn", "ssh", "ssh on lte", "console", "dnsmasq"),
	)
	// The sensor is a device of the field, which also reaches the services of its network.
	withSensor = slices.Concat(
		pairs([]string{"plc", "sensor"}, "sensor"),
		pairs([]string{"sensor"}, "plc", "modbus", "task", "remote task", "virtual IP", "names of tasks"),
	)
	// A task of another node does not answer by way of this one.
	withDirectAccess = pairs(neighbours, "task", "virtual IP", "names of tasks", "port of the field")
)

// pairs returns the cells of the matrix for some clients and targets.
func pairs(clients []string, targets ...string) (cells []string) {
	for _, client := range clients {
		for _, target := range targets {
			cells = append(cells, cell(client, target))
		}
	}
	return cells
}

func cell(client, target string) string { return client + " > " + target }

func except(cells, others []string) []string {
	return slices.DeleteFunc(slices.Clone(cells), func(c string) bool { return slices.Contains(others, c) })
}

// awaitOpen waits until some cells are open, and returns all that are.
func (s *site) awaitOpen(when string, cells []string) (open []string) {
	s.T.Helper()
	logged := "[]"
	s.Await(when+", all connections work", func() bool {
		open = s.probe()
		missing := except(cells, open)
		if text := fmt.Sprintf("%q", missing); text != logged {
			s.T.Logf("%s, waiting for %s", when, text)
			logged = text
		}
		return len(missing) == 0
	})
	return open
}

// want checks that exactly these cells are open.
func (s *site) want(when string, lists ...[]string) {
	s.T.Helper()
	cells := slices.Concat(lists...)
	s.awaitOpen(when, cells)
	if extra := except(s.probe(), cells); len(extra) > 0 {
		s.T.Errorf("%s, these are open, too: %q", when, extra)
	}
}

// withoutTasks returns the part of the matrix that is about the machines alone.
func (s *site) withoutTasks() *site {
	part := *s
	part.clients, part.targets = maps.Clone(s.clients), s.machineTargets()
	delete(part.clients, "task")
	delete(part.clients, "sensor")
	return &part
}
