//go:build e2e

package compose

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/tools/txtar"

	"warren.io/warren/e2e/harness"
)

// site is a machine with Docker or Warren, and another one on its LAN.
type site struct {
	*platform
	outside *platform
	nodeDir string // a directory of the machine that projects may mount
	version int    // of the project; each one replaces the services that use ${VERSION}
}

// newSite makes the machines. name is docker or warren.
func newSite(t *testing.T, name string) *site {
	nodeDir, dir := t.TempDir(), t.TempDir()
	cluster := harness.New(t)
	s := &site{platform: &platform{Node: cluster.Add(name), dir: dir}, nodeDir: nodeDir}
	s.outside = &platform{Node: cluster.Add("outside")}
	serveOutside(s.outside.Node)
	s.setUpNetwork()
	return s
}

func (s *site) setUpNetwork() {
	s.must("sysctl", "net.ipv4.ip_forward=0") // a new namespace takes it from the real machine
	s.redirectDNS()
}

// redirectDNS has the other machine answer for the name servers in /etc/resolv.conf, which the testbed cannot reach.
func (s *site) redirectDNS() {
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	harness.Must(s.T, err)
	outside := s.outside.Address.Addr().String()
	s.outside.must("nft", "add table ip dns; add chain ip dns in { type nat hook prerouting priority 0; }; "+
		"add rule ip dns in udp dport 53 dnat to "+outside)
	for _, server := range config.Servers {
		if ip := net.ParseIP(server).To4(); ip != nil && !ip.IsLoopback() {
			s.must("ip", "route", "replace", server, "via", outside)
		}
	}
}

// install starts the engine. Warren gets the flags, and the permissions that Docker does not ask for.
func (s *site) install(image string, flags ...string) {
	if s.Name == "docker" {
		s.useDocker(image)
		// This is down without removing the networks, which the engine at times takes to be still in use.
		s.down = append(s.down[:len(s.down)-1], "rm", "--stop", "--force")
		return
	}
	s.useWarren(image, s.nodeDir, flags...)
	s.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\n" +
		"spec: {allow: [Privileged, HostNetwork]}\n")
}

// unpack replaces the project with one from testdata.
func (s *site) unpack(name string) {
	archive, err := txtar.ParseFile("testdata/" + name + ".txtar")
	harness.Must(s.T, err)
	harness.Must(s.T, os.RemoveAll(s.dir))
	for _, f := range archive.Files {
		write(s.T, filepath.Join(s.dir, f.Name), string(f.Data))
	}
	s.project, s.version = filepath.Base(name), 0
}

func (s *site) variables() string {
	return fmt.Sprintf("OUTSIDE=%s\nMACHINE=%s\nNODE_DIR=%s\nVERSION=%d\nCOMPOSE_PROFILES=chosen\n",
		s.outside.Address.Addr(), s.Address.Addr(), s.nodeDir, s.version)
}

// deploy brings up the next version of the project, and returns what the command printed, with the notes that it counted.
func (s *site) deploy() string {
	s.T.Helper()
	s.version++
	write(s.T, filepath.Join(s.dir, "site.env"), s.variables())
	printed := s.must(s.up...)
	if s.validate != nil {
		printed += strings.Join(noteLine.FindAllString(s.must(s.validate...), -1), "\n")
	}
	return printed
}

// powerCycle boots the machine again.
func (s *site) powerCycle() {
	s.CutPower()
	s.outside.must("ip", "neighbour", "flush", "all") // the testbed has given the machine another MAC address
	s.setUpNetwork()
	s.boot()
	if s.Name == "docker" {
		s.must(s.up...) // as the project's unit would
	}
}
