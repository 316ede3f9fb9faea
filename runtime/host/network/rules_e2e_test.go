//go:build e2e

package network

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// wantRoute asks the kernel what it would do with a packet.
func (c *company) wantRoute(packet, want string) {
	c.t.Helper()
	out, _ := exec.Command("ip", strings.Fields("route get "+packet)...).CombinedOutput() // fails if it is unreachable
	if !strings.Contains(string(out), want) {
		c.t.Errorf("route to %s: %s, want %s", packet, out, want)
	}
}

func (c *company) setFilter(value string) {
	c.t.Helper()
	for _, scope := range []string{"all", "default", "uplink"} {
		c.must(os.WriteFile("/proc/sys/net/ipv4/conf/"+scope+"/rp_filter", []byte(value), 0))
	}
}

func (c *company) repair() {
	c.t.Helper()
	config, _ := c.n.Current()
	c.must(c.n.Configure(c.t.Context(), config))
}

func TestTunnelsAreConfined(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		c.setFilter("0")
		c.start()
		c.ip("", "link add wgr-0a1b2c3d up type bridge")
		for _, tunnel := range []string{"wgd-0a1b2c3d", "wgr-0a1b2c3d"} {
			forwardAsTheMeshDoes(t, tunnel)
			c.wantRoute("10.0.3.2 from 10.0.2.2 iif "+tunnel, "unreachable")
			c.wantRoute("10.0.1.2 from 10.0.2.2 iif "+tunnel, "dev "+Bridge)
		}
	})
}

func TestClusterStaysOutOfVPN(t *testing.T) {
	for _, order := range []string{"before", "after"} {
		t.Run(order, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				c := newCompany(t)
				if order == "after" {
					c.start()
				}
				c.ip("", "link add vpn up type bridge")
				c.ip("", "route add default dev vpn table 51820")
				c.ip("", "rule add not fwmark 51820 table 51820") // as wg-quick does
				c.ip("", "rule add table main suppress_prefixlength 0")
				if order == "before" {
					c.start()
				}
				c.repair()
				const fromTask = " from 10.0.1.2 iif " + Bridge
				c.wantRoute("10.0.3.2"+fromTask, "unreachable")
				c.wantRoute("10.0.2.2"+fromTask, "dev wgd-")
				c.wantRoute("10.1.5.7"+fromTask, "dev "+Bridge)
				c.wantRoute("198.51.100.1"+fromTask, "dev vpn")
				c.wantRoute("10.0.3.2", "dev vpn")

				c.ip("", "rule del table 51820")
				c.ip("", "rule del table main suppress_prefixlength 0")
				c.repair()
				if rules := c.ip("", "rule"); !strings.HasPrefix(strings.Split(rules, "\n")[1], "7072:") {
					t.Errorf("rules are left ahead of those of the relay:\n%s", rules)
				}
			})
		})
	}
}

func TestForeignMarks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		const sysctl = "net.ipv4.conf.uplink.src_valid_mark=1"
		c := newCompany(t)
		c.setFilter("1")
		c.ip("", "rule add priority 5210 fwmark 1 table 100")
		c.start()
		if got := MissingSysctls(); !slices.Equal(got, []string{sysctl}) || !strings.Contains(c.n.outsidersFailure, sysctl) {
			t.Errorf("missing = %v, logged %q, want %s in both", got, c.n.outsidersFailure, sysctl)
		}
		for _, filter := range []string{"0", "2"} {
			c.setFilter(filter)
			c.repair()
			conn, err := c.dialAs("10.0.50.7", "192.0.2.1:8000", 20*time.Second)
			c.must(err)
			c.hear(conn, false)
			if got := MissingSysctls(); got != nil {
				t.Errorf("with rp_filter=%s: missing = %v, want none", filter, got)
			}
		}
	})
}
